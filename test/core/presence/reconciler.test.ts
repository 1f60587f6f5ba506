import t from 'tap';
import { formatClientId } from '../../../src/core/clients/client-id.js';
import type { RetentionRule } from '../../../src/core/history/log/channel-log.js';
import { LeaderState } from '../../../src/core/history/log/leader-state.js';
import type { InternalLogs, LedChannelLog } from '../../../src/core/history/memory/internal-logs.js';
import type { Message } from '../../../src/core/message/message.js';
import { type PresenceMember, readEntry } from '../../../src/core/presence/entry-codec.js';
import { addToChecksum, EMPTY_CHECKSUM } from '../../../src/core/presence/member-set.js';
import type { NodeDigests } from '../../../src/core/presence/node-digests.js';
import { PresenceReconciler, type ReconcilerLimits } from '../../../src/core/presence/reconciler.js';
import { entry, epoch, testStore } from '../history/fixtures.js';
import { testClock } from '../test-clock.js';

const member = (boot: number, number: number, info = ''): PresenceMember => ({
  client: formatClientId(boot, number),
  user: `${boot}.${number}`,
  info,
});
const sumOf = (members: readonly PresenceMember[]): number => members.reduce(addToChecksum, EMPTY_CHECKSUM);

/** Creates a reconciler that leads all logs, with live processes 1 and 2. `run` returns the changes written. */
function setup(limits: Partial<ReconcilerLimits> = {}) {
  const { clock, pass } = testClock();
  const counted: string[] = [];
  const meter = {
    count: (name: string, by = 1, label = '') => void counted.push(`${name} ${by} ${label}`.trim()),
    observe: () => {},
  };
  const logs = testStore();
  const leads = new Map<string, LedChannelLog>();
  const state = { digest: 'd', living: [1, 2], accepts: true, leads: true };
  const written: string[] = [];
  const entries: Message[] = [];
  const opened: string[] = [];
  const resyncRequests: string[] = [];
  const led = (name: string): LedChannelLog | null => {
    if (!state.leads) return null;
    let one = leads.get(name);
    if (one === undefined) {
      const channelLog = logs.get(name);
      logs.resetLog(channelLog, [epoch('e')], 0, 1);
      one = { channelLog, leaderState: new LeaderState('e', 0) };
      leads.set(name, one);
    }
    return one;
  };
  const write = ({ channelLog }: LedChannelLog, data: Uint8Array, rule: RetentionRule): boolean => {
    if (!state.accepts) return false;
    logs.applyRule(channelLog, rule);
    logs.append(channelLog, entry({ by: 0, seq: 0, data }));
    const change = readEntry(data)!;
    entries.push({
      channel: channelLog.name,
      binary: false,
      data,
      position: { epoch: 'e', offset: channelLog.lastOffset },
    });
    if ('event' in change) written.push(`${change.event} ${change.user}${change.info}`);
    return true;
  };
  const acquisitions: (() => void)[] = [];
  const reconciler = new PresenceReconciler(
    {
      occupancy: { graceMs: 0, isPaused: () => false },
      clock,
      meter,
      logs: {
        ledChannelLog: led,
        write,
        acquire: (_: string, then: () => void) => void acquisitions.push(then),
      } as unknown as InternalLogs,
      digest: () => state.digest,
      isAlive: (boot) => state.living.includes(boot),
      requestResync: (boot, channel) => void resyncRequests.push(`${boot} ${channel}`),
      opened: ({ channel }) => void opened.push(channel),
    },
    { walkChannels: 100, presenceGraceMs: 0, presenceChangesUpTo: 100, presenceListed: 3, ...limits },
  );
  const update = (
    boot: number,
    rows: PresenceMember[],
    more: { gone?: PresenceMember[]; sum?: number; whole?: boolean; channel?: string } = {},
  ): void => {
    const { gone = [], sum = sumOf(rows), whole = false, channel = 'c' } = more;
    const frame = { channel, rows, gone: gone.map(({ client }) => client), sum, whole, more: false };
    reconciler.onPresenceUpdate(boot, { kind: 'presenceUpdate', ...frame });
  };
  const sendDigest = (boot: number, sums: Record<string, number>, digest = 'd'): void => {
    const entries = Object.entries(sums).map(([channel, sum]) => ({ channel, sum }));
    reconciler.onPresenceDigest(boot, { kind: 'presenceDigest', digest, entries, first: true, more: false });
  };
  const run = (ms = 20): string[] => {
    pass(ms);
    return written.splice(0);
  };
  const resyncs = (): string[] => resyncRequests.splice(0);
  const list = (limit = 99) => {
    const data = reconciler.members('c', limit);
    return data === null ? null : readEntry(data);
  };
  return { reconciler, state, acquisitions, entries, opened, counted, update, sendDigest, run, resyncs, list };
}
const [a, b, c] = [member(1, 1), member(1, 2), member(2, 1)];

