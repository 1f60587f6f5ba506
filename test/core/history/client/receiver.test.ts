import t from 'tap';
import { presenceLogOf } from '../../../../src/core/channels/presence-log-name.js';
import { BackfillCounts } from '../../../../src/core/history/client/backfill-counts.js';
import { ChannelReceiver } from '../../../../src/core/history/client/receiver.js';
import { ChannelReceivers } from '../../../../src/core/history/client/receivers.js';
import type { ReadReply } from '../../../../src/core/history/leader/read-handler.js';
import type { Message, Position } from '../../../../src/core/message/message.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { entry, epoch, recordingClock, requestFor, stub, testContext } from '../fixtures.js';

const LIMITS = { historyHeld: 3, historyHeldBytes: 1000 };

const message = (offset: number, bytes = 1): Message => ({
  channel: 'c',
  binary: false,
  data: new Uint8Array(bytes),
  position: { epoch: 'a-1', offset },
});
const HOST = {
  logConsumer: { owns: (name: string) => name.startsWith('presence ') },
  channels: { find: () => undefined, subscriberCount: () => 7 },
};
const SIBLINGS = { host: HOST, ruleFor: () => null, recoveries: { positionChanged: () => {} } };
const offsets = (messages: readonly Message[]) => messages.map(({ position }) => position!.offset);

/**
 * Creates a receiver that has delivered the first message. `respond` completes the oldest backfill with the given
 * offsets.
 */
function setup(later: (ms: number, fn: () => void) => void = () => {}, subscribers: object[] = []) {
  const delivered: Message[] = [];
  const requested: { after: Position; done: (respond: ReadReply | null) => void }[] = [];
  const counted: string[] = [];
  const gaps: string[] = [];
  const context = testContext({
    clock: recordingClock(later),
    meter: { count: (_name, by, what) => void counted.push(`${by} ${what}`), observe: () => {} },
    tuning: LIMITS,
  });
  const counts = new BackfillCounts(context);
  const receiver = new ChannelReceiver(
    'c',
    context,
    stub({
      ...SIBLINGS,
      host: {
        ...HOST,
        channels: { ...HOST.channels, find: () => ({ localSubscribers: { all: () => subscribers } }) },
        subscribers: {
          deliverToChannel: (_channel, one) => {
            delivered.push(one);
            return { success: 1, fail: 0 };
          },
        },
        raiseGap: (_channel, reason) => void gaps.push(reason),
      },
      reader: {
        requestFor,
        read: ({ epoch, offset }, done) => void requested.push({ after: { epoch, offset }, done }),
      },
    }),
    counts,
  );
  receiver.receive(message(1));
  const respond = (...found: number[]): void => respondPartially(found.at(-1) ?? 1, ...found);
  /** Responds with a page that may end before `lastOffset`. */
  const respondPartially = (lastOffset: number, ...found: number[]): void => {
    requested.shift()!.done({
      outcome: 'ok',
      epochHistory: [epoch('a-1')],
      lastOffset,
      firstOffset: found[0] ?? lastOffset + 1,
      entries: found.map(() => entry()),
    });
  };
  return { receiver, counts, delivered, requested, counted, gaps, respond, respondPartially };
}

t.test(
  'ChannelReceiver: drops duplicates, and buffers and counts early messages until the gap is backfilled',
  async (t) => {
    const { receiver, delivered, requested, counted, respond } = setup();
    t.strictSame(receiver.receive(message(1)), { success: 0, fail: 0 });
    t.strictSame(counted, ['1 doubles']);
    t.strictSame(receiver.receive(message(4)), { success: 7, fail: 0 });
    t.strictSame(receiver.receive(message(5)), { success: 7, fail: 0 });
    t.strictSame(
      requested.map(({ after }) => after.offset),
      [1],
      'only one backfill is requested',
    );
    respond(2, 3);
    t.strictSame(offsets(delivered), [1, 2, 3, 4, 5]);
    t.strictSame(counted.slice(1), ['2 healed']);
  },
);

