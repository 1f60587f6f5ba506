/** The gaps of a client with `slowConsumerPolicy: drop` that reads steadily, but too slowly. */
import t from 'tap';
import { BURST_MS } from '../../src/flow-control/burst-allowance.js';
import { startRoom } from './coalescing/harness.js';
import { turn } from './harness.js';

t.test('drop policy: a busy channel does not postpone the gap notice of another channel', async (t) => {
  const server = { slowConsumerPolicy: 'drop', maxBackpressureBytes: 10_000 };
  const { clock, clients, addRoom } = await startRoom(t, { server });
  const [{ connection }] = clients;
  const [comments, alerts] = [addRoom('comments', 0), addRoom('alerts', 0)];
  // The kernel's buffers would free megabytes at a time, so the test sets the level of the send buffer.
  let bufferedBytes = 10_000;
  Object.defineProperty(connection, 'bufferedBytes', { get: () => bufferedBytes });
  // The client uses up its burst allowance first.
  bufferedBytes++;
  comments.publish('x');
  await clock.advance(BURST_MS);
  bufferedBytes--;
  connection.sendGapNotice('gifts', Buffer.from('gap'));
  t.notOk(connection.gaps.isEmpty);
  for (let step = 0; step < 10; step++) {
    while (comments.publish('x'.repeat(1000)).success > 0) bufferedBytes += 1000;
    bufferedBytes -= 1000;
    t.equal(alerts.publish('alert').success, 1);
    await clock.advance(200);
    await turn();
  }
  t.ok(connection.gaps.isEmpty);
  t.equal(comments.publish('later').success, 1);
});