t.test('PresenceReconciler: writes each change once and requests a resync if the checksum differs', async (t) => {
  const { reconciler, update, run, resyncs, list } = setup();
  update(1, [a]);
  update(1, [a]);
  update(1, [{ ...a, info: '!' }]);
  t.strictSame([run(), resyncs()], [['join 1.1', 'update 1.1!'], []]);
  update(1, [], { gone: [a], sum: sumOf([b]) });
  t.strictSame([run(), resyncs()], [['leave 1.1!'], ['1 c']]);
  update(1, [], { sum: sumOf([b]) });
  t.strictSame(resyncs(), [], 'the resync is requested once');
  update(1, [b], { whole: true });
  update(2, [c]);
  t.strictSame([run(), resyncs()], [['join 1.2', 'join 2.1'], []]);
  t.strictSame(reconciler.counts(), { recorded: 1, members: 2 });
  t.match(list(), { members: [b, c], more: false, clients: 2, users: 2 });
  t.match(list(1), { members: [b], more: true, clients: 2 });
  t.match(list(0), { members: [], more: true, clients: 2 });
  update(1, [a], { whole: true });
  t.strictSame(run(), ['join 1.1', 'leave 1.2'], 'a member missing from the full list leaves');
});

t.test(
  'PresenceReconciler: applies digests of the current view and removes the members of dead processes',
  async (t) => {
    const { reconciler, state, update, sendDigest, run, resyncs } = setup();
    update(1, [a]);
    update(2, [c]);
    run();
    sendDigest(1, { c: sumOf([a]) });
    sendDigest(2, {});
    t.strictSame([run(), resyncs()], [['leave 2.1'], []]);
    sendDigest(1, { c: sumOf([a, b]), other: sumOf([a]) });
    t.strictSame([run(), resyncs()], [[], ['1 c', '1 other']]);
    sendDigest(1, {}, 'next');
    t.strictSame([run(), resyncs()], [[], []], 'a digest for a future view is not applied yet');
    state.digest = 'next';
    reconciler.viewChanged();
    t.strictSame(run(), ['leave 1.1']);
    t.strictSame(reconciler.counts(), { recorded: 0, members: 0 });
    update(2, [c]);
    run();
    state.living = [1];
    reconciler.viewChanged();
    t.strictSame(run(), ['leave 2.1'], 'the members of a dead process leave');
  },
);

t.test('PresenceReconciler: limits the channels visited and the changes written per tick', async (t) => {
  const { reconciler, state, update, run } = setup({ walkChannels: 4 });
  for (const channel of ['c', 'd', 'e']) update(2, [c], { channel });
  for (let i = 0; i < 6; i++) update(1, [member(1, i + 1)], { sum: 0 });
  run();
  state.living = [];
  reconciler.viewChanged();
  const turns = Array.from({ length: 8 }, () => run(1).length);
  t.equal(
    turns.reduce((sum, one) => sum + one),
    9,
  );
  t.ok(Math.max(...turns) <= 4);
  t.ok(turns.filter((one) => one > 0).length >= 4);
});

