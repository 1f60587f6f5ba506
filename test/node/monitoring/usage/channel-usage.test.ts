import t from 'tap';
import { presenceLogOf } from '../../../../src/core/channels/presence-log-name.js';
import { Candidates, MAX_CANDIDATES } from '../../../../src/node/monitoring/usage/candidates.js';
import { ChannelUsage, PERIOD_MS } from '../../../../src/node/monitoring/usage/channel-usage.js';
import { GroupPatterns } from '../../../../src/node/monitoring/usage/group-patterns.js';
import { ZERO_MS } from '../../../../src/node/monitoring/usage/group-series.js';
import { MAX_GROUPS, MAX_REPLACED, NO_GROUP, OTHER_GROUPS } from '../../../../src/node/monitoring/usage/group-table.js';
import { TestClock } from '../../../listeners/harness.js';
import { loadSettings } from '../../cluster.js';

function setUp() {
  const clock = new TestClock();
  const usage = new ChannelUsage(clock);
  usage.configure(['{group}:*']);
  let sent = 0;
  const publish = (group: string, count = 1): void => {
    for (let i = 0; i < count; i++) usage.published(`${group}:chat`, 0);
    sent += count;
  };
  const fill = (prefix: string, groups: number, count = 1): void => {
    for (let i = 0; i < groups; i++) publish(`${prefix}${i}`, count);
  };
  const scrape = () => usage.scrape('publishes');
  const settled = async () => {
    scrape();
    await clock.advance(ZERO_MS);
    return scrape();
  };
  return { clock, usage, publish, fill, scrape, settled, sent: () => sent };
}

t.test('GroupPatterns: the longest prefix wins, and then the shortest group', async (t) => {
  const patterns = ['{group}:*', '{group}/*', 'org:{group}::*', 'room.{group}'];
  const expected = {
    'acme:a/b': 'acme',
    'acme/a:b': 'acme',
    'org:4:2::x': '4:2',
    'org:42': 'org',
    'room.a:b': 'a:b',
    'room.': null,
    ':x': null,
    lobby: null,
  };
  for (const groups of [new GroupPatterns(patterns), new GroupPatterns(patterns.toReversed())])
    t.strictSame(Object.fromEntries(Object.keys(expected).map((name) => [name, groups.groupOf(name)])), expected);
});

t.test('channelGroups: refuses a pattern that it cannot apply', async (t) => {
  for (const pattern of ['', ':', '{group}*', '{group}:', '*:{group}:*', '{group}:{group}', '{user}:*', '{group} *'])
    t.throws(() => loadSettings('node-1', { channelGroups: [pattern] }), /channelGroups.*\{group\}:\*/s, pattern);
});

t.test('ChannelUsage: exports a new series as 0 until every scraper has seen it', async (t) => {
  const { clock, publish, scrape } = setUp();
  publish('acme', 7);
  await clock.advance(10 * ZERO_MS);
  t.equal(scrape().get('acme'), 0);
  await clock.advance(ZERO_MS - 1);
  t.equal(scrape().get('acme'), 0);
  await clock.advance(1);
  t.equal(scrape().get('acme'), 7);
});

t.test('ChannelUsage: ignores presence logs and messages without recipients', async (t) => {
  const { usage, scrape } = setUp();
  usage.delivered(presenceLogOf('acme:chat'), 1);
  usage.delivered('globex:chat', 0);
  t.strictSame([...scrape().keys()], [NO_GROUP, OTHER_GROUPS]);
});

t.test('ChannelUsage: long names get short labels that differ', async (t) => {
  const { publish, scrape } = setUp();
  for (const end of ['a', 'b']) publish('😀'.repeat(200) + end);
  const labels = [...scrape().keys()].slice(2);
  t.equal(labels.length, 2);
  for (const label of labels) t.match(label, /^😀{48} [0-9a-f]{15}$/u);
});

t.test('ChannelUsage: a busy tenant gets and keeps a label during a flood of invented names', async (t) => {
  const { clock, publish, fill, scrape } = setUp();
  fill('first', MAX_GROUPS);
  for (let period = 0; period < 4; period++) {
    const before = scrape();
    for (let i = 0; i < 50; i++) {
      fill(`invented${period}-${i}-`, 100);
      publish('acme');
    }
    await clock.advance(PERIOD_MS);
    const after = scrape();
    t.ok(after.has('acme'));
    t.equal(after.size, MAX_GROUPS + 2);
    t.ok([...after.keys()].filter((label) => !before.has(label)).length <= MAX_REPLACED);
  }
});

t.test('ChannelUsage: groups that were busy lose their labels soon after they stop', async (t) => {
  const { clock, publish, fill, scrape } = setUp();
  fill('first', MAX_GROUPS, 16);
  const hasLabel: boolean[] = [];
  for (let period = 0; period < 4; period++) {
    publish('acme', 5);
    await clock.advance(PERIOD_MS);
    hasLabel.push(scrape().has('acme'));
  }
  t.strictSame(hasLabel, [false, false, false, true]);
});

t.test('ChannelUsage: the increases add up to the total while a group is replaced and returns', async (t) => {
  const { clock, publish, fill, scrape, sent } = setUp();
  let previous = new Map<string, number>();
  let increase = 0;
  const pass = async (periods: number) => {
    for (let i = 0; i < periods; i++) {
      await clock.advance(PERIOD_MS);
      const values = scrape();
      for (const [label, value] of values) increase += value - (previous.get(label) ?? value);
      previous = values;
    }
  };
  publish('acme', 2);
  await pass(3);
  t.equal(previous.get('acme'), 2);
  publish('acme');
  fill('busy', MAX_GROUPS, 3);
  await pass(1);
  t.notOk(previous.has('acme'));
  publish('acme', 100);
  await pass(1);
  t.equal(previous.get('acme'), 0);
  publish('acme', 9);
  await pass(2);
  t.equal(previous.get('acme'), 9);
  t.equal(increase, sent());
});

t.test('ChannelUsage: new patterns free all labels, and no patterns stop counting', async (t) => {
  const { clock, usage, publish, fill, scrape, settled } = setUp();
  fill('old', MAX_GROUPS);
  publish('candidate', 10);
  await clock.advance(PERIOD_MS / 2);
  usage.configure(['{group}t*']);
  publish('a');
  t.strictSame(Object.fromEntries(await settled()), { [NO_GROUP]: 0, [OTHER_GROUPS]: MAX_GROUPS + 10, 'a:cha': 1 });
  usage.configure([]);
  publish('a');
  t.equal(scrape().size, 0);
});

t.test('ChannelUsage: leaves no timer after it is switched off', async (t) => {
  const timers = new Set<object>();
  const clock = new TestClock();
  clock.after = (_, fn) => {
    timers.add(fn);
    return () => void timers.delete(fn);
  };
  const usage = new ChannelUsage(clock);
  usage.configure(['{group}:*']);
  t.equal(timers.size, 1);
  usage.configure([]);
  t.equal(timers.size, 0);
});

t.test('Candidates: keeps a limited number of names', async (t) => {
  const candidates = new Candidates();
  for (let i = 0; i < 3 * MAX_CANDIDATES; i++) candidates.add(`name${i}`, i);
  t.ok(candidates.take().length <= MAX_CANDIDATES);
  t.strictSame(candidates.take(), []);
});
