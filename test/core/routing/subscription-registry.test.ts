import t from 'tap';
import { isPatternName, patternName } from '../../../src/core/channels/pattern.js';
import { encodeMetadata } from '../../../src/core/message/codec.js';
import type { Message, SubscribeOutcome } from '../../../src/core/message/message.js';
import type { ChannelSubscribers, Log, Subscriber } from '../../../src/core/ports.js';
import type { ChannelState } from '../../../src/core/routing/channel-state.js';
import { ChannelTable } from '../../../src/core/routing/channel-table.js';
import { SubscriptionRegistry } from '../../../src/core/routing/subscription-registry.js';
import { SmallSet } from '../../../src/core/util/small-set.js';
import fc from '../../support/property.js';
import { testClock } from '../test-clock.js';

const one = (maxSubscriptions?: number): Subscriber => ({ id: '1', maxSubscriptions, onMessage: () => true });

const limits = { subscribeTimeoutMs: 5000, subscriptionBytes: 9700, maxPatterns: 2 };

/** Creates a registry whose subscribes are confirmed while `known.is` is true. */
function subscribers() {
  const { clock, pass: run } = testClock();
  const known = { is: true, reserved: 0 };
  const counted: string[] = [];
  const named: unknown[] = [];
  const nothing = () => {};
  const log: Log = { debug: nothing, info: nothing, warn: (_, fields) => named.push(fields?.client), error: nothing };
  const events: string[] = [];
  const registrar = {
    want: ({ name }: ChannelState) => void events.push(`${name} wanted`),
    unwant: ({ name }: ChannelState) => void events.push(`${name} unwanted`),
    acknowledged: () => known.is,
    isListed: () => true,
    reserved: () => known.reserved,
    joined: ({ name }: ChannelState, { id }: Subscriber) => void events.push(`${name} has ${id}`),
    left: ({ name }: ChannelState, { id }: Subscriber) => void events.push(`${name} lost ${id}`),
  };
  const sockets = {
    deliver: ({ subscribers }: ChannelSubscribers) => ({ success: subscribers.size, fail: 1 }),
    joined: ({ channel }: ChannelSubscribers, { id }: Subscriber) => void events.push(`socket ${id} on ${channel}`),
    left: ({ channel }: ChannelSubscribers, { id }: Subscriber) => void events.push(`socket ${id} off ${channel}`),
  };
  const channels = new ChannelTable();
  const all = new SubscriptionRegistry(
    channels,
    registrar,
    sockets,
    clock,
    { log, meter: { count: (name, _by, label) => void counted.push(`${name}/${label}`) } },
    limits,
  );
  const subscribe = (subscriber: Subscriber, channel = 'c', allowDegraded = false) => {
    const outcomes: SubscribeOutcome[] = [];
    all.subscribe(subscriber, channel, { allowDegraded }, (outcome) => outcomes.push(outcome));
    return outcomes;
  };
  const takeEvents = (): string[] => events.splice(0);
  return { all, channels, run, known, counted, named, subscribe, takeEvents };
}

/** Adds a paused subscriber, and returns a function that removes it. */
function joinPaused(
  all: SubscriptionRegistry,
  name: string,
  options: object,
  done: (outcome: SubscribeOutcome) => void,
) {
  const subscriber = one();
  all.joinPaused(subscriber, name, options, done);
  return () => all.unsubscribe(subscriber, name);
}

t.test('SubscriptionRegistry: a subscribe that times out leaves no subscription', (t) => {
  const { all, run, known, subscribe } = subscribers();
  known.is = false;
  const outcomes = subscribe(one());
  run(5000);
  t.strictSame(outcomes, [{ ok: false, reason: 'timeout' }]);
  t.equal(all.subscriptionCount, 0);
  t.end();
});

t.test('SubscriptionRegistry: a repeated subscribe that times out keeps the confirmed subscription', (t) => {
  const { all, run, known, subscribe } = subscribers();
  const subscriber = one();
  t.strictSame(subscribe(subscriber), [{ ok: true, degraded: false }]);
  known.is = false;
  const again = subscribe(subscriber);
  run(5000);
  t.strictSame(again, [{ ok: false, reason: 'timeout' }]);
  t.strictSame(all.channelsOf(subscriber), ['c']);
  t.end();
});

