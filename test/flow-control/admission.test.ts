/** Tests admission control on a virtual clock, with a model of a cluster that has a fixed capacity. */
import t from 'tap';
import { FairScheduler } from '../../src/flow-control/fair-scheduler.js';
import { ignore, setup } from './admission-helpers.js';

t.test('Admission: a burst with four seconds of work succeeds, even if its callers have disconnected', async (t) => {
  const { counts, pass, request } = setup(1000);
  for (let i = 0; i < 10; i++) {
    request(400, { isCancelled: () => true });
    pass(150);
  }
  pass(3000);
  t.match(counts, { completed: 4000, refused: 0 });
});

t.test('Admission: a paused process does not refuse its queue', async (t) => {
  const { counts, pass, stall, request } = setup(1000);
  request(1000);
  stall(30_000, () => request(10));
  pass(2000);
  t.match(counts, { completed: 1010, refused: 0 });
});

t.test('Admission: operations that never end block only channels with history, for two seconds', async (t) => {
  const { counts, pass, request } = setup(0.001);
  request(257);
  t.equal(counts.started, 256);
  request(1, { channels: () => ['plain'] });
  t.equal(counts.started, 257);
  pass(2100);
  t.equal(counts.started, 258);
});

t.test('Admission: the queue has a memory limit, and an overload drops abandoned requests', async (t) => {
  const { counts, pass, request } = setup(1000, 32 * 100_000);
  request(256);
  request(1, { params: Buffer.alloc(100_000), isCancelled: () => true });
  request(1);
  t.match(counts, { refused: 1, drops: 1 });
  pass(1000);
  t.match(counts, { started: 256, refused: 2, drops: 1 });
});

for (const roundTripMs of [1, 250])
  t.test(
    `Admission: in a storm, every accepted login ends in time (subscribes arrive after ${roundTripMs} ms)`,
    async (t) => {
      const { counts, clock, pass, connect, subscribe } = setup(200);
      connect(5000, () => clock.after(roundTripMs, subscribe));
      pass(4500);
      t.equal(counts.started + counts.refused, 5000);
      t.ok(counts.completed > 700, `${counts.completed} completed`);
      t.ok(counts.slowestMs < 4000, `the slowest took ${counts.slowestMs} ms`);
    },
  );

t.test('Admission: silent clients, clients that do not read, and old connections hold no login slots', async (t) => {
  const withUnread = (bytes) => ({ hasRoom: (maxBytes) => bytes <= maxBytes });
  for (const client of [null, withUnread(4097), withUnread(500_000), { ageSeconds: 60 }]) {
    const { counts, pass, connect, subscribe } = setup(0.001);
    connect(5000, () => client && subscribe(client));
    pass(1000);
    t.match(counts, { started: 5000, refused: 0 });
  }
});

t.test('Admission: a handshake whose client has disconnected is not started and is not an overload', async (t) => {
  const { counts, pass, connect } = setup(1);
  connect(130, ignore, { isCancelled: () => true });
  pass(1000);
  t.match(counts, { started: 128, refused: 2, drops: 0 });
});

t.test('Admission: a cluster that is too slow for the initial limit lowers it', async (t) => {
  const { counts, clock, pass, connect, subscribe } = setup(10);
  for (let second = 0; second < 90; second++) {
    if (second === 60) Object.assign(counts, { slowestMs: 0, completed: 0 });
    connect(50, () => clock.after(20, subscribe));
    pass(1000);
  }
  t.ok(counts.slowestMs < 5000, `the slowest took ${counts.slowestMs} ms`);
  t.ok(counts.completed > 270, `${counts.completed} completed`);
});

const BROADCAST = { channels: () => Array.from({ length: 100 }, (_, i) => `user:${i}`) };

/** Adds publishes that wait for lookups until the queue closes, and returns their operations. */
function fillRouting({ routing }: ReturnType<typeof setup>['admission']) {
  const operations: ReturnType<typeof routing.begin>[] = [];
  while (routing.isOpen) operations.push(routing.begin(`user:${operations.length}`));
  return operations;
}

