import t from 'tap';
import { StreamReceiver, StreamReceivers } from '../../../../src/core/history/client/receiver.js';
import type { ReadReply } from '../../../../src/core/history/replication/read-handler.js';
import type { Message, Position } from '../../../../src/core/message.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { presenceStreamOf } from '../../../../src/core/presence-stream-name.js';
import { entry, epoch, readRequest, recordingClock, stubHistory, testContext } from '../kept.js';

const LIMITS = { historyHeld: 3, historyHeldBytes: 1000 };

const message = (offset: number, bytes = 1): Message => ({
  channel: 'c',
  binary: false,
  data: new Uint8Array(bytes),
  position: { epoch: 'a-1', offset },
});
const SIBLINGS = {
  readRequest,
  deliverInOrder: () => ({ success: 1, fail: 0 }),
  subscriberCount: () => 7,
  recoveries: { moved: () => {} },
};
const offsets = (messages: readonly Message[]) => messages.map(({ position }) => position!.offset);

/**
 * Creates a receiver that has delivered the first message. `respond` completes the oldest backfill with the given
 * offsets.
 */
function following(later: (ms: number, fn: () => void) => void = () => {}) {
  const delivered: Message[] = [];
  const asked: { after: Position; done: (answer: ReadReply | null) => void }[] = [];
  const counted: string[] = [];
  const gaps: string[] = [];
  const follower = new StreamReceiver(
    'c',
    testContext({
      clock: recordingClock(later),
      meter: { count: (_name, by, what) => void counted.push(`${by} ${what}`), observe: () => {} },
      tuning: LIMITS,
    }),
    stubHistory({
      ...SIBLINGS,
      deliverInOrder: (one) => {
        delivered.push(one);
        return { success: 1, fail: 0 };
      },
      reader: { read: ({ epoch, offset }, done) => void asked.push({ after: { epoch, offset }, done }) },
      node: { mesh: { raiseGap: (_channel, _peer, why) => void gaps.push(why) } },
    }),
  );
  follower.take(message(1));
  const answer = (...found: number[]): void => answerOf(found.at(-1) ?? 1, ...found);
  /** Responds with a page that may end before `lastOffset`. */
  const answerOf = (lastOffset: number, ...found: number[]): void => {
    asked.shift()!.done({
      outcome: 'ok',
      epochHistory: [epoch('a-1')],
      lastOffset,
      firstOffset: found[0] ?? lastOffset + 1,
      entries: found.map(() => entry()),
    });
  };
  return { follower, delivered, asked, counted, gaps, answer, answerOf };
}

t.test(
  'StreamReceiver: drops duplicates, and buffers and counts early messages until the gap is backfilled',
  async (t) => {
    const { follower, delivered, asked, counted, answer } = following();
    t.strictSame(follower.take(message(1)), { success: 0, fail: 0 });
    t.strictSame(counted, ['1 doubles']);
    t.strictSame(follower.take(message(4)), { success: 7, fail: 0 });
    t.strictSame(follower.take(message(5)), { success: 7, fail: 0 });
    t.strictSame(
      asked.map(({ after }) => after.offset),
      [1],
      'only one backfill is requested',
    );
    answer(2, 3);
    t.strictSame(offsets(delivered), [1, 2, 3, 4, 5]);
    t.strictSame(counted.slice(1), ['2 healed']);
  },
);

t.test('StreamReceiver: returns the backfill\'s delivery counts when the same message later arrives live', async (t) => {
  const { follower, delivered, answer } = following();
  follower.fill();
  answer(2, 3);
  t.strictSame(
    [2, 3].map((offset) => follower.take(message(offset))),
    Array(2).fill({ success: 1, fail: 0 }),
  );
  follower.take(message(4));
  t.strictSame(follower.take(message(3)), { success: 0, fail: 0 }, 'the counts are discarded after the next live message');
  t.strictSame(offsets(delivered), [1, 2, 3, 4]);
});

t.test('StreamReceiver: raises a gap and continues when the buffer exceeds its message limit', async (t) => {
  const { follower, delivered, gaps } = following();
  for (const offset of [3, 4, 5]) follower.take(message(offset));
  t.strictSame(gaps, []);
  follower.take(message(6));
  t.equal(gaps.length, 1);
  t.strictSame(offsets(delivered), [1, 3, 4, 5, 6]);
});

