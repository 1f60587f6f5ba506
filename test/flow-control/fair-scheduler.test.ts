import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { createHttpServer, HttpConnection } from '../../src/api/http/connection.js';
import { FairScheduler, type Schedulable } from '../../src/flow-control/fair-scheduler.js';
import { until } from '../support/until.js';

/** A connection with `pieces` units of work, each of which advances the test clock by `ms`. */
class Work implements Schedulable {
  done = 0;
  rests = 0;

  constructor(
    private readonly clock: { now: number },
    readonly pieces: number,
    private readonly ms: number,
  ) {}

  runSlice(): boolean {
    this.clock.now += this.ms;
    return ++this.done < this.pieces;
  }

  endSlice(): void {
    this.rests++;
  }
}

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve));

t.test('FairScheduler: runs short work immediately and queues work that exceeds a time slice', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  const light = new Work(clock, 1, 0.1);
  scheduler.wake(light);
  t.equal(light.done, 1);
  const heavy = new Work(clock, 1000, 0.1);
  scheduler.wake(heavy);
  t.equal(heavy.done, 5);
  const other = new Work(clock, 1, 0.1);
  scheduler.wake(other);
  t.equal(other.done, 1, 'short work does not wait for the queued connection');
  let turns = 0;
  for (; heavy.done < heavy.pieces; turns++) {
    const start = clock.now;
    await nextTurn();
    if (clock.now - start > 2.2) t.fail(`one tick took ${clock.now - start} ms`);
  }
  t.ok(turns > 50, `${turns} turns`);
});

t.test("FairScheduler: gives the run queue 25% of other connections' time, and more while they are idle", async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  const heavy = new Work(clock, Number.POSITIVE_INFINITY, 0.0625);
  scheduler.wake(heavy);
  await nextTurn();
  const turn = async (others: number): Promise<number> => {
    const before = heavy.done;
    for (let i = 0; i < others; i++) scheduler.wake(new Work(clock, 1, 0.25));
    await nextTurn();
    return heavy.done - before;
  };
  for (let i = 0; i < 10; i++) t.equal(await turn(4), 4);
  t.equal(await turn(8), 8);
  t.strictSame([await turn(0), await turn(0), await turn(0)], [16, 32, 32]);
  t.equal(await turn(1), 1, 'the budget shrinks when another connection has work');
  scheduler.forget(heavy);
});

t.test('FairScheduler: does not throttle the only active connection', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  for (let i = 0; i < 10; i++) {
    const heavy = new Work(clock, 40, 0.0625);
    scheduler.wake(heavy);
    await nextTurn();
    t.equal(heavy.done, 40);
  }
});

t.test('FairScheduler: gives a longer slice to a connection that is served twice in a row', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  const heavy = new Work(clock, 20, 0.0625);
  const atOnce = async (): Promise<number> => {
    heavy.done = 0;
    scheduler.wake(heavy);
    const { done } = heavy;
    await nextTurn();
    return done;
  };
  t.strictSame([await atOnce(), await atOnce(), await atOnce()], [8, 20, 20]);
  scheduler.wake(new Work(clock, 1, 0.25));
  t.equal(await atOnce(), 8);
});

t.test('FairScheduler: does not let new input starve a deferred connection', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  const flood = () => {
    for (let i = 0; i < 20; i++) scheduler.wake(new Work(clock, 1, 1));
  };
  flood();
  const late = new Work(clock, 1, 1);
  scheduler.wake(late);
  t.equal(late.done, 0);
  for (let i = 0; i < 5; i++) {
    await nextTurn();
    flood();
  }
  t.equal(late.done, 1);
});

t.test('FairScheduler: does not let new input overtake a deferred connection', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  // Each one uses up a whole budget.
  const tasks = Array.from({ length: 4 }, () => new Work(clock, 1, 5));
  const progress = () => tasks.map(({ done }) => done);
  for (const task of tasks.slice(0, 3)) scheduler.wake(task);
  await nextTurn();
  scheduler.wake(tasks[3]);
  t.strictSame(progress(), [1, 1, 0, 0]);
  await nextTurn();
  t.strictSame(progress(), [1, 1, 1, 0]);
  await nextTurn();
  t.strictSame(progress(), [1, 1, 1, 1]);
});

t.test('FairScheduler: divides time evenly among 50 busy connections', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  const all = Array.from({ length: 50 }, () => new Work(clock, 100, 1));
  for (const one of all) scheduler.wake(one);
  for (let i = 0; i < 1000; i++) {
    for (const one of all) if (one.done < one.pieces) scheduler.wake(one);
    await nextTurn();
    const counts = all.map(({ done }) => done);
    const spread = Math.max(...counts) - Math.min(...counts);
    if (spread > 5) t.fail(`progress differs by ${spread} units between connections`);
  }
  t.ok(all[0].done > 10);
  for (const one of all) scheduler.forget(one);
});

t.test('FairScheduler: pauses connections while the output throttle is full', async (t) => {
  const clock = { now: 0 };
  const waiting: (() => void)[] = [];
  const outflow = { isFull: false, whenFree: (go: () => void) => void waiting.push(go) };
  const scheduler = new FairScheduler(() => clock.now, outflow);
  const [heavy, light] = [new Work(clock, 100, 0.01), new Work(clock, 1, 0.01)];
  scheduler.wake(heavy);
  t.equal(heavy.done, 50);
  outflow.isFull = true;
  scheduler.wake(light);
  for (let i = 0; i < 10; i++) await nextTurn();
  t.strictSame([heavy.done, light.done, waiting.length], [51, 0, 1], 'only one more unit of work runs');
  outflow.isFull = false;
  waiting.pop()?.();
  t.strictSame([heavy.done, light.done], [52, 1]);
  await until(() => heavy.done >= 100);
});

t.test('FairScheduler: closes a deferred connection that ended with a partial request', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  scheduler.wake(new Work(clock, 1, 100));
  const socket = new PassThrough();
  const times = { keepAliveMs: 1000, requestMs: 1000, lingerMs: 1000 };
  new HttpConnection(
    socket as unknown as Socket,
    { ip: '127.0.0.1', port: 1 },
    {
      server: createHttpServer(1000),
      outbound: { track() {}, recordWrite() {} },
      evicted() {},
      limits: { ...times, maxBodyBytes: 1000, lingerBytes: 1000 },
      scheduler,
      now: () => clock.now,
      serve() {},
      errorReply: () => ({ status: 408, type: '', body: '' }),
      draining: () => false,
      onFinished() {},
      onClosed() {},
    },
  );
  socket.emit('data', Buffer.from('GET / HT'));
  socket.emit('end');
  t.notOk(socket.writableEnded, 'the connection is deferred to the next tick');
  await nextTurn();
  t.ok(socket.writableEnded);
});

t.test('FairScheduler: new input gets its full budget in each tick', async (t) => {
  const clock = { now: 0 };
  const scheduler = new FairScheduler(() => clock.now);
  for (const tick of [1, 2]) {
    const tasks = Array.from({ length: 8 }, () => new Work(clock, 1, 1));
    for (const task of tasks) scheduler.wake(task);
    t.equal(tasks.filter(({ done }) => done > 0).length, 5, `tick ${tick}`);
    await nextTurn();
  }
});
