import t from 'tap';
import type { DataFrame, Frame } from '../../../src/core/frames/index.js';
import type { PublishResult } from '../../../src/core/message/outcome.js';
import { Inbox } from '../../../src/core/peers/inbox.js';
import { PublishTracker } from '../../../src/core/peers/publish-tracker.js';
import { SendQueue } from '../../../src/core/peers/send-queue.js';
import type { Lane } from '../../../src/core/ports.js';

const LIMITS = { queueFrames: 5, queueBytes: 100_000 };

/** Creates a send queue whose link records the data frames. */
function sendQueueOf(epoch = 7) {
  const sent: DataFrame[] = [];
  const links = {
    dial: () => 1,
    close: () => {},
    send: (_link: number, lane: Lane, frames: readonly Frame[]) => {
      if (lane === 'data') sent.push(...(frames as readonly DataFrame[]));
      return true;
    },
  };
  const sendQueue = new SendQueue('peer', epoch, LIMITS, links, () => {});
  const results: PublishResult[] = [];
  const publish = (channel: string): boolean => {
    const pending = new PublishTracker((result) => results.push(result));
    const taken = sendQueue.publish({ channel, binary: false, data: new Uint8Array(10) }, pending, null);
    pending.settle(0, 0, 'self');
    return taken;
  };
  const seqs = (): number[] =>
    sent.flatMap((frame) => ('seq' in frame && frame.kind !== 'publishAck' ? [frame.seq] : []));
  return { sendQueue, sent, results, publish, seqs };
}

t.test('SendQueue: sends queued publishes in order and reports the delivery counts of each', async (t) => {
  const { sendQueue, results, publish, seqs } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  for (const channel of ['a', 'b', 'c']) t.ok(publish(channel));
  sendQueue.flush(1, 0);
  t.strictSame(seqs(), [1, 2, 3]);
  t.ok(sendQueue.delivered(1, [2, 1, 0, 1, 0, 3]));
  t.strictSame(
    results.map(({ success, fail }) => [success, fail]),
    [
      [1, 0],
      [1, 0],
      [0, 3],
    ],
  );
  t.equal(sendQueue.frames, 0);
  t.equal(sendQueue.bytes, 0);
  t.notOk(sendQueue.expire(0, 10), 'no publish is pending');
});

t.test(
  'SendQueue: rejects an acknowledgement that does not match the frames sent, and applies none of its counts',
  async (t) => {
    const { sendQueue, publish, results } = sendQueueOf();
    sendQueue.sessionBegins(0, 0);
    publish('a');
    sendQueue.flush(1, 0);
    publish('b');
    t.notOk(sendQueue.delivered(2, [1, 0, 0]), 'it must start at the oldest frame');
    t.notOk(sendQueue.delivered(1, [2, 0, 0]), 'it must not cover unsent frames');
    t.notOk(sendQueue.delivered(1, [1, 9, 0, 1, 0, 0]), 'its second triple must not cover unsent frames');
    t.notOk(sendQueue.delivered(1, [1, 0]), 'it must consist of triples');
    t.strictSame(results, [], 'no publish has completed');
    t.ok(sendQueue.delivered(1, [1, 0, 0]));
  },
);

t.test(
  'SendQueue: refuses publishes over the limit and reports their number and channels before the next publish',
  async (t) => {
    const { sendQueue, sent, publish } = sendQueueOf();
    sendQueue.sessionBegins(0, 0);
    for (let i = 0; i < 5; i++) t.ok(publish(`c${i}`));
    t.notOk(publish('x'));
    t.notOk(publish('y'));
    t.notOk(publish('x'));
    sendQueue.flush(1, 0);
    t.equal(sendQueue.refused, 3);
    sendQueue.delivered(1, [3, 1, 0]);
    t.ok(publish('late'));
    sendQueue.flush(1, 0);
    const dropped = sent.find((frame) => frame.kind === 'dropped');
    t.match(dropped, { seq: 6, count: 3, channels: ['x', 'y'] });
    t.equal(
      sent.findIndex((frame) => frame.kind === 'dropped') + 1,
      sent.findIndex((frame) => frame.kind === 'publish' && frame.channel === 'late'),
    );
  },
);