t.test('StreamReceiver: limits the buffer in bytes and releases the bytes on delivery', async (t) => {
  const { follower, delivered, asked, gaps, answer, answerOf } = following();
  follower.take(message(3, 400));
  follower.take(message(5, 600));
  answer(2);
  t.strictSame(offsets(delivered), [1, 2, 3]);
  follower.take(message(6, 400));
  t.strictSame(gaps, []);
  follower.take(message(7, 1));
  t.equal(gaps.length, 1);
  t.strictSame(offsets(delivered), [1, 2, 3, 5, 6, 7]);
  follower.take(message(10, 1000));
  t.equal(gaps.length, 1, 'the buffer is empty again');
  answerOf(9, 8);
  t.strictSame(asked[0].after.offset, 8, 'the next page is requested immediately');
  answer(9);
  t.strictSame(offsets(delivered).slice(-3), [8, 9, 10]);
});

t.test('StreamReceiver: records recent messages during a recovery, up to the limits', async (t) => {
  const { follower } = following();
  follower.take(message(2));
  t.equal(follower.recent, null);
  follower.startRecent();
  for (const offset of [3, 4, 5]) follower.take(message(offset));
  t.strictSame(offsets(follower.recent!), [3, 4, 5]);
  follower.take(message(6));
  t.strictSame(follower.recent, [], 'the message limit is exceeded');
  follower.take(message(7, 1001));
  t.strictSame(follower.recent, [], 'the byte limit is exceeded');
  follower.take(message(8));
  t.strictSame(offsets(follower.recent!), [8]);
  follower.endRecent();
  t.equal(follower.recent, null);
  follower.startRecent();
  for (const [offset, bytes] of [
    [9, 400],
    [10, 600],
  ])
    follower.take(message(offset, bytes));
  t.strictSame(offsets(follower.recent!), [9, 10], 'exactly the byte limit is allowed');
});

t.test(
  'StreamReceiver: raises a gap and continues from the leader\'s last offset if a backfill fails',
  async (t) => {
    const delays: number[] = [];
    const { follower, delivered, asked, counted, gaps } = following((ms) => void delays.push(ms));
    const epochHistory = [epoch('a-1')];
    for (const offset of [4, 8]) follower.take(message(offset));
    asked.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 7, firstOffset: 8, entries: [] });
    t.match(gaps, [/no longer contains the last delivered position \(too_old\)/]);
    t.strictSame(counted, ['1 reset']);
    t.strictSame(offsets(delivered), [1, 8]);
    t.strictSame(follower.position, { epoch: 'a-1', offset: 8 });
    t.strictSame(delays, [], 'no retry is scheduled');
    follower.take(message(20));
    asked.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 15, firstOffset: 16, entries: [] });
    t.strictSame(delays, [50], 'the remaining gap is retried');
  },
);

t.test(
  'StreamReceiver: delivers the buffered messages of a reset channel even if the leader is further ahead',
  async (t) => {
    const { follower, delivered, asked, gaps } = following((_ms, fn) => fn());
    const anew = (offset: number): Message => ({ ...message(offset), position: { epoch: 'b-1', offset } });
    for (const offset of [1, 2]) follower.take(anew(offset));
    const epochHistory = [epoch('b-1')];
    asked.shift()!.done({ outcome: 'unknown_epoch', epochHistory, lastOffset: 3, firstOffset: 4, entries: [] });
    t.equal(gaps.length, 1);
    t.strictSame(offsets(delivered), [1, 1, 2]);
    t.strictSame(asked.shift()!.after, { epoch: 'b-1', offset: 2 }, 'the next message is requested');
    t.strictSame(follower.take(anew(3)), { success: 1, fail: 0 });
  },
);

t.test('StreamReceiver: discards buffered messages that the leader does not have after four reads', async (t) => {
  const delays: number[] = [];
  const { follower, asked, gaps, delivered, answer } = following((ms, fn) => {
    delays.push(ms);
    fn();
  });
  follower.take(message(5));
  for (let i = 0; i < 3; i++) answer();
  t.strictSame(gaps, []);
  answer();
  t.strictSame(gaps, ['received messages that are not in the history of the leader']);
  t.strictSame(delays, [50, 50, 50]);
  t.equal(asked.length, 0);
  follower.take(message(2));
  t.strictSame(offsets(delivered), [1, 2]);
  follower.take(message(4));
  asked.shift()!.done(null);
  t.equal(delays.at(-1), 200, 'the retry delay is longer after a timeout');
  t.equal(asked.length, 1);
  for (let i = 0; i < 3; i++) answer();
  t.equal(gaps.length, 2);
  follower.take(message(4));
  for (let i = 0; i < 3; i++) answer();
  t.equal(gaps.length, 2, 'the read count restarts for the next gap');
});

