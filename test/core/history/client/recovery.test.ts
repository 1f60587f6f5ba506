import t from 'tap';
import { BackfillCounts } from '../../../../src/core/history/client/backfill-counts.js';
import { ChannelReceiver } from '../../../../src/core/history/client/receiver.js';
import { RecoveryCoordinator } from '../../../../src/core/history/client/recovery.js';
import type { ReadReply } from '../../../../src/core/history/leader/read-handler.js';
import type { Message, Position, Since, SubscribeOutcome } from '../../../../src/core/message/message.js';
import type { ReplaySubscriber, Subscriber } from '../../../../src/core/ports.js';
import { Subscriptions } from '../../../../src/core/subscriptions/subscriptions.js';
import { testClock } from '../../test-clock.js';
import { entry, epoch, recordingClock, requestFor, stub, testContext } from '../fixtures.js';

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
function setup(limits = { historyHeld: 5, historyHeldBytes: 1000 }) {
  const { clock, pass: run } = testClock();
  const subscribed = new Set<unknown>();
  const pendingAcks: ((outcome: SubscribeOutcome) => void)[] = [];
  const reads: { after: Position | null; done: (respond: ReadReply | null) => void }[] = [];
  const backfills: ((respond: ReadReply | null) => void)[] = [];
  const readLimits: number[] = [];
  const counted: string[] = [];
  let cancelled = 0;
  const receiver: ChannelReceiver = new ChannelReceiver(
    'c',
    testContext({ tuning: { historyHeld: 100, historyHeldBytes: 1e6 } }),
    stub({
      ruleFor: () => null,
      host: {
        logConsumer: { owns: () => false },
        channels: { find: () => undefined, subscriberCount: () => 0 },
        subscribers: { deliverToChannel: () => ({ success: 0, fail: 0 }) },
        raiseGap: () => {},
      },
      reader: { requestFor, read: (_request, done) => void backfills.push(done) },
      recoveries: { positionChanged: (name) => recoveries.positionChanged(name) },
    }),
    new BackfillCounts(testContext({ clock: recordingClock(() => {}) })),
  );
  const recoveries: RecoveryCoordinator = new RecoveryCoordinator(
    testContext({
      clock,
      meter: { count: (_name, _by, outcome) => void counted.push(outcome!), observe: () => {} },
      tuning: { ...limits, subscribeTimeoutMs: 1000 },
    }),
    stub({
      groupFor: () => stub({ isDurable: false, refusal: () => null }),
      host: {
        logConsumer: { owns: () => false },
      },
      receivers: { find: () => receiver },
      reader: {
        requestFor,
        whyWaiting: () => undefined,
        read: ({ what, epoch, offset, limit }, done) => {
          readLimits.push(limit);
          reads.push({ after: what === 'head' ? null : { epoch, offset }, done });
          return () => void cancelled++;
        },
      },
      ruleFor: () => ({ channels: ['c'], size: 100, ttlMs: 1000 }),
    }),
  );
  const subscriptions = new Subscriptions(
    stub({
      context: testContext({ clock, tuning: { subscribeTimeoutMs: 1000 } }),
      logConsumer: { owns: () => false },
      ruleFor: () => ({ channels: ['c'], size: 100, ttlMs: 1000 }),
      hasPresence: () => false,
      needHistory: () => stub({ recoveries, hasReplicas: true }),
    }),
    stub({
      subscribe: (subscriber, _name, _options, done) => {
        subscribed.add(subscriber);
        done({ ok: true, degraded: false });
      },
      joinPaused: (_subscriber, _name, _options, done) => void pendingAcks.push(done),
      resume: (subscriber) => void subscribed.add(subscriber),
      pause: (subscriber) => void subscribed.delete(subscriber),
      unsubscribe: (subscriber) => subscribed.delete(subscriber),
      isSubscribed: (subscriber) => subscribed.has(subscriber),
      deliveryOf: (subscriber) => (subscribed.has(subscriber) ? 'live' : null),
      confirmsNew: () => false,
      mayHaveMore: () => true,
      hasRoom: () => true,
      stop: () => {},
    }),
  );
  const outcomes: SubscribeOutcome[] = [];
  const subscriber: ReplaySubscriber = { id: '1', onMessage: () => true };
  const subscribe = (since: Since | null, degraded = false): void =>
    subscriptions.subscribe(subscriber, 'c', { since: since ?? undefined, allowDegraded: degraded }, (outcome) =>
      outcomes.push(outcome),
    );
  const acknowledge = (outcome: SubscribeOutcome = { ok: true, degraded: false }): void =>
    pendingAcks.shift()!(outcome);
  const respond = (first: number, count: number, lastOffset: number, outcome: ReadReply['outcome'] = 'ok'): void =>
    reads.shift()!.done({
      outcome,
      epochHistory: EPOCH_HISTORY,
      lastOffset,
      firstOffset: first,
      entries: Array(count).fill(entry({ data: message(0).data })),
    });
  const live = (...offsets: number[]): void => {
    for (const offset of offsets) receiver.receive(message(offset));
  };
  const results = (): unknown[] =>
    outcomes.splice(0).map((outcome) => {
      if (!outcome.ok) return outcome.reason;
      const { position, recovered, reason, replay } = outcome.history!;
      return [position?.offset ?? null, recovered, reason, replay.map((one) => one.position!.offset)];
    });
  return {
    recoveries,
    receiver,
    subscriber,
    subscribed,
    pendingAcks,
    reads,
    readLimits,
    backfills,
    counted,
    subscribe,
    acknowledge,
    respond,
    live,
    results,
    run,
    subscriptions,
    cancelled: () => cancelled,
  };
}

