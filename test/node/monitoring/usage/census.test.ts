import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { GroupSums, MAX_SUMS, startCensus } from '../../../../src/node/monitoring/usage/census.js';
import { ChannelUsage, PERIOD_MS } from '../../../../src/node/monitoring/usage/channel-usage.js';
import { MAX_GROUPS, NO_GROUP, OTHER_GROUPS } from '../../../../src/node/monitoring/usage/group-table.js';
import { testClock } from '../../../core/test-clock.js';

/** Each page of the store takes `pageMs`. */
function setUp(pageMs = 0) {
  const { clock, pass } = testClock();
  const usage = new ChannelUsage(clock);
  usage.configure(['{group}:*']);
  const [subscribers, stored, pages] = [new Map(), [], []];
  const listChannels = (after, limit, done) => {
    pages.push(after);
    clock.after(pageMs, () => done(stored.filter(({ channel }) => channel > after).slice(0, limit)));
  };
  const mesh = { subscriptions: { subscriberCounts: () => subscribers }, storage: { listChannels } };
  const stops = ['subscriptions', 'storedBytes'].map((level) => startCensus(level, mesh, usage, clock));
  const levels = (level) => Object.fromEntries([...usage.scrapeLevel(level)].filter(([, amount]) => amount > 0));
  return { usage, pass, subscribers, stored, pages, levels, stops };
}

t.test('Census: follows the subscriptions of each group, including those to patterns', async (t) => {
  const { usage, pass, subscribers, levels } = setUp();
  subscribers.set('acme:a', 2).set(patternName('acme:*'), 3).set(patternName('*:a'), 1).set('globex:a', 7);
  t.equal(usage.scrapeLevel('subscriptions').size, 0);
  pass(PERIOD_MS);
  t.strictSame(levels('subscriptions'), { [NO_GROUP]: 1, acme: 5, globex: 7 });
  subscribers.delete('globex:a');
  pass(PERIOD_MS);
  t.strictSame(levels('subscriptions'), { [NO_GROUP]: 1, acme: 5 });
  usage.configure(['{group}/*']);
  t.equal(usage.scrapeLevel('subscriptions').size, 0);
});

t.test('Census: a large group gets a label although it is idle and all labels are in use', async (t) => {
  const { pass, stored, levels } = setUp();
  for (let i = 0; i < MAX_GROUPS + 200; i++) stored.push({ channel: `${1e4 + i}:a`, bytes: 10 });
  stored.push({ channel: 'large:a', bytes: 190e6 });
  pass(4 * PERIOD_MS);
  const { large, [OTHER_GROUPS]: others } = levels('storedBytes');
  t.strictSame([large, others], [190e6, 2010]);
});

t.test('Census: discards a visit that spans a reload, pauses after a slow one, and stops', async (t) => {
  const { usage, pass, stored, pages, levels, stops } = setUp(1000);
  stored.push({ channel: 'stream acme:a/b', bytes: 10 });
  pass(PERIOD_MS + 500);
  usage.configure(['{group}/*']);
  pass(50_000);
  t.strictSame([pages.length, usage.isMeasured('storedBytes')], [1, false]);
  pass(2000);
  t.strictSame(levels('storedBytes'), { 'acme:a': 10 });
  pass(50_000);
  for (const stop of stops) stop();
  pass(200_000);
  t.equal(pages.length, 3);
});

t.test('GroupSums: keeps the large groups and the total of any number of groups', async (t) => {
  const sums = new GroupSums();
  sums.add('large', 5);
  for (let i = 0; i <= MAX_SUMS; i++) sums.add(`${i}`, 1);
  t.ok(sums.byName.size < MAX_SUMS);
  t.strictSame([sums.byName.get('large'), sums.byName.size + sums.others], [5, MAX_SUMS + 2]);
});

t.test('ChannelUsage: the rates are those of the last period', async (t) => {
  const { usage, pass } = setUp();
  for (const reads of [30, 10]) {
    for (let i = 0; i < reads; i++) usage.read('acme:a');
    usage.limited('acme', 20);
    pass(PERIOD_MS);
    t.match(usage.series().at(-1), { label: 'acme', rates: { reads: reads / 10, limited: 2, publishes: 0 } });
  }
});