t.test("ChannelReceiver: records the backfill's delivery counts for the same message arriving live", async (t) => {
  const timers: (() => void)[] = [];
  const { receiver, counts, delivered, respond } = setup((_ms, fn) => timers.push(fn));
  const receive = (offset: number) => counts.addTo(receiver.receive(message(offset)), message(offset));
  receiver.backfill();
  respond(2, 3);
  t.strictSame([2, 3].map(receive), Array(2).fill({ success: 1, fail: 0 }));
  receive(4);
  t.strictSame(receive(3), { success: 1, fail: 0 }, 'a former leader may be slower than the new one');
  for (const fn of timers) fn();
  t.strictSame(receive(3), { success: 0, fail: 0 }, 'the counts expire');
  t.equal(counts.neededMs('c'), 0);
  t.strictSame(offsets(delivered), [1, 2, 3, 4]);
});

t.test('ChannelReceiver: raises a gap and continues when the buffer exceeds its message limit', async (t) => {
  const { receiver, delivered, gaps } = setup();
  for (const offset of [3, 4, 5]) receiver.receive(message(offset));
  t.strictSame(gaps, []);
  receiver.receive(message(6));
  t.equal(gaps.length, 1);
  t.strictSame(offsets(delivered), [1, 3, 4, 5, 6]);
});

t.test('ChannelReceiver: limits the buffer in bytes and releases the bytes on delivery', async (t) => {
  const { receiver, delivered, requested, gaps, respond, respondPartially } = setup();
  receiver.receive(message(3, 400));
  receiver.receive(message(5, 600));
  respond(2);
  t.strictSame(offsets(delivered), [1, 2, 3]);
  receiver.receive(message(6, 400));
  t.strictSame(gaps, []);
  receiver.receive(message(7, 1));
  t.equal(gaps.length, 1);
  t.strictSame(offsets(delivered), [1, 2, 3, 5, 6, 7]);
  receiver.receive(message(10, 1000));
  t.equal(gaps.length, 1, 'the buffer is empty again');
  respondPartially(9, 8);
  t.strictSame(requested[0].after.offset, 8, 'the next page is requested immediately');
  respond(9);
  t.strictSame(offsets(delivered).slice(-3), [8, 9, 10]);
});

t.test('ChannelReceiver: records recent messages during a recovery, up to the limits', async (t) => {
  const { receiver } = setup();
  receiver.receive(message(2));
  t.equal(receiver.recent, null);
  receiver.startRecent();
  for (const offset of [3, 4, 5]) receiver.receive(message(offset));
  t.strictSame(offsets(receiver.recent!), [3, 4, 5]);
  receiver.receive(message(6));
  t.strictSame(receiver.recent, [], 'the message limit is exceeded');
  receiver.receive(message(7, 1001));
  t.strictSame(receiver.recent, [], 'the byte limit is exceeded');
  receiver.receive(message(8));
  t.strictSame(offsets(receiver.recent!), [8]);
  receiver.endRecent();
  t.equal(receiver.recent, null);
  receiver.startRecent();
  for (const [offset, bytes] of [
    [9, 400],
    [10, 600],
  ])
    receiver.receive(message(offset, bytes));
  t.strictSame(offsets(receiver.recent!), [9, 10], 'exactly the byte limit is allowed');
});

t.test("ChannelReceiver: raises a gap and continues from the leader's last offset if a backfill fails", async (t) => {
  const delays: number[] = [];
  const { receiver, delivered, requested, counted, gaps } = setup((ms) => void delays.push(ms));
  const epochHistory = [epoch('a-1')];
  for (const offset of [4, 8]) receiver.receive(message(offset));
  requested.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 7, firstOffset: 8, entries: [] });
  t.match(gaps, [/no longer contains the last delivered position \(too_old\)/]);
  t.strictSame(counted, ['1 reset']);
  t.strictSame(offsets(delivered), [1, 8]);
  t.strictSame(receiver.position, { epoch: 'a-1', offset: 8 });
  t.strictSame(delays, [], 'no retry is scheduled');
  receiver.receive(message(20));
  requested.shift()!.done({ outcome: 'too_old', epochHistory, lastOffset: 15, firstOffset: 16, entries: [] });
  t.strictSame(delays, [50], 'the remaining gap is retried');
});