t.test('SubscriptionRegistry: enforces maxSubscriptions and counts a repeated subscription once', (t) => {
  const { all, counted, named, subscribe } = subscribers();
  const subscriber = one(2);
  for (const channel of ['a', patternName('a.*'), 'a']) {
    t.strictSame(subscribe(subscriber, channel), [{ ok: true, degraded: false }]);
  }
  t.strictSame(subscribe(subscriber, 'b'), [{ ok: false, reason: 'limit' }]);
  t.strictSame(counted, ['drops_total/too_many_subscriptions']);
  t.strictSame(named, ['1'], 'the log identifies the client');
  t.strictSame(all.channelsOf(subscriber), ['a', patternName('a.*')]);
  all.unsubscribe(subscriber, 'a');
  t.strictSame(subscribe(subscriber, 'b'), [{ ok: true, degraded: false }]);
  t.end();
});

t.test(
  "SubscriptionRegistry: reserved channels count toward the subscriber's limit and paused subscribers toward the node's",
  (t) => {
    const { all, known, counted, subscribe } = subscribers();
    const outcomes: SubscribeOutcome[] = [];
    const join = (channel: string) => joinPaused(all, channel, {}, (outcome) => outcomes.push(outcome));
    const subscriber = one(2);
    subscribe(subscriber, 'a');
    known.reserved = 1;
    t.strictSame(subscribe(subscriber, 'b'), [{ ok: false, reason: 'limit' }]);
    t.strictSame(subscribe(subscriber, 'a'), [{ ok: true, degraded: false }], 'an existing subscription is accepted');
    const leave = join('b');
    for (let i = 0; i < 8; i++) subscribe(one(), `more-${i}`);
    join('one too many');
    leave();
    join('one too many');
    t.strictSame(outcomes, [
      { ok: true, degraded: false },
      { ok: false, reason: 'node_limit' },
      { ok: true, degraded: false },
    ]);
    t.strictSame(counted, ['drops_total/too_many_subscriptions', 'drops_total/too_many_channels']);
    t.end();
  },
);

t.test(
  "SubscriptionRegistry: enforces the subscriber's pattern limit and the node's pattern and memory limits",
  (t) => {
    const { all, counted, subscribe } = subscribers();
    const refusals = (subscriber: Subscriber, ...names: string[]) =>
      names.map((name) => {
        const [outcome] = subscribe(subscriber, name);
        return outcome.ok || outcome.reason;
      });
    const [a, b, c] = ['a*', 'b*', 'c*'].map(patternName);
    t.strictSame(refusals({ ...one(), maxPatterns: 1 }, a, 'x', b, a), [true, true, 'pattern_limit', true]);
    t.strictSame(refusals(one(), b, c, a), [true, 'node_limit', true]);
    t.strictSame([all.channelCount, all.patternCount, all.subscriptionCount], [1, 2, 4]);
    const many = one();
    t.strictSame(refusals(many, ...Array.from({ length: 9 }, (_, i) => `c${i}`)), [
      ...Array(8).fill(true),
      'node_limit',
    ]);
    t.strictSame(refusals(many, 'c0'), [true], 'an existing subscription is accepted');
    t.strictSame(refusals(one(), 'x'), ['node_limit'], 'a subscription to an existing channel also needs memory');
    all.unsubscribe(many, 'c7');
    t.strictSame(
      refusals({ ...one(), maxPatterns: 1 }, 'x', 'c0', a),
      [true, true, true],
      'channels do not count toward maxPatterns',
    );
    t.strictSame(counted, [
      ...Array(2).fill('drops_total/too_many_patterns'),
      ...Array(2).fill('drops_total/too_many_channels'),
    ]);
    t.end();
  },
);

t.test('SubscriptionRegistry: a pending subscribe fails with closed on unsubscribe or stop', (t) => {
  const { all, run, known, subscribe } = subscribers();
  known.is = false;
  const [a, b, c] = [one(), one(), one()];
  const outcomes = [a, b, c].map((subscriber) => subscribe(subscriber));
  t.equal(all.waiting, 3);
  t.ok(all.unsubscribe(a, 'c'));
  t.notOk(all.unsubscribe(a, 'c'));
  t.strictSame(outcomes, [[{ ok: false, reason: 'closed' }], [], []]);
  const paused: SubscribeOutcome[] = [];
  const leave = joinPaused(all, 'c', {}, (outcome) => paused.push(outcome));
  t.equal(all.waiting, 3);
  leave();
  t.strictSame([paused, all.waiting], [[{ ok: false, reason: 'closed' }], 2]);
  run(1000);
  all.stop();
  t.strictSame(outcomes.slice(1), [[{ ok: false, reason: 'closed' }], [{ ok: false, reason: 'closed' }]]);
  t.equal(all.waiting, 0);
  t.end();
});

