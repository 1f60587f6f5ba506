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

/** A follower that has the first message. `answer` fills the hole that it asked about with those offsets. */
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
  /** The sequencer has more than it tells at once. */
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
  'what comes twice is dropped; what comes too early waits for the hole to be read, and is counted as taken',
  async (t) => {
    const { follower, delivered, asked, counted, answer } = following();
    t.same(follower.take(message(1)), { success: 0, fail: 0 });
    t.same(counted, ['1 doubles']);
    t.same(follower.take(message(4)), { success: 7, fail: 0 });
    t.same(follower.take(message(5)), { success: 7, fail: 0 });
    t.same(
      asked.map(({ after }) => after.offset),
      [1],
      'asked once',
    );
    answer(2, 3);
    t.same(offsets(delivered), [1, 2, 3, 4, 5]);
    t.same(counted.slice(1), ['2 healed']);
  },
);

t.test('who got a message that was read before it came is counted when it comes', async (t) => {
  const { follower, delivered, answer } = following();
  follower.fill();
  answer(2, 3);
  t.same(
    [2, 3].map((offset) => follower.take(message(offset))),
    Array(2).fill({ success: 1, fail: 0 }),
  );
  follower.take(message(4));
  t.same(follower.take(message(3)), { success: 0, fail: 0 }, 'nothing from before the next one comes any more');
  t.same(offsets(delivered), [1, 2, 3, 4]);
});

t.test('more than may be held behind a hole: a gap is raised, and the channel goes on from there', async (t) => {
  const { follower, delivered, gaps } = following();
  for (const offset of [3, 4, 5]) follower.take(message(offset));
  t.same(gaps, []);
  follower.take(message(6));
  t.equal(gaps.length, 1);
  t.same(offsets(delivered), [1, 3, 4, 5, 6]);
});

t.test('what waits behind a hole is bounded in bytes, too, and counts no more when it is delivered', async (t) => {
  const { follower, delivered, asked, gaps, answer, answerOf } = following();
  follower.take(message(3, 400));
  follower.take(message(5, 600));
  answer(2);
  t.same(offsets(delivered), [1, 2, 3]);
  follower.take(message(6, 400));
  t.same(gaps, []);
  follower.take(message(7, 1));
  t.equal(gaps.length, 1);
  t.same(offsets(delivered), [1, 2, 3, 5, 6, 7]);
  follower.take(message(10, 1000));
  t.equal(gaps.length, 1, 'all of it is free again');
  answerOf(9, 8);
  t.same(asked[0].after.offset, 8, 'the rest is read at once');
  answer(9);
  t.same(offsets(delivered).slice(-3), [8, 9, 10]);
});

t.test('while somebody recovers, what came is remembered, up to the bound', async (t) => {
  const { follower } = following();
  follower.take(message(2));
  t.equal(follower.recent, null);
  follower.startRecent();
  for (const offset of [3, 4, 5]) follower.take(message(offset));
  t.same(offsets(follower.recent!), [3, 4, 5]);
  follower.take(message(6));
  t.same(follower.recent, [], 'one more than the bound');
  follower.take(message(7, 1001));
  t.same(follower.recent, [], 'too many bytes');
  follower.take(message(8));
  t.same(offsets(follower.recent!), [8]);
  follower.endRecent();
  t.equal(follower.recent, null);
  follower.startRecent();
  for (const [offset, bytes] of [
    [9, 400],
    [10, 600],
  ])
    follower.take(message(offset, bytes));
  t.same(offsets(follower.recent!), [9, 10], 'as many bytes as there may be');
});

t.test(
  'behind a hole that the sequencer cannot fill the channel goes on from its top, and a gap is raised',
  async (t) => {
    const delays: number[] = [];
    const { follower, delivered, asked, counted, gaps } = following((ms) => void delays.push(ms));
    const epochHistory = [epoch('a-1')];
    for (const offset of [4, 8]) follower.take(message(offset));
    asked.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 7, firstOffset: 8, entries: [] });
    t.match(gaps, [/does not reach back to the last message \(too_old\)/]);
    t.same(counted, ['1 reset']);
    t.same(offsets(delivered), [1, 8]);
    t.same(follower.position, { epoch: 'a-1', offset: 8 });
    t.same(delays, [], 'nothing is open');
    follower.take(message(20));
    asked.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 15, firstOffset: 16, entries: [] });
    t.same(delays, [50], 'what is between is looked for soon');
  },
);

t.test(
  'what has come of a channel that begins anew is delivered, also where its sequencer is further by now',
  async (t) => {
    const { follower, delivered, asked, gaps } = following((_ms, fn) => fn());
    const anew = (offset: number): Message => ({ ...message(offset), position: { epoch: 'b-1', offset } });
    for (const offset of [1, 2]) follower.take(anew(offset));
    const epochHistory = [epoch('b-1')];
    asked.shift()!.done({ outcome: 'unknown_epoch', epochHistory, lastOffset: 3, firstOffset: 4, entries: [] });
    t.equal(gaps.length, 1);
    t.same(offsets(delivered), [1, 1, 2]);
    t.same(asked.shift()!.after, { epoch: 'b-1', offset: 2 }, 'the next one is on its way, or is looked for');
    t.same(follower.take(anew(3)), { success: 1, fail: 0 });
  },
);