t.test('ChannelReceiver: fetches the last message after a gap on a latest-only channel', async (t) => {
  const tooOld = { outcome: 'too_old', epochHistory: [epoch('a-1')], lastOffset: 7, firstOffset: 8, entries: [] };
  for (const hasExpired of [false, true]) {
    const timers = [];
    const subscribers = [{}, { isLatestOnly: () => true }];
    const { receiver, delivered, requested, respond } = setup((_ms, fn) => void timers.push(fn), subscribers);
    receiver.check();
    requested.shift()!.done(tooOld);
    timers.shift()();
    if (hasExpired) requested.shift()!.done(tooOld);
    else respond(7);
    t.strictSame(offsets(delivered), hasExpired ? [1] : [1, 7]);
    t.strictSame([receiver.position.offset, requested], [7, []]);
  }
});

t.test('ChannelReceiver: fetches the last message of a later leader on a latest-only channel', async (t) => {
  const [first, later] = [epoch('a-1'), { ...epoch('b-1'), from: 2 }];
  for (const [name, epochHistory, lastOffset, expected] of [
    ['the log was reset', [epoch('b-1')], 1, [{ epoch: 'b-1', offset: 0 }]],
    ['the later leader replaced a message', [first, later], 3, [{ epoch: 'b-1', offset: 2 }]],
    ['the last message is older than the delivered one', [first, later], 1, []],
  ]) {
    const timers = [];
    const { receiver, requested } = setup((_ms, fn) => void timers.push(fn), [{ isLatestOnly: () => true }]);
    const failure = { outcome: 'unknown_epoch', epochHistory, lastOffset, firstOffset: lastOffset + 1, entries: [] };
    receiver.receive(message(2));
    receiver.check();
    requested.shift()!.done(failure);
    timers.shift()?.();
    const reads = requested.map(({ after }) => after);
    t.strictSame(reads, expected, name);
    requested.shift()?.done(failure);
    t.strictSame([receiver.position.offset, timers], [lastOffset, []], 'a failed read is not repeated');
  }
});

t.test(
  'ChannelReceiver: delivers the buffered messages of a reset channel even if the leader is further ahead',
  async (t) => {
    const { receiver, delivered, requested, gaps } = setup((_ms, fn) => fn());
    const afterReset = (offset: number): Message => ({ ...message(offset), position: { epoch: 'b-1', offset } });
    for (const offset of [1, 2]) receiver.receive(afterReset(offset));
    const epochHistory = [epoch('b-1')];
    requested.shift()!.done({ outcome: 'unknown_epoch', epochHistory, lastOffset: 3, firstOffset: 4, entries: [] });
    t.equal(gaps.length, 1);
    t.strictSame(offsets(delivered), [1, 1, 2]);
    t.strictSame(requested.shift()!.after, { epoch: 'b-1', offset: 2 }, 'the next message is requested');
    t.strictSame(receiver.receive(afterReset(3)), { success: 1, fail: 0 });
  },
);