t.test('RecoveryCoordinator: reads all missed messages in pages after the interest is acknowledged', async (t) => {
  const { recoveries, subscribed, reads, counted, subscribe, acknowledge, respond, results } = setup();
  subscribe(at(3));
  t.strictSame([reads.length, recoveries.waiting], [0, 1]);
  acknowledge();
  t.strictSame(reads[0].after, at(3));
  respond(4, 2, 7);
  t.strictSame(reads[0].after, at(5));
  t.strictSame([results(), subscribed.size], [[], 0]);
  respond(6, 2, 7);
  t.strictSame(results(), [[7, true, null, [4, 5, 6, 7]]]);
  t.strictSame([subscribed.size, counted, recoveries.waiting], [1, ['recovered'], 0]);
});

t.test(
  'RecoveryCoordinator: adds messages that arrive during the read to the replay without gaps or duplicates',
  async (t) => {
    const { receiver, subscribe, acknowledge, respond, live, results } = setup();
    receiver.begin(EPOCH_HISTORY, 5);
    subscribe(at(3));
    acknowledge();
    live(6, 7);
    respond(4, 3, 6);
    t.strictSame(results(), [[7, true, null, [4, 5, 6, 7]]]);
    t.equal(receiver.recent, null);
  },
);

t.test('RecoveryCoordinator: waits until the receiver has reached the end of the replay', async (t) => {
  const { receiver, subscribe, acknowledge, respond, live, results } = setup();
  receiver.begin(EPOCH_HISTORY, 5);
  subscribe(at(3));
  acknowledge();
  respond(4, 4, 7);
  t.strictSame(results(), []);
  live(6);
  t.strictSame(results(), []);
  live(7);
  t.strictSame(results(), [[7, true, null, [4, 5, 6, 7]]]);
});

t.test('RecoveryCoordinator: subscribes from the current position if the replay is too large or too old', async (t) => {
  const missed = (
    count: number,
    outcome: ReadReply['outcome'] = 'ok',
    limits = { historyHeld: 5, historyHeldBytes: 1000 },
  ) => {
    const { counted, subscribed, subscribe, acknowledge, respond, results } = setup(limits);
    subscribe(at(3));
    acknowledge();
    respond(4, count, 3 + count, outcome);
    t.equal(subscribed.size, 1);
    return [...results(), ...counted];
  };
  t.strictSame(missed(5), [[8, true, null, [4, 5, 6, 7, 8]], 'recovered']);
  t.strictSame(missed(6), [[9, false, 'held_too_much', []], 'held_too_much']);
  t.strictSame(missed(5, 'ok', { historyHeld: 9, historyHeldBytes: 49 }), [
    [8, false, 'held_too_much', []],
    'held_too_much',
  ]);
  t.strictSame(missed(5, 'ok', { historyHeld: 9, historyHeldBytes: 50 }), [
    [8, true, null, [4, 5, 6, 7, 8]],
    'recovered',
  ]);
  t.strictSame(missed(0, 'too_old'), [[3, false, 'too_old', []], 'too_old']);
});

t.test('RecoveryCoordinator: subscribes after a read timeout only if the position is known locally', async (t) => {
  const { subscribed, subscribe, acknowledge, reads, results, run } = setup();
  subscribe(at(3));
  run(1999);
  t.strictSame(results(), []);
  run(1);
  t.strictSame([results(), subscribed.size], [['timeout'], 0]);
  const other = setup();
  other.receiver.begin(EPOCH_HISTORY, 5);
  other.subscribe(at(3));
  other.acknowledge();
  other.reads[0].done(null);
  t.strictSame([other.results(), other.subscribed.size], [[[5, false, 'unavailable', []]], 1]);
  subscribe(at(3));
  acknowledge({ ok: false, reason: 'closed' });
  t.strictSame(results(), [], 'the timed-out recovery is not completed again');
  acknowledge({ ok: false, reason: 'closed' });
  t.strictSame(results(), ['closed']);
  t.equal(reads.length, 0);
});