t.test('what the sequencer never knows of is given up after four reads', async (t) => {
  const delays: number[] = [];
  const { follower, asked, gaps, delivered, answer } = following((ms, fn) => {
    delays.push(ms);
    fn();
  });
  follower.take(message(5));
  for (let i = 0; i < 3; i++) answer();
  t.same(gaps, []);
  answer();
  t.same(gaps, ['messages came that the sequencer does not know']);
  t.same(delays, [50, 50, 50]);
  t.equal(asked.length, 0);
  follower.take(message(2));
  t.same(offsets(delivered), [1, 2]);
  follower.take(message(4));
  asked.shift()!.done(null);
  t.equal(delays.at(-1), 200, 'later, where nobody answers');
  t.equal(asked.length, 1);
  for (let i = 0; i < 3; i++) answer();
  t.equal(gaps.length, 2);
  follower.take(message(4));
  for (let i = 0; i < 3; i++) answer();
  t.equal(gaps.length, 2, 'the next one is read as often');
});

t.test('where the channel stands is compared with what came, and read where it is behind', async (t) => {
  const { follower, asked, answer, delivered } = following();
  const epochHistory = [epoch('a-1'), epoch('b-1', 3)];
  follower.head(epochHistory, 1);
  t.same(asked, []);
  follower.head(epochHistory, 2);
  t.equal(asked.length, 1);
  answer(2);
  const next = { ...message(3), position: { epoch: 'b-1', offset: 3 } };
  follower.head(epochHistory, 2);
  t.same(follower.take({ ...next, position: { epoch: 'b-1', offset: 4 } }), { success: 7, fail: 0 }, 'too early');
  t.equal(asked.length, 1);
  t.same(follower.take(message(3)), { success: 7, fail: 0 }, 'another one wrote that');
  t.same(follower.take(next), { success: 1, fail: 0 });
  t.same(offsets(delivered), [1, 2, 3, 4]);
  t.same(follower.take(message(2)), { success: 0, fail: 0 }, 'of an epoch that is over');
  t.ok(follower.goesOnFrom({ epoch: 'a-1', offset: 2 }));
  t.notOk(follower.goesOnFrom({ epoch: 'a-1', offset: 3 }), 'somebody else wrote that');
});

t.test('a message of an epoch that nobody told of yet waits until the sequencer says what it is', async (t) => {
  const { follower, asked, counted } = following();
  follower.head([epoch('a-1')], 1);
  const unknown = { ...message(2), position: { epoch: 'z-1', offset: 2 } };
  t.same(follower.take(unknown), { success: 7, fail: 0 });
  t.same([asked.length, counted], [1, []]);
});

t.test('a channel that should have come further by itself is read when it has not, a moment later', async (t) => {
  const waiting: (() => void)[] = [];
  const delays: number[] = [];
  const { follower, asked } = following((ms, fn) => {
    delays.push(ms);
    waiting.push(fn);
  });
  const epochHistory = [epoch('a-1')];
  follower.begin(epochHistory, 1);
  t.same(delays, []);
  for (const lastOffset of [2, 3]) follower.begin(epochHistory, lastOffset);
  t.same(delays, [200, 200]);
  follower.take(message(2));
  waiting.shift()!();
  t.equal(asked.length, 0, 'it has come');
  waiting.shift()!();
  t.equal(asked.length, 1);
  asked.shift()!.done(null);
  follower.over = true;
  waiting.at(-1)!();
  follower.head(epochHistory, 9);
  follower.begin(epochHistory, 9);
  t.equal(asked.length, 0, 'nobody is there any more');
});

t.test('holes are looked for in the channels of one sequencer, 500 at once', async (t) => {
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
  t.same([gone.over, followers.find('gone a')], [true, undefined]);
  const peer = { nodeId: 'a' } as Peer;
  followers.check(peer, 'one b');
  t.same(read.splice(0), ['one b']);
  followers.check(peer, null);
  t.equal(read.length, 500);
  t.same([later.length, later[0].ms, later[499].ms, later[500].ms], [502, 10, 10, 20]);
  for (const { fn } of later.splice(0)) fn();
  t.equal(new Set(read.splice(0)).size, 1002);
  followers.stop();
  followers.check(peer, null);
  t.same(read, []);
});

t.test(
  'where presence is told, another sequencer is asked at once, also one that has the name of the last',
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
    t.same(read.splice(0), [presenceStreamOf('c')]);
    boot = 2;
    followers.viewChanged();
    t.same(read, [presenceStreamOf('c')]);
  },
);
