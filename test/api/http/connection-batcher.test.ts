import { PassThrough } from 'node:stream';
import { setImmediate as nextIteration } from 'node:timers/promises';
import t from 'tap';
import { ConnectionBatcher, MAX_BATCH_MS, MAX_BATCH_SIZE } from '../../../src/api/http/connection-batcher.js';

function setUp() {
  const clock = { now: 1000 };
  const batcher = new ConnectionBatcher(() => clock.now);
  const sockets: PassThrough[] = [];
  /** The numbers of the connections whose input has been read. */
  const served: number[] = [];
  function arrive(): void {
    const socket = new PassThrough();
    const number = sockets.push(socket);
    socket.write('request');
    socket.on('data', () => served.push(number));
    batcher.add(socket);
  }
  async function arriveInEachIteration(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      arrive();
      await nextIteration();
    }
  }
  const waiting = (): number => sockets.filter((socket) => socket.isPaused()).length;
  return { clock, batcher, served, arrive, arriveInEachIteration, waiting };
}

t.test('ConnectionBatcher: never delays a connection that arrives alone', async (t) => {
  const { arrive, waiting } = setUp();
  for (let i = 0; i < 3; i++) {
    arrive();
    t.equal(waiting(), 0);
    await nextIteration();
    await nextIteration();
  }
});

t.test('ConnectionBatcher: starts a batch in order after an iteration without a new connection', async (t) => {
  const { served, arriveInEachIteration } = setUp();
  await arriveInEachIteration(4);
  t.strictSame(served, [1]);
  await nextIteration();
  t.strictSame(served, [1, 2, 3, 4]);
  await arriveInEachIteration(3);
  t.strictSame(served, [1, 2, 3, 4, 5]);
  await nextIteration();
  t.strictSame(served, [1, 2, 3, 4, 5, 6, 7]);
});

t.test('ConnectionBatcher: starts each batch when it is full', async (t) => {
  const { arriveInEachIteration, waiting } = setUp();
  await arriveInEachIteration(1);
  for (let batch = 0; batch < 2; batch++) {
    await arriveInEachIteration(MAX_BATCH_SIZE - 1);
    t.equal(waiting(), MAX_BATCH_SIZE - 1);
    await arriveInEachIteration(1);
    t.equal(waiting(), 0);
  }
});

t.test('ConnectionBatcher: starts each batch when its first connection has waited for the time limit', async (t) => {
  const { clock, arriveInEachIteration, waiting } = setUp();
  await arriveInEachIteration(1);
  for (let batch = 0; batch < 2; batch++) {
    await arriveInEachIteration(1);
    clock.now += MAX_BATCH_MS / 2;
    await arriveInEachIteration(1);
    t.equal(waiting(), 2);
    clock.now += MAX_BATCH_MS / 2;
    await arriveInEachIteration(1);
    t.equal(waiting(), 0);
  }
});

t.test('ConnectionBatcher: delays no connection after it has stopped', async (t) => {
  const { batcher, arriveInEachIteration, waiting } = setUp();
  await arriveInEachIteration(3);
  batcher.stop();
  t.equal(waiting(), 0);
  await nextIteration();
  await arriveInEachIteration(3);
  t.equal(waiting(), 0);
});