t.test(
  'RecoveryCoordinator: rejects a subscriber that is ahead of its node if the leader is unavailable',
  async (t) => {
    const { receiver, subscribe, acknowledge, reads, results } = setup();
    receiver.begin(EPOCH_HISTORY, 5);
    subscribe(at(9));
    acknowledge();
    reads[0].done(null);
    t.strictSame(results(), ['timeout']);
  },
);

t.test('RecoveryCoordinator: fails if the stream is reset during the recovery', async (t) => {
  const { receiver, backfills, reads, subscribe, acknowledge, respond, results } = setup();
  receiver.begin(EPOCH_HISTORY, 5);
  subscribe(at(7));
  acknowledge();
  respond(8, 0, 7);
  t.strictSame(results(), [], 'the receiver is behind the replay');
  const resetResponse: ReadReply = {
    outcome: 'unknown_epoch',
    epochHistory: [epoch('b-1', 8)],
    lastOffset: 7,
    firstOffset: 8,
    entries: [],
  };
  receiver.backfill();
  backfills[0](resetResponse);
  reads[0].done(resetResponse);
  t.strictSame(results(), [[7, false, 'unknown_epoch', []]]);
});

t.test('RecoveryCoordinator: delays its reads while the receiver is still on another branch', async (t) => {
  const { receiver, reads, subscribe, acknowledge, respond, run } = setup();
  receiver.begin([epoch('lost-1')], 7);
  subscribe(at(7));
  acknowledge();
  respond(8, 0, 7);
  respond(8, 0, 7);
  t.equal(reads.length, 0);
  run(20);
  t.equal(reads.length, 1);
});

t.test('RecoveryCoordinator: does not replay messages from before a reset as part of the new stream', async (t) => {
  const { receiver, backfills, reads, subscribe, acknowledge, live, results } = setup();
  receiver.begin(EPOCH_HISTORY, 5);
  subscribe({ epoch: '', offset: 0 });
  acknowledge();
  live(6, 7);
  const epochHistory = [epoch('b-1')];
  receiver.backfill();
  backfills[0]({ outcome: 'unknown_epoch', epochHistory, lastOffset: 2, firstOffset: 3, entries: [] });
  reads[0].done({
    outcome: 'ok',
    epochHistory,
    lastOffset: 2,
    firstOffset: 1,
    entries: Array(2).fill(entry({ data: message(0).data })),
  });
  t.strictSame(results(), [[2, true, null, [1, 2]]]);
});

t.test('RecoveryCoordinator: reports the current position to a subscriber without one, or times out', async (t) => {
  const { receiver, subscribed, reads, subscribe, respond, results } = setup();
  subscribe(null);
  t.equal(reads[0].after, null);
  reads.shift()!.done(null);
  t.strictSame([results(), subscribed.size], [['timeout'], 0]);
  subscribe(null, true);
  reads.shift()!.done(null);
  t.strictSame([results(), subscribed.size], [[[null, null, null, []]], 1], 'a degraded subscription is allowed');
  subscribed.clear();
  subscribe(null);
  respond(8, 0, 7);
  t.strictSame([results(), receiver.position], [[[7, null, null, []]], at(7)]);
  subscribe(null);
  t.strictSame([results(), reads.length], [[[7, null, null, []]], 0], 'the position is known without a read');
  subscribe(null);
  subscribed.clear();
  t.equal(results().length, 1);
});

t.test('RecoveryCoordinator: cancels its read when the subscriber leaves or the node stops', async (t) => {
  for (const end of ['unsubscribe', 'stop'] as const) {
    const { recoveries, subscriptions, subscriber, subscribe, acknowledge, cancelled, results } = setup();
    subscribe(at(3));
    subscribe(null);
    acknowledge();
    subscriptions[end](subscriber, 'c');
    t.strictSame([results(), cancelled(), recoveries.waiting], [['closed', 'closed'], 1, 0]);
    t.strictSame([subscriber.records, subscriptions.requestBytes], [undefined, 0]);
  }
});