t.test('ChannelReceiver: discards buffered messages that the leader does not have after four reads', async (t) => {
  const delays: number[] = [];
  const { receiver, requested, gaps, delivered, respond } = setup((ms, fn) => {
    delays.push(ms);
    fn();
  });
  receiver.receive(message(5));
  for (let i = 0; i < 3; i++) respond();
  t.strictSame(gaps, []);
  respond();
  t.strictSame(gaps, ['this node delivered messages that are no longer in the history of the channel']);
  t.strictSame(delays, [50, 50, 50]);
  t.equal(requested.length, 0);
  receiver.receive(message(2));
  t.strictSame(offsets(delivered), [1, 2]);
  receiver.receive(message(4));
  requested.shift()!.done(null);
  t.equal(delays.at(-1), 200, 'the retry delay is longer after a timeout');
  t.equal(requested.length, 1);
  for (let i = 0; i < 3; i++) respond();
  t.equal(gaps.length, 2);
  receiver.receive(message(4));
  for (let i = 0; i < 3; i++) respond();
  t.equal(gaps.length, 2, 'the read count restarts for the next gap');
});

t.test('ChannelReceiver: backfills if it is behind the position that the leader announces', async (t) => {
  const { receiver, requested, respond, delivered } = setup();
  const epochHistory = [epoch('a-1'), epoch('b-1', 3)];
  receiver.onLeaderPosition(epochHistory, 1);
  t.strictSame(requested, []);
  receiver.onLeaderPosition(epochHistory, 2);
  t.equal(requested.length, 1);
  respond(2);
  const next = { ...message(3), position: { epoch: 'b-1', offset: 3 } };
  receiver.onLeaderPosition(epochHistory, 2);
  t.strictSame(
    receiver.receive({ ...next, position: { epoch: 'b-1', offset: 4 } }),
    { success: 7, fail: 0 },
    'an early message is buffered',
  );
  t.equal(requested.length, 1);
  t.strictSame(receiver.receive(message(3)), { success: 7, fail: 0 }, 'the offset belongs to another epoch');
  t.strictSame(receiver.receive(next), { success: 1, fail: 0 });
  t.strictSame(offsets(delivered), [1, 2, 3, 4]);
  receiver.receive(message(2));
  t.strictSame(offsets(delivered), [1, 2, 3, 4], 'a message from an ended epoch is dropped');
  t.ok(receiver.continuesFrom({ epoch: 'a-1', offset: 2 }));
  t.notOk(receiver.continuesFrom({ epoch: 'a-1', offset: 3 }), 'the offset belongs to another epoch');
});

t.test('ChannelReceiver: buffers a message with an unknown epoch and queries the leader', async (t) => {
  const { receiver, requested, counted } = setup();
  receiver.onLeaderPosition([epoch('a-1')], 1);
  const unknown = { ...message(2), position: { epoch: 'z-1', offset: 2 } };
  t.strictSame(receiver.receive(unknown), { success: 7, fail: 0 });
  t.strictSame([requested.length, counted], [1, []]);
});

t.test('ChannelReceiver: backfills after a delay if an expected message does not arrive', async (t) => {
  const waiting: (() => void)[] = [];
  const delays: number[] = [];
  const { receiver, requested } = setup((ms, fn) => {
    delays.push(ms);
    waiting.push(fn);
  });
  const epochHistory = [epoch('a-1')];
  receiver.begin(epochHistory, 1);
  t.strictSame(delays, []);
  for (const lastOffset of [2, 3]) receiver.begin(epochHistory, lastOffset);
  t.strictSame(delays, [200, 200]);
  receiver.receive(message(2));
  waiting.shift()!();
  t.equal(requested.length, 0, 'the message arrived in time');
  waiting.shift()!();
  t.equal(requested.length, 1);
  requested.shift()!.done(null);
  receiver.close();
  waiting.at(-1)!();
  receiver.onLeaderPosition(epochHistory, 9);
  receiver.begin(epochHistory, 9);
  t.equal(requested.length, 0, 'a closed receiver does not read');
});