t.test('PresenceReconciler: retries after a refused write and waits for leadership of the log', async (t) => {
  const { reconciler, state, acquisitions, update, sendDigest, run, resyncs, list } = setup();
  state.accepts = false;
  update(1, [a]);
  t.strictSame(run(), []);
  state.accepts = true;
  sendDigest(1, { c: sumOf([a]) });
  run(100);
  t.strictSame(resyncs(), ['1 c']);
  update(1, [a], { whole: true });
  t.strictSame(run(), ['join 1.1']);
  state.leads = false;
  t.equal(list(), null);
  t.strictSame(reconciler.counts(), { recorded: 0, members: 0 });
  update(1, [b]);
  t.strictSame([run(), acquisitions.length], [[], 1]);
  state.leads = true;
  acquisitions[0]();
  t.strictSame(run(), ['join 1.2']);
});

t.test(
  'PresenceReconciler: suppresses a leave during the grace period and ends that period when the user reconnects',
  async (t) => {
    const { update, run, resyncs } = setup({ presenceGraceMs: 100 });
    const nobody = { ...member(1, 3), user: '' };
    update(1, [a, b, nobody]);
    update(1, [], { gone: [a, b, nobody], sum: 0 });
    t.strictSame(run(50), ['join 1.1', 'join 1.2', 'join ', 'leave ']);
    update(1, [a]);
    t.strictSame([run(100), resyncs()], [['leave 1.2'], []]);
    update(1, [b]);
    update(1, [], { gone: [a, b], sum: 0 });
    update(1, [], { gone: [a], sum: sumOf([a]) });
    t.strictSame(resyncs(), ['1 c'], 'the checksum mismatch triggers a resync');
    run(20);
    update(2, [{ ...c, user: a.user }]);
    t.strictSame(run(20), ['join 1.1', 'leave 1.1'], 'b is still in its grace period');
    t.strictSame(run(60), ['leave 1.2']);
  },
);

t.test('PresenceReconciler: writes a leave and a join when a client changes its user', async (t) => {
  const { update, run, counted } = setup();
  update(1, [a]);
  update(1, [{ ...a, user: 'x' }]);
  t.strictSame(run(), ['join 1.1', 'leave 1.1', 'join x']);
  t.strictSame(
    counted,
    ['join', 'leave', 'join'].map((event) => `presence_changes_total 1 ${event}`),
  );
});

t.test('PresenceReconciler: a refused leave changes no list, and is tried once per step', async (t) => {
  const { reconciler, state, opened, update, run, list } = setup();
  update(1, [a, b]);
  run();
  Object.assign(state, { accepts: false, living: [2] });
  reconciler.viewChanged();
  t.strictSame(list().members, [a, b]);
  opened.length = 0;
  run(60);
  t.ok(opened.length <= 2, `the member set was rebuilt ${opened.length} times`);
  state.accepts = true;
  t.strictSame(run(60), ['leave 1.1', 'leave 1.2']);
});

t.test('PresenceReconciler: requests another resync after a refused write', async (t) => {
  const { state, update, sendDigest, run, resyncs, counted } = setup();
  sendDigest(1, { c: sumOf([a]) });
  run();
  t.strictSame([resyncs(), counted], [['1 c'], ['presence_recalls_total 1']]);
  state.accepts = false;
  update(1, [a]);
  state.accepts = true;
  t.strictSame([run(49), resyncs()], [[], []]);
  t.strictSame([run(2), resyncs()], [[], ['1 c']]);
});

t.test(
  'PresenceReconciler: forgets a resync request with its session and applies an early digest when its view arrives',
  async (t) => {
    const { reconciler, state, update, sendDigest, run, resyncs } = setup();
    update(2, [c]);
    update(1, [a], { sum: sumOf([a, b]) });
    reconciler.sessionLost(1);
    update(1, [a], { sum: sumOf([a, b]) });
    t.strictSame(resyncs(), ['1 c', '1 c']);
    run();
    sendDigest(2, {});
    t.strictSame(run(), ['leave 2.1']);
    sendDigest(1, { other: sumOf([b]) }, 'next');
    run();
    t.strictSame(resyncs(), []);
    state.digest = 'next';
    reconciler.viewChanged();
    run();
    t.strictSame(resyncs(), ['1 other']);
  },
);