t.test('Admission: a backlog of lookups delays only bulk requests and library calls without history', async (t) => {
  const { admission, counts, pass, request } = setup(1000);
  const operations = fillRouting(admission);
  request(3, BROADCAST);
  request(1, { channels: () => ['news'], maxWaitMs: Number.POSITIVE_INFINITY });
  request(1, { channels: () => ['news'] });
  request(1);
  pass(100);
  t.strictSame([counts.started, admission.waiting().get('requests')], [2, 4]);
  for (const operation of operations) admission.routing.end(operation);
  pass(1);
  t.match(counts, { started: 6, refused: 0 });
});

t.test('Admission: a single publish does not wait for all broadcasts of a campaign', async (t) => {
  const { admission, pass, request } = setup(1000);
  const operations = fillRouting(admission);
  const started: string[] = [];
  const call = (name: string, length: number) =>
    request(1, {
      channels: () => Array.from({ length }, (_, i) => `${name}:${i}`),
      maxWaitMs: Number.POSITIVE_INFINITY,
      start: () => started.push(name),
    });
  for (const name of ['a', 'b', 'c']) call(name, 100);
  call('single', 1);
  for (const operation of operations) admission.routing.end(operation);
  pass(1);
  t.strictSame(started, ['a', 'single', 'b', 'c']);
});

t.test('Admission: bulk requests with history wait for 8 seconds before they are refused', async (t) => {
  const { admission, counts, pass, request } = setup(1000);
  const toInboxes = { channels: () => Array.from({ length: 100 }, (_, i) => `inbox:${i}`) };
  admission.requests.begin('large', 2 ** 24);
  request(1, toInboxes);
  pass(7900);
  request(1, toInboxes);
  t.equal(counts.refused, 0);
  pass(200);
  t.match(counts, { started: 0, refused: 1 });
});

for (const [name, options] of [
  ['a broadcast', BROADCAST],
  ['a batch for one channel', { channels: () => Array(100).fill('room') }],
] as const)
  t.test(`Admission: without history, ${name} waits for 30 seconds before it is refused`, async (t) => {
    const { admission, counts, pass, request } = setup(1000);
    admission.routing.begin('large', 2 ** 24);
    request(1, options);
    pass(29_900);
    request(1, options);
    t.equal(counts.refused, 0);
    pass(200);
    t.match(counts, { started: 0, refused: 1 });
  });

t.test('Admission: a broadcast whose caller has disconnected is dropped after 8 seconds', async (t) => {
  const { admission, counts, pass, request } = setup(1000);
  admission.routing.begin('large', 2 ** 24);
  request(1, { ...BROADCAST, isCancelled: () => true });
  pass(7900);
  t.equal(counts.refused, 0);
  pass(200);
  t.match(counts, { started: 0, refused: 1, drops: 1 });
});

t.test('Admission: with a small heap, a burst without history can wait, up to a memory limit', async (t) => {
  const { admission, counts, request } = setup(1, 112 * 2 ** 20);
  const batch = { ...BROADCAST, params: 'x'.repeat(250_000) };
  fillRouting(admission);
  request(60, batch);
  t.equal(counts.refused, 0);
  request(1000);
  t.equal(counts.refused, 0, 'requests with history can still wait');
  request(40, batch);
  t.ok(counts.refused > 30);
});

t.test('Admission: a burst without history cannot fill the smallest heap', async (t) => {
  const { admission, request } = setup(1, 64 * 2 ** 20);
  fillRouting(admission);
  request(200, { ...BROADCAST, params: 'д'.repeat(2 ** 19) });
  t.ok(admission.routing.waiting <= 10, `${admission.routing.waiting} requests of 1 MiB wait`);
});

