import t from 'tap';
import { LeaderState } from '../../../../src/core/history/log/leader-state.js';
import { UNLIMITED_RULE } from '../../../../src/core/history/log/policy.js';
import { FOREVER, LogStore, type StreamLimits } from '../../../../src/core/history/memory/log-store.js';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { override } from '../../../../src/sim/world/override.js';
import { testClock } from '../../test-clock.js';
import { epoch } from '../fixtures.js';

const RULE = { size: 10, ttlMs: 60_000 };
const DEPS = {
  selfId: 'a',
  digest: () => '',
  replicas: () => ['b', 'a'],
  hasSubscribers: (name: string) => name === 'heard',
  isInternal: (name: string) => name.startsWith('presence '),
};

function setup(some: Partial<StreamLimits> = {}, deps = DEPS) {
  const { clock, pass: run } = testClock();
  const counted: string[] = [];
  const meter = { count: (name: string) => void counted.push(name), observe: () => {} };
  const limits = { ...DEFAULTS, historyBytes: 1e9, historyMetaTtlMs: 1e9, historyCompressMs: 1e9, historyRecent: 0 };
  const dropped: string[] = [];
  const logs = new LogStore(clock, meter, { ...limits, ...some }, () => RULE, {
    ...deps,
    dropped: ({ name }) => void dropped.push(name),
  });
  const add = (name: string, count: number, bytes = 1, ageMs = 0): void => {
    const channelLog = logs.get(name);
    if (channelLog.epochHistory.length === 0) logs.resetLog(channelLog, [epoch('a-1')], 0, 1);
    for (let i = 0; i < count; i++)
      logs.append(channelLog, {
        key: '',
        by: 1,
        seq: channelLog.lastOffset + 1,
        binary: false,
        data: new Uint8Array(bytes),
        ageMs,
        headers: '',
      });
    clock.endTurn();
  };
  const stored = (name: string): string => {
    const channelLog = logs.find(name);
    return channelLog === undefined ? 'nothing' : `${channelLog.firstOffset} to ${channelLog.lastOffset}`;
  };
  return { dropped, logs, add, run, stored, counted };
}

t.test('LogStore: keeps up to 100 recent entries beyond the size while memory allows', async (t) => {
  const { add, run, stored } = setup({ historyRecent: 100 });
  add('c', 90);
  t.equal(stored('c'), '1 to 90');
  add('c', 20);
  t.equal(stored('c'), '11 to 110');
  run(4100);
  add('c', 1);
  t.equal(stored('c'), '102 to 111', 'the policy applies once the entries are no longer recent');
  const full = setup({ historyRecent: 100, historyBytes: 10_000 });
  full.add('c', 90, 100);
  t.ok(full.logs.bytes < 5500, 'recent entries use at most half of the memory limit');
});

t.test('LogStore: applies the size and TTL of the policy', async (t) => {
  const { logs, add, run, stored } = setup();
  add('c', 10);
  t.equal(stored('c'), '1 to 10');
  run(30_000);
  add('c', 2);
  t.equal(stored('c'), '3 to 12');
  t.equal(logs.entries, 10);
  run(29_000);
  t.equal(stored('c'), '3 to 12');
  run(2100);
  t.equal(stored('c'), '11 to 12');
  run(30_000);
  t.equal(stored('c'), '13 to 12', 'the position outlives the entries');
  t.equal(logs.entries, 0);
  add('old', 1, 1, 59_500);
  run(2000);
  t.equal(stored('old'), '2 to 1', 'the age of a replicated entry counts toward the TTL');
});

t.test('LogStore: evicts the least recently written channels first at the memory limit', async (t) => {
  const { logs, add, run, stored, counted } = setup({ historyBytes: 600_000 });
  for (const name of ['a', 'b', 'c', 'd']) {
    add(name, 1, 150_000);
    run(1500);
  }
  t.strictSame(['a', 'b', 'c', 'd'].map(stored), ['2 to 1', '1 to 1', '1 to 1', '1 to 1']);
  add('b', 1);
  add('e', 1, 150_000);
  t.strictSame(['b', 'c', 'd', 'e'].map(stored), ['1 to 2', '2 to 1', '1 to 1', '1 to 1']);
  t.strictSame(counted, ['history_evictions_total', 'drops_total', 'history_evictions_total', 'drops_total']);
  t.ok(logs.bytes <= 600_000);
});

t.test('LogStore: drops an empty, unused log after the metadata TTL', async (t) => {
  const { logs, add, run, stored } = setup({ historyMetaTtlMs: 5000 });
  add('c', 3, 1, RULE.ttlMs - 1000);
  run(4000);
  add('d', 1, 1, RULE.ttlMs - 4000);
  t.equal(logs.size, 2);
  run(2100);
  t.strictSame(['c', 'd'].map(stored), ['nothing', '1 to 1']);
  t.equal(logs.entries, 1);
  run(5000);
  t.equal(logs.size, 0);
  add('heard', 1);
  run(100_000);
  t.equal(stored('heard'), '2 to 1', 'a log with subscribers is kept');
});