t.test('SendQueue: reports a timed-out publish as unconfirmed and ignores its late counts', async (t) => {
  const { sendQueue, results, publish } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  publish('a');
  sendQueue.expire(0, 10);
  publish('b');
  sendQueue.flush(1, 9);
  sendQueue.expire(9, 10);
  t.strictSame(results, []);
  sendQueue.expire(10, 10);
  t.strictSame(results, [{ kind: 'accepted', success: 0, fail: 1, unconfirmed: ['peer'] }]);
  t.ok(sendQueue.delivered(1, [2, 4, 0]));
  t.strictSame(results[1], { kind: 'accepted', success: 4, fail: 0, unconfirmed: [] });
  t.equal(results.length, 2);
});

t.test('SendQueue: discards nothing if the peer acknowledged more frames than its handshake reports', async (t) => {
  const { sendQueue, sent, publish, seqs } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  for (const channel of ['a', 'b', 'c']) publish(channel);
  sendQueue.flush(1, 0);
  sendQueue.delivered(1, [2, 1, 0]);
  sendQueue.sessionLost();
  sent.length = 0;
  sendQueue.sessionBegins(7, 1);
  sendQueue.flush(2, 0);
  t.match(sent[0], { kind: 'sequenceStart', epoch: 7, first: 3 });
  t.strictSame(seqs(), [3]);
});

t.test('SendQueue: resumes a session after the last sequence number that the peer received', async (t) => {
  const { sendQueue, sent, results, publish, seqs } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  for (const channel of ['a', 'b', 'c']) publish(channel);
  sendQueue.flush(1, 0);
  sendQueue.sessionLost();
  t.strictSame(
    results.map(({ unconfirmed }) => unconfirmed),
    [['peer'], ['peer'], ['peer']],
  );
  sent.length = 0;
  sendQueue.sessionBegins(7, 2);
  sendQueue.flush(2, 0);
  t.match(sent[0], { kind: 'sequenceStart', epoch: 7, first: 3 });
  t.strictSame(seqs(), [3]);
});

t.test('SendQueue: resends all frames to a peer that received none, then reports the refused publishes', async (t) => {
  const { sendQueue, sent, publish, seqs } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  for (let i = 0; i < 5; i++) publish('a');
  sendQueue.flush(1, 0);
  publish('refused');
  sendQueue.sessionLost();
  sent.length = 0;
  sendQueue.sessionBegins(7, 0);
  sendQueue.flush(2, 0);
  t.strictSame(seqs(), [1, 2, 3, 4, 5]);
  sendQueue.sessionLost();
  sent.length = 0;
  sendQueue.sessionBegins(7, 5);
  publish('b');
  sendQueue.flush(3, 0);
  t.match(sent, [{ first: 6 }, { kind: 'dropped', seq: 6, channels: ['refused'] }, { channel: 'b', seq: 7 }]);
});

t.test('SendQueue: resends nothing to a peer that reports another epoch', async (t) => {
  const { sendQueue, sent, publish } = sendQueueOf();
  sendQueue.sessionBegins(0, 0);
  publish('a');
  sendQueue.flush(1, 0);
  sendQueue.sessionLost();
  sent.length = 0;
  sendQueue.sessionBegins(99, 1);
  sendQueue.flush(2, 0);
  t.match(sent, [{ kind: 'sequenceStart', epoch: 7, first: 2 }]);
});

t.test('Inbox: distinguishes a resumed sequence, a gap and a new epoch', async (t) => {
  const inbox = new Inbox();
  t.equal(inbox.numbering(5, 1), 'new');
  t.ok(inbox.accepts(1));
  t.ok(inbox.accepts(2));
  t.notOk(inbox.accepts(2), 'a duplicate is rejected');
  t.notOk(inbox.accepts(4), 'a skipped number is rejected');
  t.equal(inbox.numbering(5, 3), 'resumed');
  t.ok(inbox.accepts(3));
  t.equal(inbox.numbering(5, 6), 'hole');
  t.ok(inbox.accepts(6));
  t.equal(inbox.numbering(8, 1), 'new');
  t.ok(inbox.accepts(1));
});

t.test('Inbox: combines consecutive equal counts into runs', async (t) => {
  const inbox = new Inbox();
  inbox.numbering(5, 10);
  for (const [seq, success] of [
    [10, 1],
    [11, 1],
    [12, 0],
  ]) {
    inbox.accepts(seq);
    inbox.count(success, 0);
  }
  t.strictSame(inbox.takeCounts(), { kind: 'publishAck', seq: 10, counts: [2, 1, 0, 1, 0, 0] });
  t.equal(inbox.takeCounts(), null);
});
