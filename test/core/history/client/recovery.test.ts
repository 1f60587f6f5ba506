
import t from 'tap';
import { StreamReceiver } from '../../../../src/core/history/client/receiver.js';
import { RecoveryCoordinator } from '../../../../src/core/history/client/recovery.js';
import type { ReadReply } from '../../../../src/core/history/replication/read-handler.js';
import type { Message, Position, Since, SubscribeOutcome } from '../../../../src/core/message.js';
import type { Subscriber } from '../../../../src/core/ports.js';
import { testClock } from '../../test-clock.js';
import { entry, epoch, readRequest, stubHistory, testContext } from '../kept.js';

const EPOCH_HISTORY = [epoch('a-1')];
const at = (offset: number): Position => ({ epoch: 'a-1', offset });
const message = (offset: number): Message => ({
  channel: 'c',
  binary: false,
  data: new Uint8Array(10),
  position: at(offset),
});

/**
 * Creates a node that receives channel `c`. `acknowledge` confirms the interest, and `respond` completes the oldest
 * read.
 */
function returning(limits = { historyHeld: 5, historyHeldBytes: 1000 }) {
  const { clock, pass: run } = testClock();
  const seated = new Set<unknown>();
  const attending: ((outcome: SubscribeOutcome) => void)[] = [];
  const questions: { after: Position | null; done: (answer: ReadReply | null) => void }[] = [];
  const holes: ((answer: ReadReply | null) => void)[] = [];
  const counted: string[] = [];
  let left = 0;
  const follower: StreamReceiver = new StreamReceiver(
    'c',
    testContext({ tuning: { historyHeld: 100, historyHeldBytes: 1e6 } }),
    stubHistory({
      readRequest,
      deliverInOrder: () => ({ success: 0, fail: 0 }),
      subscriberCount: () => 0,
      reader: { read: (_request, done) => void holes.push(done) },
      recoveries: { moved: (name) => recoveries.moved(name) },
      node: { mesh: { raiseGap: () => {} } },
    }),
  );
  const recoveries: RecoveryCoordinator = new RecoveryCoordinator(
    testContext({
      clock,
      meter: { count: (_name, _by, outcome) => void counted.push(outcome!), observe: () => {} },
      tuning: { ...limits, subscribeTimeoutMs: 1000 },
    }),
    stubHistory({
      readRequest,
      node: {
        subscribers: {
          subscribe: (subscriber, _name, _degraded, done) => {
            seated.add(subscriber);
            done({ ok: true, degraded: false });
          },
          unsubscribe: (subscriber) => seated.delete(subscriber),
          isSubscribed: (subscriber) => seated.has(subscriber),
          mayHaveMore: () => true,
          holdInterest: (_subscriber, _name, _degraded, done) => {
            attending.push(done);
            return () => void left++;
          },
        },
      },
      receivers: { find: () => follower },
      reader: {
        read: ({ what, epoch, offset }, done) =>
          void questions.push({ after: what === 'head' ? null : { epoch, offset }, done }),
      },
      ruleFor: () => ({ channels: ['c'], size: 100, ttlMs: 1000 }),
    }),
  );
  const outcomes: SubscribeOutcome[] = [];
  const subscriber = { id: '1', onMessage: () => true };
  const come = (since: Since | null, degraded = false): void =>
    recoveries.subscribe(subscriber, 'c', since, degraded, (outcome) => outcomes.push(outcome));
  const know = (outcome: SubscribeOutcome = { ok: true, degraded: false }): void => attending.shift()!(outcome);
  const answer = (first: number, count: number, lastOffset: number, outcome: ReadReply['outcome'] = 'ok'): void =>
    questions.shift()!.done({
      outcome,
      epochHistory: EPOCH_HISTORY,
      lastOffset,
      firstOffset: first,
      entries: Array(count).fill(entry({ data: message(0).data })),
    });
  const live = (...offsets: number[]): void => {
    for (const offset of offsets) follower.take(message(offset));
  };
  const told = (): unknown[] =>
    outcomes.splice(0).map((outcome) => {
      if (!outcome.ok) return outcome.reason;
      const { position, recovered, reason, replay } = outcome.history!;
      return [position?.offset ?? null, recovered, reason, replay.map((one) => one.position!.offset)];
    });
  return {
    recoveries,
    follower,
    seated,
    attending,
    questions,
    holes,
    counted,
    come,
    know,
    answer,
    live,
    told,
    run,
    left: () => left,
  };
}