t.test('LogStore: drops an unused log even if more logs are written than one sweep step visits', async (t) => {
  const { logs, add, run, stored } = setup({ historyMetaTtlMs: 3000 });
  add('silent', 3, 1, RULE.ttlMs - 1000);
  const busy = Array.from({ length: 12_000 }, (_, i) => `c${i}`);
  for (let seconds = 0; seconds < 7; seconds++) {
    for (const name of busy) add(name, 1);
    run(1000);
  }
  t.strictSame(['silent', 'c0'].map(stored), ['nothing', '1 to 7']);
  t.equal(logs.size, busy.length);
});

t.test('LogStore: resetLog keeps the common prefix except for entries before the oldest epoch', async (t) => {
  const { logs, add, stored } = setup();
  add('c', 8);
  const channelLog = logs.get('c');
  const from = (first: number) => [epoch('b-1', first)];
  logs.resetLog(channelLog, from(1), 6, 7);
  t.equal(stored('c'), '1 to 6');
  t.equal(logs.entries, 6);
  logs.resetLog(channelLog, from(3), 6, 7);
  t.equal(stored('c'), '3 to 6');
  logs.resetLog(channelLog, from(1), 0, 20);
  t.equal(stored('c'), '20 to 19');
  t.equal(logs.entries, 0);
  logs.release(channelLog);
  t.equal(logs.size, 1, 'a log with an epoch history is not released');
  logs.drop(channelLog);
  t.equal(logs.size, 0);
  logs.release(logs.get('x'));
  t.equal(logs.size, 0);
});

t.test('LogStore: keeps uncommitted entries and does not count them toward the size', async (t) => {
  const { logs, add, stored } = setup();
  const channelLog = logs.get('c');
  channelLog.leaderState = new LeaderState('a-1', 0);
  add('c', 12);
  t.equal(stored('c'), '1 to 12');
  for (const [committed, first] of [
    [10, 1],
    [11, 2],
    [12, 3],
  ]) {
    channelLog.leaderState.committed = committed;
    logs.trim(channelLog);
    t.equal(channelLog.firstOffset, first);
  }
});

t.test('LogStore: keeps the object of a dropped log that is still in use, without its log', async (t) => {
  const { logs, add, dropped } = setup();
  const reasons = { leaderState: new LeaderState('a-1', 0), replicaReports: new Map(), waitingForLeader: [] };
  for (const [name, reason] of Object.entries(reasons)) {
    t.notOk(logs.holdsAny);
    const channelLog = logs.get(name);
    Object.assign(channelLog, { [name]: reason, notifyOffset: 2 });
    add(name, 3);
    t.ok(logs.holdsAny);
    logs.drop(channelLog);
    t.match(logs.find(name), { lastOffset: 0, notifyOffset: 0, epochHistory: [] });
    logs.release(channelLog);
    Object.assign(channelLog, { [name]: null });
    logs.release(channelLog);
    t.equal(logs.find(name), undefined);
  }
  t.strictSame(dropped, [
    'leaderState',
    'leaderState',
    'replicaReports',
    'replicaReports',
    'waitingForLeader',
    'waitingForLeader',
  ]);
});

t.test('LogStore: drops the oldest logs, except presence logs, if names alone exceed the memory limit', async (t) => {
  const { logs, add, stored, counted } = setup({ historyBytes: 20_000 });
  logs.applyRule(logs.get('people'), { size: 10, ttlMs: FOREVER });
  add('people', 1);
  for (let i = 0; i < 300; i++) add(`c${i}`, 1);
  t.strictSame(['people', 'c0', 'c299'].map(stored), ['1 to 1', 'nothing', '2 to 1']);
  t.ok(logs.bytes <= 20_000);
  t.ok(logs.size > 100);
  t.equal(counted.length, 600);
});

t.test('LogStore: limits the memory of names, and drops unused logs before those with messages', async (t) => {
  const { logs, add, stored } = setup({ subscriptionBytes: 40_000 });
  add('written', 1);
  add('heard', 0);
  for (let i = 0; i < 100; i++) add(`unused-${i}`.padEnd(1000, 'x'), 0);
  t.ok(logs.size <= 12, 'the names fit in half of subscriptionBytes');
  t.strictSame([stored('written'), stored('heard')], ['1 to 1', '1 to 0']);
  for (let i = 0; i < 100; i++) add(`written-${i}`.padEnd(1000, 'x'), 1);
  t.ok(logs.size <= 12);
  t.equal(stored('written'), 'nothing');
});

t.test('LogStore: drops no log that waits for a takeover, at a memory limit or after the metadata TTL', async (t) => {
  for (const limits of [{ historyBytes: 20_000 }, { subscriptionBytes: 40_000 }, { historyMetaTtlMs: 1000 }]) {
    const { logs, add, dropped, run } = setup(limits);
    logs.get('reported').replicaReports = new Map();
    for (let i = 0; i < 300; i++) add(`c${i}`.padEnd(200, 'x'), i % 2);
    run(10_000);
    t.ok(dropped.length > 0);
    t.notOk(dropped.includes('reported'), Object.keys(limits)[0]);
  }
});