t.test('RecoveryCoordinator: a later subscribe waits for the replay, but not for two timeouts', async (t) => {
  const { subscribe, acknowledge, respond, results, run } = setup();
  subscribe(at(3));
  subscribe(at(3));
  run(2000);
  t.strictSame(results(), ['timeout', 'timeout']);
  acknowledge();
  subscribe(at(3));
  subscribe(null);
  acknowledge();
  respond(4, 1, 4);
  t.strictSame(results(), [
    [4, true, null, [4]],
    [4, null, null, []],
  ]);
});

t.test('RecoveryCoordinator: accepts another epoch of the same history if anyEpoch is set', async (t) => {
  const { reads, subscribe, acknowledge, respond, results } = setup();
  subscribe({ ...at(3), anyEpoch: true });
  acknowledge();
  respond(8, 0, 7, 'unknown_epoch');
  t.strictSame(reads[0].after, at(3), 'the read is retried with the correct epoch');
  respond(4, 4, 7);
  t.strictSame(results(), [[7, true, null, [4, 5, 6, 7]]]);
  for (const since of [at(3), { ...at(9), anyEpoch: true }]) {
    const other = setup();
    other.subscribe(since);
    other.acknowledge();
    other.respond(8, 0, 7, 'unknown_epoch');
    t.strictSame(other.results(), [[7, false, 'unknown_epoch', []]]);
  }
});

t.test('RecoveryCoordinator: uses a read from the likely epoch only if the own epoch leads to it', async (t) => {
  const recover = (epochHistory) => {
    const { reads, subscribe, acknowledge, results } = setup();
    subscribe({ ...at(3), anyEpoch: true, likelyEpoch: 'a-2' });
    acknowledge();
    t.strictSame(reads[0].after, { epoch: 'a-2', offset: 3 });
    reads.shift()!.done({ outcome: 'ok', epochHistory, lastOffset: 4, firstOffset: 4, entries: [entry()] });
    return { results: results(), reads: reads.map(({ after }) => after) };
  };
  t.strictSame(recover([epoch('a-1'), epoch('a-2', 3)]), { results: [[4, true, null, [4]]], reads: [] });
  for (const first of [epoch('b-1'), { ...epoch('a-1'), unverified: true }])
    t.strictSame(recover([first, epoch('a-2', 3)]), { results: [], reads: [at(3)] });
});

t.test('RecoveryCoordinator: reads messages for eight channels at most, and checks the others at once', async (t) => {
  const countReads = (more: Partial<Subscriber>) => {
    const { subscriptions, acknowledge, reads, readLimits, respond, receiver } = setup();
    const subscriber = { id: '1', onMessage: () => true, ...more };
    let recovered = 0;
    for (let i = 0; i < 200; i++) subscriptions.subscribe(subscriber, `c${i}`, { since: at(3) }, () => recovered++);
    for (let i = 0; i < 200; i++) acknowledge();
    t.equal(reads.length, 200, 'all reads share one round trip');
    for (let i = 0; i < 200; i++) {
      // All channels share the one receiver of this setup.
      receiver.startRecent();
      respond(4, 0, 3);
    }
    t.equal(recovered, 200);
    return readLimits.filter((limit) => limit > 0).length;
  };
  t.equal(countReads({}), 200);
  t.equal(countReads({ hasRoom: () => true }), 8);
  t.equal(countReads({ hasRoom: () => false }), 0, 'no messages are read for a full send buffer');
});

t.test('RecoveryCoordinator: the wait for a slot does not count toward the read timeout', async (t) => {
  const { subscriptions, subscriber, subscribe, results, reads, run } = setup();
  subscriptions.registry.joinPaused = (_subscriber, _name, _options, done) => done({ ok: true, degraded: false });
  subscriber.hasRoom = () => false;
  subscribe({ epoch: '', offset: -5 });
  run(10_000);
  subscriber.hasRoom = () => true;
  run(200);
  t.strictSame([results(), reads.length], [[], 1]);
});

t.test('RecoveryCoordinator: reads and keeps nothing while the subscriber stalls, and misses nothing', async (t) => {
  const { subscriber, receiver, reads, subscribe, acknowledge, respond, live, results, run } = setup();
  const streamed: number[] = [];
  let isDrained = true;
  subscriber.hasRoom = () => isDrained;
  subscriber.replay = (messages) => void streamed.push(...messages.map(({ position }) => position!.offset));
  subscribe(at(0));
  acknowledge();
  isDrained = false;
  respond(1, 2, 3);
  live(4, 5);
  run(5000);
  t.strictSame([streamed, reads.length, receiver.recent], [[1, 2], 0, null]);
  isDrained = true;
  run(200);
  live(6);
  respond(3, 3, 5);
  t.strictSame(results(), [[6, true, null, [3, 4, 5, 6]]]);
});