t.test(
  'RecoveryCoordinator: reads all missed messages in pages after the interest is acknowledged',
  async (t) => {
    const { recoveries, seated, questions, counted, come, know, answer, told, left } = returning();
    come(at(3));
    t.strictSame([questions.length, recoveries.waiting], [0, 1]);
    know();
    t.strictSame(questions[0].after, at(3));
    answer(4, 2, 7);
    t.strictSame(questions[0].after, at(5));
    t.strictSame([told(), seated.size], [[], 0]);
    answer(6, 2, 7);
    t.strictSame(told(), [[7, true, null, [4, 5, 6, 7]]]);
    t.strictSame([seated.size, counted, left(), recoveries.waiting], [1, ['recovered'], 1, 0]);
  },
);

t.test('RecoveryCoordinator: adds messages that arrive during the read to the replay without gaps or duplicates', async (t) => {
  const { follower, come, know, answer, live, told } = returning();
  follower.begin(EPOCH_HISTORY, 5);
  come(at(3));
  know();
  live(6, 7);
  answer(4, 3, 6);
  t.strictSame(told(), [[7, true, null, [4, 5, 6, 7]]]);
  t.equal(follower.recent, null);
});

t.test('RecoveryCoordinator: waits until the receiver has reached the end of the replay', async (t) => {
  const { follower, come, know, answer, live, told } = returning();
  follower.begin(EPOCH_HISTORY, 5);
  come(at(3));
  know();
  answer(4, 4, 7);
  t.strictSame(told(), []);
  live(6);
  t.strictSame(told(), []);
  live(7);
  t.strictSame(told(), [[7, true, null, [4, 5, 6, 7]]]);
});

t.test('RecoveryCoordinator: subscribes from the current position if the replay is too large or too old', async (t) => {
  const missed = (
    count: number,
    outcome: ReadReply['outcome'] = 'ok',
    limits = { historyHeld: 5, historyHeldBytes: 1000 },
  ) => {
    const { counted, seated, come, know, answer, told } = returning(limits);
    come(at(3));
    know();
    answer(4, count, 3 + count, outcome);
    t.equal(seated.size, 1);
    return [...told(), ...counted];
  };
  t.strictSame(missed(5), [[8, true, null, [4, 5, 6, 7, 8]], 'recovered']);
  t.strictSame(missed(6), [[9, false, 'held_too_much', []], 'held_too_much']);
  t.strictSame(missed(5, 'ok', { historyHeld: 9, historyHeldBytes: 49 }), [[8, false, 'held_too_much', []], 'held_too_much']);
  t.strictSame(missed(5, 'ok', { historyHeld: 9, historyHeldBytes: 50 }), [[8, true, null, [4, 5, 6, 7, 8]], 'recovered']);
  t.strictSame(missed(0, 'too_old'), [[3, false, 'too_old', []], 'too_old']);
});

t.test('RecoveryCoordinator: subscribes after a read timeout only if the position is known locally', async (t) => {
  const { seated, come, know, questions, told, run } = returning();
  come(at(3));
  run(1999);
  t.strictSame(told(), []);
  run(1);
  t.strictSame([told(), seated.size], [['timeout'], 0]);
  const other = returning();
  other.follower.begin(EPOCH_HISTORY, 5);
  other.come(at(3));
  other.know();
  other.questions[0].done(null);
  t.strictSame([other.told(), other.seated.size], [[[5, false, 'unavailable', []]], 1]);
  come(at(3));
  know({ ok: false, reason: 'closed' });
  t.strictSame(told(), [], 'the timed-out recovery is not completed again');
  know({ ok: false, reason: 'closed' });
  t.strictSame(told(), ['closed']);
  t.equal(questions.length, 0);
});

t.test('RecoveryCoordinator: rejects a subscriber that is ahead of its node if the leader is unavailable', async (t) => {
  const { follower, come, know, questions, told } = returning();
  follower.begin(EPOCH_HISTORY, 5);
  come(at(9));
  know();
  questions[0].done(null);
  t.strictSame(told(), ['timeout']);
});