t.test('SubscriptionRegistry: a pending subscribe is confirmed, times out, or is degraded if allowed', (t) => {
  const { all, run, known, subscribe } = subscribers();
  const [a, b, c, d] = [one(), one(), one(), one()];
  known.is = false;
  const outcomes = [subscribe(a, 'a')];
  run(1000);
  outcomes.push(subscribe(b, 'b', true), subscribe(c, 'c'));
  all.reevaluateAll();
  t.strictSame(outcomes, [[], [], []]);
  known.is = true;
  all.reevaluateAll();
  t.strictSame(outcomes, Array(3).fill([{ ok: true, degraded: false }]));
  known.is = false;
  outcomes.splice(0, 3, subscribe(d, 'd', true));
  run(1000);
  outcomes.push(subscribe(d, 'e'));
  run(4000);
  t.strictSame(outcomes, [[{ ok: true, degraded: true }], []]);
  run(1000);
  t.strictSame(outcomes[1], [{ ok: false, reason: 'timeout' }]);
  t.strictSame([all.channelsOf(d), all.waiting], [['d'], 0]);
  outcomes.push(subscribe(d, 'f'));
  run(5000);
  t.strictSame(outcomes[2], [{ ok: false, reason: 'timeout' }], 'a later subscribe also times out');
  t.end();
});

t.test(
  'SubscriptionRegistry: a subscribe made from a timeout callback does not time out with the earlier ones',
  (t) => {
    const { all, run, known } = subscribers();
    const [subscriber, outcomes] = [one(), [] as string[]];
    const subscribe = (name: string, then = () => {}): void =>
      all.subscribe(subscriber, 'c', {}, (outcome) => {
        outcomes.push(`${name}: ${outcome.ok || outcome.reason}`);
        then();
      });
    known.is = false;
    subscribe('first', () => subscribe('third'));
    subscribe('second');
    run(5000);
    t.strictSame(outcomes.splice(0), ['first: timeout', 'second: timeout']);
    t.equal(all.waiting, 1);
    known.is = true;
    all.reevaluateAll();
    t.strictSame(outcomes, ['third: true']);
    t.end();
  },
);

t.test('SubscriptionRegistry: a subscriber can retry from its timeout callback', (t) => {
  const { all, run, known } = subscribers();
  const [subscriber, outcomes] = [one(), [] as SubscribeOutcome[]];
  known.is = false;
  all.subscribe(subscriber, 'c', {}, (outcome) => {
    outcomes.push(outcome);
    all.subscribe(subscriber, 'c', {}, (next) => outcomes.push(next));
  });
  run(5000);
  t.strictSame(outcomes, [{ ok: false, reason: 'timeout' }]);
  known.is = true;
  all.reevaluateAll();
  t.strictSame(outcomes[1], { ok: true, degraded: false });
  t.ok(all.isSubscribed(subscriber, 'c'));
  t.end();
});

t.test("SubscriptionRegistry: reports each join and leave, and each channel's first and last subscriber", (t) => {
  const { all, subscribe, takeEvents } = subscribers();
  const [a, b] = ['a', 'b'].map((id) => ({ ...one(), id }));
  subscribe(a);
  subscribe(a);
  subscribe(b);
  t.strictSame(takeEvents(), ['c wanted', 'socket a on c', 'c has a', 'socket b on c', 'c has b']);
  const first = joinPaused(all, 'c', {}, () => {});
  for (let i = 0; i < 2; i++) first();
  const leave = joinPaused(all, 'c', {}, () => {});
  all.unsubscribe(a, 'c');
  all.unsubscribe(b, 'c');
  t.strictSame(takeEvents(), [
    'c has 1',
    'c lost 1',
    'c has 1',
    'socket a off c',
    'c lost a',
    'socket b off c',
    'c lost b',
  ]);
  leave();
  leave();
  t.strictSame([takeEvents(), all.channelCount, all.subscriptionCount], [['c lost 1', 'c unwanted'], 0, 0]);
  t.end();
});

