import { connect, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import t from 'tap';
import { HttpConnection } from '../../src/api/http-server/connection.js';
import { FairScheduler, type Schedulable } from '../../src/flow-control/fair-scheduler.js';
import { live } from '../api/live.js';
import { publish, RawHttp, request } from '../api/live-raw.js';
import { frame, upgrade } from '../raw-web-socket.js';

/** A connection with work for so many pieces, each of which takes some milliseconds of the test's clock. */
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

t.test('who has little is done at once; who has more than a share waits for the others', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const little = new Work(clock, 1, 0.1);
  shares.wake(little);
  t.equal(little.done, 1);
  const much = new Work(clock, 1000, 0.1);
  shares.wake(much);
  t.equal(much.done, 5);
  const other = new Work(clock, 1, 0.1);
  shares.wake(other);
  t.equal(other.done, 1, 'it is not behind the one that wants more');
  let turns = 0;
  for (; much.done < much.pieces; turns++) {
    const start = clock.now;
    await nextTurn();
    if (clock.now - start > 2.2) t.fail(`one turn took ${clock.now - start} ms`);
  }
  t.ok(turns > 50, `${turns} turns`);
});

t.test('who waits in line has a quarter of the time of others, and more and more while these are silent', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const much = new Work(clock, Number.POSITIVE_INFINITY, 0.0625);
  shares.wake(much);
  await nextTurn();
  const turn = async (others: number): Promise<number> => {
    const before = much.done;
    for (let i = 0; i < others; i++) shares.wake(new Work(clock, 1, 0.25));
    await nextTurn();
    return much.done - before;
  };
  for (let i = 0; i < 10; i++) t.equal(await turn(4), 4);
  t.equal(await turn(8), 8);
  t.same([await turn(0), await turn(0), await turn(0)], [16, 32, 32]);
  t.equal(await turn(1), 1, 'until the next one comes');
  shares.forget(much);
});

t.test('who sends much by and by and is alone is no other to itself', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  for (let i = 0; i < 10; i++) {
    const much = new Work(clock, 40, 0.0625);
    shares.wake(much);
    await nextTurn();
    t.equal(much.done, 40);
  }
});

t.test('who comes again before anybody else has longer at once', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const much = new Work(clock, 20, 0.0625);
  const atOnce = async (): Promise<number> => {
    much.done = 0;
    shares.wake(much);
    const { done } = much;
    await nextTurn();
    return done;
  };
  t.same([await atOnce(), await atOnce(), await atOnce()], [8, 20, 20]);
  shares.wake(new Work(clock, 1, 0.25));
  t.equal(await atOnce(), 8);
});

t.test('who had to wait for the turn is not behind what is handled at once in the next ones', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const flood = () => {
    for (let i = 0; i < 20; i++) shares.wake(new Work(clock, 1, 1));
  };
  flood();
  const late = new Work(clock, 1, 1);
  shares.wake(late);
  t.equal(late.done, 0);
  for (let i = 0; i < 5; i++) {
    await nextTurn();
    flood();
  }
  t.equal(late.done, 1);
});

t.test('fifty with much get the same, whatever comes meanwhile', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  const all = Array.from({ length: 50 }, () => new Work(clock, 100, 1));
  for (const one of all) shares.wake(one);
  for (let i = 0; i < 1000; i++) {
    for (const one of all) if (one.done < one.pieces) shares.wake(one);
    await nextTurn();
    const counts = all.map(({ done }) => done);
    const spread = Math.max(...counts) - Math.min(...counts);
    if (spread > 5) t.fail(`${spread} pieces between the first and the last`);
  }
  t.ok(all[0].done > 10);
  for (const one of all) shares.forget(one);
});

t.test('who publishes waits while the clients of this node have enough to get', async (t) => {
  const clock = { now: 0 };
  const waiting: (() => void)[] = [];
  const outflow = { isFull: false, whenFree: (go: () => void) => void waiting.push(go) };
  const shares = new FairScheduler(() => clock.now, outflow);
  const [much, little] = [new Work(clock, 100, 0.01), new Work(clock, 1, 0.01)];
  shares.wake(much);
  t.equal(much.done, 50);
  outflow.isFull = true;
  shares.wake(little);
  for (let i = 0; i < 10; i++) await nextTurn();
  t.same([much.done, little.done, waiting.length], [51, 0, 1], 'one more piece was under way');
  outflow.isFull = false;
  waiting.pop()?.();
  t.same([much.done, little.done], [52, 1]);
  while (much.done < 100) await nextTurn();
});

t.test('who sends half a request and closes is done with when its turn has come', async (t) => {
  const clock = { now: 0 };
  const shares = new FairScheduler(() => clock.now);
  shares.wake(new Work(clock, 1, 100));
  const socket = new PassThrough();
  const times = { keepAliveMs: 1000, requestMs: 1000, lingerMs: 1000 };
  new HttpConnection(
    socket as unknown as Socket,
    { ip: '127.0.0.1', port: 1 },
    {
      limits: { ...times, maxHeadBytes: 1000, maxBodyBytes: 1000, lingerBytes: 1000 },
      shares,
      now: () => clock.now,
      serve() {},
      faulty: () => ({ status: 408, type: '', body: '' }),
      draining: () => false,
      finished() {},
      forget() {},
    },
  );
  socket.emit('data', Buffer.from('GET / HT'));
  socket.emit('end');
  t.notOk(socket.writableEnded, 'this turn has no time left');
  await nextTurn();
  t.ok(socket.writableEnded);
});

t.test('who floods the port is handled in between others: they need not wait until all of it is done', async (t) => {
  const { api, mesh } = await live(t);
  const each = 4000;
  const call = frame(0x81, '{"m":"mesh.publish","p":{"c":"c","d":"x"}}');
  const frames = Buffer.concat([Buffer.from(upgrade('/ws/v1')), ...Array<Buffer>(each).fill(call)]);
  const requests = Buffer.from(publish('x').repeat(each));
  const flooders = Array.from({ length: 6 }, (_, i) => {
    const socket = connect(api.httpPort, '127.0.0.1');
    socket.on('error', () => {});
    socket.write(i % 2 === 0 ? frames : requests);
    return socket.resume();
  });
  t.teardown(() => flooders.map((socket) => socket.destroy()));
  const all = mesh.awaitPublishes(each * flooders.length);
  const honest = await RawHttp.open(api.httpPort);
  t.equal((await honest.ask(request('GET /healthz'))).status, 200);
  t.ok(mesh.published.length < each * flooders.length, `after ${mesh.published.length} publishes`);
  await all;
  honest.close();
});