t.test('PresenceReconciler: discards the updates of a process whose session is lost during a takeover', async (t) => {
  const { reconciler, state, acquisitions, update, run } = setup();
  state.leads = false;
  for (let boot = 1; boot <= 50; boot++) {
    update(boot, [member(boot, 1)]);
    reconciler.sessionLost(boot);
  }
  state.leads = true;
  for (const then of acquisitions) then();
  t.strictSame(run(), []);
  const { reports } = reconciler as unknown as { reports: NodeDigests };
  t.strictSame([...reports.all()], []);
});

t.test('PresenceReconciler: takes over a log only if it has reported members, and then rebuilds its log', async (t) => {
  const { reconciler, state, acquisitions, opened, update, sendDigest, run, resyncs, list } = setup({
    walkChannels: 4,
  });
  update(1, [a]);
  update(2, [c], { channel: 'd' });
  run();
  state.leads = false;
  reconciler.schedule('c');
  reconciler.schedule('empty');
  run();
  t.equal(acquisitions.length, 1);
  state.leads = true;
  t.match(list(), { members: [a], clients: 1 });
  t.strictSame([opened, reconciler.counts()], [['c', 'd', 'c'], { recorded: 2, members: 2 }]);
  sendDigest(1, { c: sumOf([a, b]) });
  run();
  t.strictSame(resyncs(), ['1 c']);
  state.living = [];
  reconciler.viewChanged();
  t.match(list(), { members: [], clients: 0 }, 'a query does not list the members of dead processes');
  t.strictSame(run(), ['leave 1.1', 'leave 2.1']);
});

t.test('PresenceReconciler: suppresses events above the member limit and limits the size of a list', async (t) => {
  const { reconciler, entries, counted, update, list } = setup({ presenceChangesUpTo: 1, presenceListed: 9 });
  const forwarded = (): boolean[] => entries.map((entry) => reconciler.committed('c', entry));
  for (const one of [a, b, c]) update(one === c ? 2 : 1, [one]);
  t.strictSame(forwarded(), [true, true, false]);
  t.equal(counted.at(-1), 'presence_withheld_total 1');
  update(1, [], { gone: [a, b], sum: 0 });
  t.strictSame(forwarded(), Array(5).fill(true), 'events resume below the limit');
  const large = [1, 2, 3].map((number) => member(1, number, 'x'.repeat(1_200_000)));
  update(1, large);
  t.match(list(), { members: { length: 3 }, more: true, clients: 4 });
});

t.test('PresenceReconciler: the grace period ends without an event if the new connection joined first', async (t) => {
  const { update, run, list } = setup({ presenceGraceMs: 100 });
  update(1, [a]);
  update(2, [{ ...c, user: a.user }]);
  update(1, [], { gone: [a], sum: 0 });
  run(20);
  t.match(list(), { clients: 1, users: 1 });
  t.strictSame(run(200), []);
});

t.test('PresenceReconciler: removes a member whose update is applied after its node has left', async (t) => {
  const { reconciler, state, acquisitions, update, run, list } = setup();
  state.leads = false;
  update(1, [a]);
  state.living = [2];
  reconciler.viewChanged();
  run();
  state.leads = true;
  acquisitions[0]();
  t.strictSame(run(), ['join 1.1', 'leave 1.1']);
  t.match(list(), { clients: 0 });
});

t.test('PresenceReconciler: serves no list while it waits for the members of a connected node', async (t) => {
  const { reconciler, update, sendDigest, list } = setup();
  sendDigest(1, { c: sumOf([a]) });
  t.equal(list(), null);
  update(1, [a], { whole: true });
  t.match(list(), { clients: 1 });
  sendDigest(2, { c: sumOf([c]) });
  t.equal(list(), null);
  reconciler.sessionLost(2);
  t.match(list(), { clients: 1 });
});