t.test('RecoveryCoordinator: fails if the stream is reset during the recovery', async (t) => {
  const { follower, holes, questions, come, know, answer, told } = returning();
  follower.begin(EPOCH_HISTORY, 5);
  come(at(7));
  know();
  answer(8, 0, 7);
  t.strictSame(told(), [], 'the receiver is behind the replay');
  const anew: ReadReply = {
    outcome: 'unknown_epoch',
    epochHistory: [epoch('b-1', 8)],
    lastOffset: 7,
    firstOffset: 8,
    entries: [],
  };
  follower.fill();
  holes[0](anew);
  questions[0].done(anew);
  t.strictSame(told(), [[7, false, 'unknown_epoch', []]]);
});

t.test('RecoveryCoordinator: does not replay messages from before a reset as part of the new stream', async (t) => {
  const { follower, holes, questions, come, know, live, told } = returning();
  follower.begin(EPOCH_HISTORY, 5);
  come({ epoch: '', offset: 0 });
  know();
  live(6, 7);
  const epochHistory = [epoch('b-1')];
  follower.fill();
  holes[0]({ outcome: 'unknown_epoch', epochHistory, lastOffset: 2, firstOffset: 3, entries: [] });
  questions[0].done({
    outcome: 'ok',
    epochHistory,
    lastOffset: 2,
    firstOffset: 1,
    entries: Array(2).fill(entry({ data: message(0).data })),
  });
  t.strictSame(told(), [[2, true, null, [1, 2]]]);
});

t.test('RecoveryCoordinator: reports the current position to a subscriber without one, or times out', async (t) => {
  const { follower, seated, questions, come, answer, told } = returning();
  come(null);
  t.equal(questions[0].after, null);
  questions.shift()!.done(null);
  t.strictSame([told(), seated.size], [['timeout'], 0]);
  come(null, true);
  questions.shift()!.done(null);
  t.strictSame([told(), seated.size], [[[null, null, null, []]], 1], 'a degraded subscription is allowed');
  seated.clear();
  come(null);
  answer(8, 0, 7);
  t.strictSame([told(), follower.position], [[[7, null, null, []]], at(7)]);
  come(null);
  t.strictSame([told(), questions.length], [[[7, null, null, []]], 0], 'the position is known without a read');
  come(null);
  seated.clear();
  t.equal(told().length, 1);
});

t.test('RecoveryCoordinator: closes recoveries when the node stops or the subscriber subscribes again', async (t) => {
  const { recoveries, come, know, answer, questions, told } = returning();
  come(at(3));
  know();
  t.notOk(recoveries.cancel({ id: '2', onMessage: () => true }, 'c'));
  recoveries.stop();
  t.strictSame(told(), ['closed']);
  answer(4, 1, 4);
  t.strictSame(told(), []);
  come(at(3));
  come(at(4));
  t.strictSame([told(), recoveries.waiting], [['closed'], 1], 'the later subscribe replaces the earlier one');
  t.equal(questions.length, 0);
});

t.test('RecoveryCoordinator: accepts another epoch of the same history if anyEpoch is set', async (t) => {
  const { questions, come, know, answer, told } = returning();
  come({ ...at(3), anyEpoch: true });
  know();
  answer(8, 0, 7, 'unknown_epoch');
  t.strictSame(questions[0].after, at(3), 'the read is retried with the correct epoch');
  answer(4, 4, 7);
  t.strictSame(told(), [[7, true, null, [4, 5, 6, 7]]]);
  for (const since of [at(3), { ...at(9), anyEpoch: true }]) {
    const other = returning();
    other.come(since);
    other.know();
    other.answer(8, 0, 7, 'unknown_epoch');
    t.strictSame(other.told(), [[7, false, 'unknown_epoch', []]]);
  }
});

t.test('RecoveryCoordinator: starts no recovery for a subscriber whose send buffer is full', async (t) => {
  const begun = (more: Partial<Subscriber>): number => {
    const { recoveries, attending } = returning();
    const subscriber = { id: '1', onMessage: () => true, ...more };
    for (const name of ['c', 'd', 'e']) recoveries.subscribe(subscriber, name, at(3), false, () => {});
    return attending.length;
  };
  t.strictSame([begun({}), begun({ hasRoom: () => true }), begun({ hasRoom: () => false })], [3, 3, 0]);
});