t.test('SubscriptionRegistry: delivers to a channel and all matching patterns, and lists the recipients', (t) => {
  const { all, channels, subscribe } = subscribers();
  const [a, b, c] = ['a', 'b', 'c'].map((id) => ({ ...one(), id, gap: id === 'a' ? undefined : () => {} }));
  const [news, all1] = ['news.*', '*.1'].map(patternName);
  const deliver = (channel: string) =>
    all.deliver(channels.find(channel), { channel, binary: false, data: new Uint8Array() });
  const matchingIds = (channel: string): string => [...all.matching(channel)].map(({ id }) => id).join('');
  subscribe(a, 'news.1');
  t.strictSame(
    [deliver('news.1'), deliver('news.2')],
    [
      { success: 1, fail: 1 },
      { success: 0, fail: 0 },
    ],
  );
  for (const name of ['news.1', news, 'other']) subscribe(b, name);
  for (const name of [news, all1]) subscribe(c, name);
  t.strictSame(
    [deliver('news.1'), deliver('news.2')],
    [
      { success: 5, fail: 3 },
      { success: 2, fail: 1 },
    ],
  );
  t.strictSame(['news.1', 'news.2', 'other', 'none'].map(matchingIds), ['abc', 'bc', 'b', '']);
  const gapListenerIds = (name: string): string[] => all.gapListenersFor((one) => one === name).map(({ id }) => id);
  t.strictSame([gapListenerIds('news.1'), gapListenerIds(news)], [['b'], ['b', 'c']], 'a has no gap callback');
  t.ok(all.isSubscribed(a, 'news.1'));
  t.notOk(all.isSubscribed(c, 'news.1'));
  for (const name of all.channelsOf(b).filter(isPatternName)) all.unsubscribe(b, name);
  t.strictSame(all.channelsOf(b), ['news.1', 'other']);
  subscribe(b, news);
  for (const name of all.channelsOf(b)) if (!isPatternName(name)) all.unsubscribe(b, name);
  t.strictSame(all.channelsOf(b), [news]);
  for (const name of all.channelsOf(b)) all.unsubscribe(b, name);
  t.strictSame([all.channelsOf(b), gapListenerIds(news)], [[], ['c']]);
  t.end();
});

t.test('SmallSet: behaves like a Set, including iteration order', async () => {
  const ones = Array.from({ length: 4 }, (_, id) => ({ id }));
  const step = fc.tuple(fc.constantFrom('add' as const, 'delete' as const), fc.constantFrom(...ones));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const few = new SmallSet<object>();
      const set = new Set<object>();
      return steps.every(([what, one]) => {
        if (what === 'add') {
          few.add(one);
          set.add(one);
        } else if (few.delete(one) !== set.delete(one)) return false;
        const same = [...few].every((each, at) => each === [...set][at]);
        return same && few.size === set.size && ones.every((each) => few.has(each) === set.has(each));
      });
    }),
  );
});

const text = (data: string, channel = 'c', headers?: string) => ({
  channel,
  data: Buffer.from(data),
  binary: false,
  headers,
});
const texts = (messages: readonly Message[] | null) => messages?.map(({ data }) => String(data)) ?? null;

t.test(
  'SubscriptionRegistry: a held subscription collects its messages and joins the fan-out when released',
  async (t) => {
    const { all, channels, takeEvents } = subscribers();
    const subscriber = { ...one(), wants: ({ data }: Message) => String(data) !== 'unwanted' };
    all.subscribe(subscriber, 'c', { hold: { maxMessages: 9, dropped: () => t.fail('nothing is dropped') } }, () => {});
    t.strictSame(takeEvents(), ['c wanted', 'c has 1']);
    t.strictSame(
      [all.isSubscribed(subscriber, 'c'), [...all.matching('c')], channels.subscriberCount('c')],
      [true, [subscriber], 1],
    );
    const messages = [text('one'), text('unwanted'), text('own', 'c', encodeMetadata({ exclude: '1' })), text('two')];
    t.strictSame(
      messages.map((message) => all.deliver(channels.find('c'), message).success),
      [1, 0, 0, 1],
    );
    t.strictSame([texts(all.release(subscriber, 'c')), takeEvents()], [['one', 'two'], ['socket 1 on c']]);
    t.equal(all.deliver(channels.find('c'), text('live')).success, 1);
    t.strictSame([all.release(subscriber, 'c'), takeEvents()], [[], []], 'a second release changes nothing');
  },
);

t.test(
  'SubscriptionRegistry: the held subscriptions of a subscriber share its limit, and ending one frees its part',
  async (t) => {
    for (const limit of [{ maxMessages: 2 }, { maxBytes: 500 }]) {
      const { all, channels, takeEvents } = subscribers();
      const subscriber = one();
      let drops = 0;
      const hold = { ...limit, dropped: () => void drops++ };
      for (const name of ['c', patternName('d*')]) all.subscribe(subscriber, name, { hold }, () => {});
      const deliver = (data: string, channel: string) =>
        all.deliver(channels.find(channel), text(data, channel)).success;
      t.strictSame([deliver('1', 'c'), deliver('2', 'd'), deliver('3', 'd'), drops], [1, 1, 0, 1]);
      takeEvents();
      all.unsubscribe(subscriber, 'c');
      t.strictSame([takeEvents(), all.release(subscriber, 'c')], [['c lost 1', 'c unwanted'], null]);
      t.equal(deliver('4', 'd'), 1);
      t.strictSame(texts(all.release(subscriber, patternName('d*'))), ['2', '4']);
    }
  },
);