t.test('ChannelReceivers: backfills the channels of one leader in batches of 500', async (t) => {
  const read: string[] = [];
  const later: { ms: number; fn: () => void }[] = [];
  const receivers = new ChannelReceivers(
    testContext({ clock: recordingClock((ms, fn) => later.push({ ms, fn })), tuning: LIMITS }),
    stub({
      ...SIBLINGS,
      reader: { requestFor, read: ({ channel }) => void read.push(channel) },
      groupFor: () => stub({ replicasOf: (channel) => [channel.at(-1)!] }),
    }),
  );
  const names = [...Array.from({ length: 1001 }, (_, i) => `${i} a`), 'one b', presenceLogOf('room a'), 'gone a'];
  for (const name of names) {
    receivers.add(name);
    receivers.find(name)!.begin([epoch('a-1')], 1);
  }
  const gone = receivers.find('gone a')!;
  receivers.remove('gone a');
  t.strictSame([gone.closed, receivers.find('gone a')], [true, undefined]);
  const peer = { nodeId: 'a' } as Peer;
  receivers.check(peer, 'one b');
  t.strictSame(read.splice(0), ['one b']);
  receivers.check(peer, null);
  t.equal(read.length, 500);
  t.strictSame([later.length, later[0].ms, later[499].ms, later[500].ms], [502, 10, 10, 20]);
  for (const { fn } of later.splice(0)) fn();
  t.equal(new Set(read.splice(0)).size, 1002);
  receivers.stop();
  receivers.check(peer, null);
  t.strictSame(read, []);
});

t.test('ChannelReceivers: checks presence logs when the leader changes, even if its node ID is the same', async (t) => {
  const read: string[] = [];
  let boot = 1;
  const receivers = new ChannelReceivers(
    testContext({ tuning: LIMITS }),
    stub({
      ...SIBLINGS,
      reader: {
        requestFor,
        read: ({ channel }, done) => {
          read.push(channel);
          done(null);
        },
      },
      groupFor: () => stub({ replicasOf: () => ['a'] }),
      host: { ...HOST, peers: { find: () => ({ record: { boot } }) as Peer } },
    }),
  );
  for (const name of ['c', presenceLogOf('c')]) {
    receivers.add(name);
    receivers.find(name)!.begin([epoch('a-1')], 1);
  }
  receivers.viewChanged();
  receivers.viewChanged();
  t.strictSame(read.splice(0), [presenceLogOf('c')]);
  boot = 2;
  receivers.viewChanged();
  t.strictSame(read, [presenceLogOf('c')]);
});

t.test(
  'ChannelReceiver: forgets old epochs after a delay, and then recognizes their duplicates by a read',
  async (t) => {
    const timers = [];
    const { receiver, delivered, requested, gaps } = setup((_ms, fn) => timers.push(fn));
    const epochHistory = [1, 2, 3, 4].map((from) => epoch(`a-${from}`, from));
    for (const offset of [2, 3, 4]) {
      receiver.onLeaderPosition(epochHistory.slice(0, offset), offset - 1);
      receiver.receive({ ...message(offset), position: { epoch: `a-${offset}`, offset } });
    }
    t.strictSame(receiver.receive(message(1)), { success: 0, fail: 0 }, 'an earlier duplicate is not counted');
    t.equal(requested.length, 0);
    for (const fire of timers) fire();
    receiver.receive(message(1));
    requested.shift()!.done({ outcome: 'ok', epochHistory, lastOffset: 4, firstOffset: 5, entries: [] });
    t.strictSame([offsets(delivered), gaps, requested], [[1, 2, 3, 4], [], []]);
  },
);

t.test('ChannelReceiver: does not continue an announced history that lacks its own position', async (t) => {
  const { receiver } = setup();
  receiver.onLeaderPosition([epoch('b-1')], 0);
  t.notOk(receiver.continuesFrom({ epoch: 'b-1', offset: 1 }));
});

t.test("ChannelReceiver: does not count a former leader's message that precedes its first live one", async (t) => {
  const { receiver, requested } = setup();
  receiver.begin([epoch('z-1'), epoch('a-1')], 1);
  t.strictSame(receiver.receive({ ...message(1), position: { epoch: 'z-1', offset: 1 } }), { success: 0, fail: 0 });
  t.strictSame(requested, []);
});
