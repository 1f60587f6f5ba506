import t from 'tap';
import { InboundBudget } from '../../src/flow-control/inbound-budget.js';
import { MemoryPressure, type PressureOptions } from '../../src/flow-control/memory-pressure.js';
import { OutboundBudget } from '../../src/flow-control/outbound-budget.js';
import { testClock } from '../core/test-clock.js';

const MB = 1e6;

/** Returns a node with 250 MB of history in a container of 1,000 MB. */
function setup(options: Partial<PressureOptions> = {}) {
  const reading = { limitBytes: 1000 * MB, usedBytes: 0, foreignBytes: 0 };
  const state = { now: 0, clients: 0, history: 0, buffers: 0 };
  const logged: string[] = [];
  const write = (text: string): void => void logged.push(text);
  const pressure = new MemoryPressure({
    memory: { read: () => reading },
    clock: { now: () => state.now },
    log: { info: write, warn: write },
    processes: 1,
    isEmbedded: false,
    clients: () => state.clients,
    historyBytes: () => 250 * MB,
    limitHistory: (bytes) => Object.assign(state, { history: bytes / MB }),
    limitBuffers: (bytes) => Object.assign(state, { buffers: bytes / MB }),
    ...options,
  });
  const at = (usedMb: number, clients: number, laterMs = 250) => {
    reading.usedBytes = usedMb * MB;
    Object.assign(state, { now: state.now + laterMs, clients });
    const admits = pressure.admitsClient(0);
    return { step: pressure.step, history: state.history, admits, buffers: state.buffers };
  };
  return { at, pressure, reading, logged };
}

const HEALTHY = { step: 0, history: Infinity, admits: true, buffers: Infinity };

t.test('MemoryPressure: takes the steps in order, logs each once and recovers', async (t) => {
  const { at, logged } = setup();
  for (let round = 0; round < 2; round++) {
    t.strictSame(at(790, 30_000), HEALTHY);
    t.strictSame(at(830, 31_000), { ...HEALTHY, step: 1, history: 220 });
    t.strictSame(at(890, 32_000), { ...HEALTHY, step: 2, history: 160, admits: false });
    t.strictSame(at(920, 32_000), { step: 3, history: 130, admits: false, buffers: 20 });
    t.strictSame(at(700, 32_000), { ...HEALTHY, step: 3, history: 350 }, 'only the report outlasts the pressure');
    t.strictSame(at(700, 32_000, 30_000), HEALTHY);
    t.match(logged.splice(0), [
      /shrinks its history/,
      /refuses additional clients;/,
      /closes connections/,
      /enough free memory/,
    ]);
  }
});

t.test('MemoryPressure: accepts as many clients as the node had while their memory stays resident', async (t) => {
  const { at, pressure } = setup();
  at(890, 30_000);
  at(890, 100, 3_600_000);
  t.ok(at(890, 29_999).admits);
  t.notOk(pressure.admitsClient(1), 'a handshake counts as a client');
  t.notOk(at(970, 20_000).admits, 'the last reserve is not for clients');
  at(500, 10_000, 3_600_000);
  t.notOk(at(890, 10_000).admits, 'the peak expires after the memory was returned');
});

t.test('MemoryPressure: does not lock out a small node beside a large program', async (t) => {
  const beside = setup();
  beside.reading.foreignBytes = 830 * MB;
  t.strictSame(beside.at(950, 3000), HEALTHY);
  t.notOk(beside.at(990, 6000).admits, 'the node still does not fill the container');
  const embedded = setup({ isEmbedded: true, historyBytes: () => 0 });
  t.strictSame(embedded.at(950, 3000), HEALTHY);
  t.notOk(embedded.at(990, 6000).admits);
  t.ok(setup().at(950, 500).admits, 'a node that is full for another reason accepts some clients');
});

t.test('MemoryPressure: divides the excess and the free memory among the workers', async (t) => {
  t.strictSame(setup({ processes: 2 }).at(920, 9000), { step: 3, history: 190, admits: false, buffers: 10 });
});

t.test('MemoryPressure: reads the memory use at most every 20 ms', async (t) => {
  const { at } = setup();
  t.strictSame([at(500, 0).step, at(830, 0, 19).step, at(830, 0, 1).step, at(920, 0, 19).step], [0, 0, 1, 1]);
});

t.test('MemoryPressure: does nothing without a reading', async (t) => {
  t.strictSame(setup({ memory: { read: () => null } }).at(990, 30_000), HEALTHY);
});

t.test('OutboundBudget: closing connections get their share again after their timeout', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1000, clock);
  for (const round of [1, 2]) {
    t.strictSame([budget.reserveForClose(250), budget.reserveForClose(1)], [true, false], `round ${round}`);
    pass(20_001);
  }
});

t.test('OutboundBudget: a second temporary limit does not judge a buffer by the first one', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1e9, clock);
  let closed = 0;
  const client = { socketBufferedBytes: 9000, evict: () => closed++ };
  budget.track(() => [client]);
  const closedAt = (limit: number): number => {
    budget.shrinkTo(limit);
    pass(2500);
    return closed;
  };
  t.strictSame([1000, Infinity, 1000, 1000].map(closedAt), [0, 0, 0, 1]);
});