t.test('StreamReceiver: backfills if it is behind the position that the leader announces', async (t) => {
  const { follower, asked, answer, delivered } = following();
  const epochHistory = [epoch('a-1'), epoch('b-1', 3)];
  follower.head(epochHistory, 1);
  t.strictSame(asked, []);
  follower.head(epochHistory, 2);
  t.equal(asked.length, 1);
  answer(2);
  const next = { ...message(3), position: { epoch: 'b-1', offset: 3 } };
  follower.head(epochHistory, 2);
  t.strictSame(follower.take({ ...next, position: { epoch: 'b-1', offset: 4 } }), { success: 7, fail: 0 }, 'an early message is buffered');
  t.equal(asked.length, 1);
  t.strictSame(follower.take(message(3)), { success: 7, fail: 0 }, 'the offset belongs to another epoch');
  t.strictSame(follower.take(next), { success: 1, fail: 0 });
  t.strictSame(offsets(delivered), [1, 2, 3, 4]);
  t.strictSame(follower.take(message(2)), { success: 0, fail: 0 }, 'a message from an ended epoch is dropped');
  t.ok(follower.goesOnFrom({ epoch: 'a-1', offset: 2 }));
  t.notOk(follower.goesOnFrom({ epoch: 'a-1', offset: 3 }), 'the offset belongs to another epoch');
});

t.test('StreamReceiver: buffers a message with an unknown epoch and queries the leader', async (t) => {
  const { follower, asked, counted } = following();
  follower.head([epoch('a-1')], 1);
  const unknown = { ...message(2), position: { epoch: 'z-1', offset: 2 } };
  t.strictSame(follower.take(unknown), { success: 7, fail: 0 });
  t.strictSame([asked.length, counted], [1, []]);
});

t.test('StreamReceiver: backfills after a delay if an expected message does not arrive', async (t) => {
  const waiting: (() => void)[] = [];
  const delays: number[] = [];
  const { follower, asked } = following((ms, fn) => {
    delays.push(ms);
    waiting.push(fn);
  });
  const epochHistory = [epoch('a-1')];
  follower.begin(epochHistory, 1);
  t.strictSame(delays, []);
  for (const lastOffset of [2, 3]) follower.begin(epochHistory, lastOffset);
  t.strictSame(delays, [200, 200]);
  follower.take(message(2));
  waiting.shift()!();
  t.equal(asked.length, 0, 'the message arrived in time');
  waiting.shift()!();
  t.equal(asked.length, 1);
  asked.shift()!.done(null);
  follower.over = true;
  waiting.at(-1)!();
  follower.head(epochHistory, 9);
  follower.begin(epochHistory, 9);
  t.equal(asked.length, 0, 'a closed receiver does not read');
});

t.test('StreamReceivers: backfills the channels of one leader in batches of 500', async (t) => {
  const read: string[] = [];
  const later: { ms: number; fn: () => void }[] = [];
  const followers = new StreamReceivers(
    testContext({ clock: recordingClock((ms, fn) => later.push({ ms, fn })), tuning: LIMITS }),
    stubHistory({
      ...SIBLINGS,
      reader: { read: ({ channel }) => void read.push(channel) },
      replicasOf: (channel) => [channel.at(-1)!],
    }),
  );
  const names = [...Array.from({ length: 1001 }, (_, i) => `${i} a`), 'one b', presenceStreamOf('room a'), 'gone a'];
  for (const name of names) {
    followers.began(name);
    followers.find(name)!.begin([epoch('a-1')], 1);
  }
  const gone = followers.find('gone a')!;
  followers.ended('gone a');
  t.strictSame([gone.over, followers.find('gone a')], [true, undefined]);
  const peer = { nodeId: 'a' } as Peer;
  followers.check(peer, 'one b');
  t.strictSame(read.splice(0), ['one b']);
  followers.check(peer, null);
  t.equal(read.length, 500);
  t.strictSame([later.length, later[0].ms, later[499].ms, later[500].ms], [502, 10, 10, 20]);
  for (const { fn } of later.splice(0)) fn();
  t.equal(new Set(read.splice(0)).size, 1002);
  followers.stop();
  followers.check(peer, null);
  t.strictSame(read, []);
});

t.test(
  'StreamReceivers: checks presence streams when the leader changes, even if its node ID is the same',
  async (t) => {
    const read: string[] = [];
    let boot = 1;
    const followers = new StreamReceivers(
      testContext({ tuning: LIMITS }),
      stubHistory({
        ...SIBLINGS,
        reader: {
          read: ({ channel }, done) => {
            read.push(channel);
            done(null);
          },
        },
        replicasOf: () => ['a'],
        peers: { find: () => ({ record: { boot } }) as Peer },
      }),
    );
    for (const name of ['c', presenceStreamOf('c')]) {
      followers.began(name);
      followers.find(name)!.begin([epoch('a-1')], 1);
    }
    followers.viewChanged();
    followers.viewChanged();
    t.strictSame(read.splice(0), [presenceStreamOf('c')]);
    boot = 2;
    followers.viewChanged();
    t.strictSame(read, [presenceStreamOf('c')]);
  },
);