t.test('LogStore: limits the internal logs without members, and keeps those that are still needed', async (t) => {
  const { logs, add, stored } = setup({ subscriptionBytes: 800_000 });
  for (const name of ['messages', 'presence occupied', 'presence undelivered']) add(name, 2);
  logs.find('presence occupied')!.ttlMs = FOREVER;
  logs.find('presence undelivered')!.notifyOffset = 2;
  for (let i = 0; i < 400; i++) add(`presence ${i}`, 2);
  t.ok(logs.size <= 3 + 110, 'the budget allows 100, and the check runs after every 10');
  t.strictSame(['messages', 'presence occupied', 'presence undelivered', 'presence 399', 'presence 0'].map(stored), [
    ...Array(4).fill('1 to 2'),
    'nothing',
  ]);
});

t.test('LogStore: a full store does not visit the emptied logs for every message', async (t) => {
  const { logs, add } = setup({ historyBytes: 2_000_000 });
  for (let i = 0; i < 2500; i++) add(`user ${i}`, 1, 1000);
  let visits = 0;
  override(logs.packer, 'peek', (peek) => (address) => {
    visits++;
    return peek(address);
  });
  override(logs, 'find', (find) => (name) => {
    visits++;
    return find(name);
  });
  for (let i = 0; i < 100; i++) add(`later ${i}`, 1, 1000);
  t.ok(visits < 20_000, `${visits} visits`);
});

t.test('LogStore: shrinks to a third, oldest first, and releases pages that the logs shared', async (t) => {
  const { logs, add, run, stored, dropped } = setup({ historyBytes: 4_500_000, historyAwakeMs: 1000 });
  const payload = (log: number, round: number) => new Uint8Array(4000).fill(log + round);
  const entry = { key: '', by: 1, binary: false, ageMs: 0, headers: '' };
  for (let i = 0; i < 100; i++) add(`c${i}`, 0);
  for (let round = 0; round < 10; round++)
    for (let i = 0; i < 100; i++) logs.append(logs.get(`c${i}`), { ...entry, seq: round, data: payload(i, round) });
  run(3000);
  logs.find('c99')!.pins++;
  logs.shrinker.shrinkTo(0);
  run(10);
  t.ok(logs.bytes > 1_500_000 && logs.allocatedBytes < 2_000_000, `${logs.bytes} of ${logs.allocatedBytes} bytes`);
  t.equal(logs.awake().length, 1, 'packed logs stay packed');
  t.strictSame([stored('c0'), dropped], ['11 to 10', []], 'an emptied log keeps its position');
  const isIntact = (i: number): boolean =>
    logs
      .find(`c${i}`)!
      .log.from(1)
      .filter(({ data, seq }) => Buffer.compare(data, payload(i, seq)) === 0).length === 10;
  t.ok(Array.from({ length: 35 }, (_, i) => 65 + i).every(isIntact));
  add('new', 10, 50_000);
  run(10);
  t.ok(logs.bytes < 1_600_000, 'new messages replace old ones');
  logs.shrinker.shrinkTo(Number.POSITIVE_INFINITY);
  add('newer', 10, 50_000);
  run(10);
  t.ok(logs.bytes > 2_000_000, 'the history grows again');
});

t.test('LogStore: shrinking unpacks no log that waits for its check after a change of the cluster', async (t) => {
  const replicas = ['a'];
  const { logs, add, run } = setup({ historyBytes: 300_000 }, { ...DEPS, digest: () => 'v', replicas: () => replicas });
  const lastSeqs = new Map([[1, 1]]);
  for (let i = 0; i < 20; i++) {
    const leaderState = Object.assign(new LeaderState('a-1', 1), { ready: true, lastSeqs });
    add(`c${i}`, 1, 10_000);
    Object.assign(logs.get(`c${i}`), { leaderState, checkedViewDigest: 'v' });
  }
  run(DEFAULTS.historyAwakeMs + 2000);
  t.equal(logs.awake().length, 0);
  logs.packer.invalidateReplicaSets();
  logs.shrinker.shrinkTo(0);
  run(10);
  t.strictSame([logs.entries, logs.awake().length, logs.isPackedUpToDate('c0')], [9, 0, false]);
  t.strictSame(logs.find('c0')!.leaderState?.lastSeqs, lastSeqs);
});

t.test('LogStore: shrinking keeps maps, undelivered events and uncommitted entries', async (t) => {
  const { logs, add, run, stored } = setup({ historyBytes: 300_000 });
  const names = ['map', 'presence events', 'presence members', 'uncommitted', 'plain'];
  logs.applyRule(logs.get('map'), UNLIMITED_RULE);
  for (const name of names) add(name, 5, 10_000);
  logs.get('presence events').notifyOffset = 1;
  logs.get('presence members').ttlMs = FOREVER;
  logs.get('uncommitted').leaderState = new LeaderState('a-1', 2);
  logs.shrinker.shrinkTo(0);
  run(10);
  t.strictSame(names.map(stored), ['1 to 5', '1 to 5', '1 to 5', '3 to 5', '6 to 5']);
});
