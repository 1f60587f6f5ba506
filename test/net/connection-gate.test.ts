import t from 'tap';
import { ConnectionGate, MAX_EXPIRED_PER_SAMPLE, MAX_HOLD_MS, START_ONE_IN } from '../../src/net/connection-gate.js';
import { BACKLOG } from '../../src/net/listen.js';

/** The backlog of a port that accepts almost nothing. */
const REDUCED = 16;
const heldOf = (excess: number): number => excess - excess / START_ONE_IN;

/** The connections are numbered in the order of their arrival. */
function setup() {
  const host = {
    started: [] as number[],
    expired: [] as number[],
    immediates: [] as (() => void)[],
    free: Number.POSITIVE_INFINITY,
    affordable: Number.POSITIVE_INFINITY,
    start: (connection: number) => host.started.push(connection),
    expire: (connection: number) => host.expired.push(connection),
    room: () => host.free,
    canHold: (count: number) => count < host.affordable,
    defer: (run: () => void) => host.immediates.push(run),
  };
  const gate = new ConnectionGate<number>(host);
  let next = 0;
  /** Runs iterations of the event loop. */
  function iterate(count: number, kind: 'accepting' | 'idle'): void {
    for (let i = 0; i < count; i++) {
      if (kind === 'accepting') gate.accept(next++);
      for (const run of host.immediates.splice(0)) run();
    }
  }
  function reduce(excess: number): void {
    for (let second = 0; second < 3; second++) gate.sample(1000, 0);
    for (let second = 0; second < 6; second++) gate.sample(1000, REDUCED + excess);
    if (gate.limit.backlog !== REDUCED) throw new Error(`the backlog is ${gate.limit.backlog}, not ${REDUCED}`);
  }
  function overload(excess: number): void {
    reduce(excess);
    iterate(excess, 'accepting');
  }
  return { gate, host, iterate, reduce, overload };
}

t.test('ConnectionGate: starts newer connections first, and the held ones in order while none waits', async (t) => {
  const { gate, host, iterate, overload } = setup();
  for (const first of [0, 25]) {
    const started = () => host.started.splice(0).map((connection) => connection - first);
    overload(20);
    iterate(3, 'accepting');
    t.strictSame(started(), [9, 19, 20, 21, 22]);
    iterate(2, 'idle');
    iterate(2, 'accepting');
    iterate(16, 'idle');
    t.strictSame(started(), [0, 1, 23, 24, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12, 13, 14, 15, 16, 17, 18]);
    t.strictSame([gate.heldCount, host.immediates.length], [0, 0], 'the event loop can sleep again');
  }
});

t.test('ConnectionGate: derives the backlog only from connections that it has started', async (t) => {
  const { gate, iterate, overload } = setup();
  overload(1000);
  gate.sample(250, REDUCED);
  t.equal(gate.limit.backlog, REDUCED);
  for (let sample = 0; sample < 8; sample++) {
    iterate(100, 'accepting');
    gate.sample(250, 200);
  }
  t.strictSame([gate.limit.backlog, gate.heldCount], [200, heldOf(1000)]);
});

t.test('ConnectionGate: holds no new connection if the old queue was shorter than reported', async (t) => {
  const { gate, iterate, reduce } = setup();
  reduce(100);
  gate.sample(250, 0);
  iterate(100, 'accepting');
  t.equal(gate.heldCount, 0);
});

for (const limit of ['free', 'affordable'])
  t.test(`ConnectionGate: starts the old queue in order beyond the ${limit} connections`, async (t) => {
    const { gate, host, overload } = setup();
    host[limit] = 5;
    overload(10);
    t.strictSame([gate.heldCount, host.started, host.expired], [5, [5, 6, 7, 8, 9], []]);
  });

t.test('ConnectionGate: holds at most one full backlog from several overloads', async (t) => {
  const { gate, host, overload } = setup();
  overload(4000);
  overload(4000);
  t.strictSame([gate.heldCount, host.started.length], [BACKLOG, 8000 - BACKLOG]);
});

t.test('ConnectionGate: keeps holding while the listener is full', async (t) => {
  const { gate, host, iterate, overload } = setup();
  overload(10);
  host.free = 0;
  iterate(3, 'idle');
  t.strictSame([gate.heldCount, host.immediates.length], [9, 0]);
  host.free = 1;
  gate.sample(250, 0);
  iterate(9, 'idle');
  t.equal(host.started.length, 10);
});

t.test('ConnectionGate: closes expired connections in portions', async (t) => {
  const { gate, host, overload } = setup();
  for (const round of [1, 2]) {
    overload(100);
    const expiredAfter = (ms: number): number => {
      gate.sample(ms, REDUCED);
      return host.expired.splice(0).length;
    };
    const expected = [0, MAX_EXPIRED_PER_SAMPLE, heldOf(100) - MAX_EXPIRED_PER_SAMPLE];
    t.strictSame([MAX_HOLD_MS - 1, 1, 250].map(expiredAfter), expected, `round ${round}`);
  }
});

t.test('ConnectionGate: a flush starts the held connections although newer ones wait', async (t) => {
  const { gate, host, iterate, reduce } = setup();
  const startedWhenDone: number[] = [];
  reduce(100);
  iterate(20, 'accepting');
  gate.flush(() => startedWhenDone.push(host.started.length));
  iterate(80, 'accepting');
  gate.sample(250, 0);
  t.strictSame([startedWhenDone, host.started.length, host.expired], [[25], 100, []]);
});

t.test('ConnectionGate: after an overload, held connections take turns with a short queue of newer ones', async (t) => {
  const { gate, host, iterate, overload } = setup();
  /** Returns the number of held connections that start while 10 newer ones do, after a sample with this wait. */
  const startedAtWait = (ms: number): number => {
    gate.accepted = 10;
    gate.sample(250, (10 * ms) / 250);
    const before = gate.heldCount;
    iterate(10, 'accepting');
    return before - gate.heldCount;
  };
  overload(100);
  gate.sample(250, REDUCED);
  t.equal(startedAtWait(25), 0, 'the backlog is still reduced');
  gate.sample(2000, 1);
  t.strictSame([25, 1000, 975, 2000].map(startedAtWait), [10, 0, 10, 0]);
  t.strictSame(host.expired, []);
});