t.test('Admission: requests with and without history share one memory limit', async (t) => {
  const waitingBeside = (requestsWithHistory: number) => {
    const { admission, request } = setup(1, 32 * 100 * 1024);
    fillRouting(admission);
    request(requestsWithHistory);
    request(2000, BROADCAST);
    return admission.routing.waiting;
  };
  t.ok(waitingBeside(1000) < waitingBeside(0));
});

t.test('Admission: a stream is not read while its publishes fill the backlog of lookups', async (t) => {
  const { admission, pass } = setup(1000);
  const operations = fillRouting(admission);
  let read = 0;
  const runSlice = () => {
    admission.routing.begin(`news:${read++}`);
    return read < 3;
  };
  new FairScheduler(() => 0, undefined, undefined, admission).wake({ isStream: true, runSlice, endSlice() {} });
  t.equal(read, 1);
  for (const operation of operations) admission.routing.end(operation);
  pass(1);
  t.equal(read, 3);
});

t.test('Admission: refuses requests in each of two overloads, and accepts a burst after each', async (t) => {
  const { admission, counts, pass, request } = setup(200);
  for (const round of [1, 2]) {
    request(2000);
    pass(4500);
    t.ok(admission.isOverloaded && counts.refused > 0, `overload ${round}`);
    pass(10_000);
    Object.assign(counts, { completed: 0, refused: 0 });
    for (const count of [600, 100]) {
      request(count);
      pass(500);
    }
    pass(10_000);
    t.match(counts, { completed: 700, refused: 0 });
  }
});

t.test('Admission: expired requests do not start, and do not turn a burst into an overload', async (t) => {
  const { counts, pass, request } = setup(200);
  for (const round of [1, 2]) {
    request(600);
    request(10, { isExpired: () => true });
    pass(10_000);
    t.match(counts, { started: 600 * round, refused: 10 * round, drops: 0 });
  }
});

t.test('Admission: under a lasting overload, requests with short deadlines complete in time', async (t) => {
  const { admission, clock, pass, request } = setup(0);
  let [busyUntil, inTime] = [0, 0];
  for (let step = 0; step < 200; step++) {
    if (step === 160) inTime = 0;
    const deadline = clock.now() + 2000;
    const isExpired = () => clock.now() >= deadline;
    const start = () => {
      const operation = admission.requests.begin();
      busyUntil = Math.max(busyUntil, clock.now()) + 4;
      clock.after(busyUntil - clock.now(), () => {
        admission.requests.end(operation);
        if (!isExpired()) inTime++;
      });
    };
    request(60, { isExpired, isCancelled: isExpired, start });
    pass(50);
  }
  t.ok(inTime > 350, `${inTime} of the last 500 completions were in time`);
});

t.test('Admission: limits each of two login storms', async (t) => {
  const { counts, pass, connect } = setup(1);
  for (const storm of [0, 1]) {
    connect(200, ignore);
    t.equal(counts.started, 200 * storm + 128);
    pass(500);
    t.equal(counts.started, 200 * (storm + 1), 'unused reservations expire');
    pass(10_000);
  }
});

t.test('Admission: late operations and written bytes stop counting when they end or expire', async (t) => {
  const { admission, pass } = setup(1);
  const { requests } = admission;
  for (const ms of [1000, 10_000, 1000]) {
    const operation = requests.begin('large', 2 ** 24);
    pass(600);
    t.strictSame([requests.isOpen, requests.hasLateWork], [false, true]);
    pass(ms);
    requests.end(operation);
    t.strictSame([requests.isOpen, requests.hasLateWork], [true, false]);
  }
});

t.test('Admission: a few expired requests do not turn a steady queue into an overload', async (t) => {
  const { counts, pass, request } = setup(1000);
  request(2000);
  for (let step = 0; step < 100; step++) {
    // Without the decay of their share, 53 expiries would count as an overload.
    request(1, { isExpired: () => true, isCancelled: () => true, refuse: ignore });
    request(100);
    pass(100);
  }
  pass(4000);
  t.match(counts, { completed: 12_000, refused: 0, drops: 0 });
});