t.test('OutboundBudget: a temporary limit closes only the largest buffers that do not drain', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1e9, clock);
  const closed: string[] = [];
  const clients = ['burst', 'reading', 'stalled', 'small'].map((name) => ({
    socketBufferedBytes: 0,
    evict: () => void closed.push(name),
  }));
  budget.track(() => clients);
  for (const sizes of [
    [0, 9000, 2000, 500],
    [9000, 8000, 2100, 600],
  ]) {
    for (const [i, bytes] of sizes.entries()) clients[i].socketBufferedBytes = bytes;
    budget.shrinkTo(1000);
    clock.endTurn();
    pass(250);
  }
  t.strictSame(closed, ['stalled']);
});

t.test('OutboundBudget: a temporary limit gives a client time to receive one large message', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1e9, clock);
  let isClosed = false;
  const client = { socketBufferedBytes: 9000, evict: () => (isClosed = true) };
  budget.track(() => [client]);
  const isClosedAfter = (ms: number): boolean => {
    pass(ms);
    budget.shrinkTo(1000);
    clock.endTurn();
    return isClosed;
  };
  t.strictSame([0, 250, 1000, 1000].map(isClosedAfter), [false, false, false, true]);
});

t.test("OutboundBudget: a temporary limit spares a reading client when the kernel's queue is refilled", async (t) => {
  const isClosedAfter = (...searches: [processBytes: number, kernelBytes: number][]): boolean => {
    const { clock, pass } = testClock();
    const budget = new OutboundBudget(1e9, clock);
    let isClosed = false;
    const client = { socketBufferedBytes: 0, evict: () => (isClosed = true) };
    budget.track(() => [client]);
    for (const [processBytes, kernelBytes] of searches) {
      client.socketBufferedBytes = processBytes;
      budget.kernelBacklogs = () => new Map([[client, kernelBytes]]);
      budget.shrinkTo(1000);
      pass(1000);
    }
    return isClosed;
  };
  t.notOk(isClosedAfter([9000, 2000], [9000, 3000]), 'the kernel accepts more of a write that is in progress');
  t.notOk(isClosedAfter([9000, 0], [8000, 3000]), 'the queue was in transit during the first search');
  t.ok(isClosedAfter([0, 2000], [0, 3000]), 'new output collects in the kernel');
  t.ok(isClosedAfter([2000, 3000], [2100, 3000]), 'new output collects in the process');
  t.ok(isClosedAfter([9000, 0], [9000, 3000], [9000, 3000]), 'the client has stopped receiving');
});

t.test("OutboundBudget: searches less often if reading the kernel's queues is slow", async (t) => {
  const pauseAfter = (readMs: number): number => {
    let now = 0;
    const budget = new OutboundBudget(1e9, { now: () => now, defer: (run) => run(), after: () => () => {} });
    const startedAt: number[] = [];
    budget.kernelBacklogs = () => {
      startedAt.push(now);
      now += readMs;
      return new Map();
    };
    for (; startedAt.length < 2; now += 10) budget.shrinkTo(1000);
    return startedAt[1] - readMs;
  };
  t.strictSame([0, 150, 60_000].map(pauseAfter), [100, 550, 2100]);
});

t.test('OutboundBudget: a temporary limit counts shared buffers once', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1e9, clock);
  let closed = 0;
  const sharedBuffers = [new Uint8Array(1000)];
  const clients = [1, 2].map(() => ({ socketBufferedBytes: 0, sharedBuffers, evict: () => closed++ }));
  budget.track(() => clients);
  const closedAt = (limit: number): number => {
    budget.shrinkTo(limit);
    pass(2500);
    return closed;
  };
  t.strictSame([1000, 1000, 100].map(closedAt), [0, 0, 2]);
});

t.test('OutboundBudget: a shared buffer does not count as growing when one of its holders has finished', async (t) => {
  const { clock, pass } = testClock();
  const budget = new OutboundBudget(1e9, clock);
  let closed = 0;
  const sharedBuffers = [new Uint8Array(1000)];
  const clients = [1, 2, 3].map(() => ({ socketBufferedBytes: 0, sharedBuffers, evict: () => closed++ }));
  budget.track(() => clients);
  const closedAfter = (ms: number): number => {
    pass(ms);
    budget.shrinkTo(100);
    pass(0);
    return closed;
  };
  closedAfter(0);
  clients.pop();
  t.strictSame([200, 2500].map(closedAfter), [0, 2]);
});

t.test('InboundBudget: a temporary limit spares many clients that each send a small message', async (t) => {
  const budget = new InboundBudget(1e9);
  let rejected = 0;
  budget.shrinkTo(MB);
  for (let i = 0; i < 1000; i++) budget.update({ rejectPartial: () => rejected++ }, 4096);
  t.equal(rejected, 0);
});

t.test('InboundBudget: a temporary limit rejects the oldest input, but not a single large request', async (t) => {
  const budget = new InboundBudget(1e9);
  const rejected: string[] = [];
  const [a, b, c] = [...'abc'].map((name) => ({ rejectPartial: (why: string) => rejected.push(`${name}: ${why}`) }));
  budget.onGrowth = () => budget.shrinkTo(MB);
  budget.update(a, MB);
  budget.update(a, 2 * MB);
  t.strictSame(rejected, []);
  for (const sender of [b, c]) budget.update(sender, MB / 2);
  t.match(rejected, [/^a: .* exceed its free memory/]);
});
