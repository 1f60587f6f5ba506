import t from 'tap';
import type { StoredEntry } from '../../../../src/core/frames/history.js';
import type { Frame } from '../../../../src/core/frames/index.js';
import type { ChannelLog } from '../../../../src/core/history/log/channel-log.js';
import type { LeaderState } from '../../../../src/core/history/log/leader-state.js';
import { Leadership } from '../../../../src/core/history/memory/leadership.js';
import { TRANSFER_COST, TransferPacer } from '../../../../src/core/history/memory/transfer-pacer.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { epoch, recordingClock, stub, testContext, testStore } from '../fixtures.js';

const entry: StoredEntry = { key: '', by: 1, seq: 1, binary: false, data: new Uint8Array(1), ageMs: 0, headers: '' };

/** Creates a node that leads all logs while `view.mine` is true. Peers `a` and `b` can report logs. */
function setup(slice = 1_000_000) {
  const counted: string[] = [];
  const meter = {
    count: (name: string, _by?: number, label?: string) => void counted.push(label ?? name),
    observe: () => {},
  };
  const logs = testStore();
  const view = { digest: 'd', mine: true, synced: true, differ: false };
  const fetches: string[] = [];
  const nodes = ['a', 'b'].map((nodeId) => {
    const sendUnsequenced = (frame: Frame): void =>
      void (frame.kind === 'fetchLog' && fetches.push(`${nodeId} ${frame.channel}`));
    return { nodeId, record: { boot: Number.parseInt(nodeId, 36) }, session: {}, sendQueue: { sendUnsequenced } };
  });
  const [a, b] = nodes as unknown as Peer[];
  const later: (() => void)[] = [];
  const refused: string[] = [];
  const calls: string[] = [];
  const replicator = {
    setReplicas: () => {},
    expedite: () => {},
    viewChanged: () => void calls.push('viewChanged'),
    sessionLost: ({ nodeId }: Peer) => void calls.push(`lost ${nodeId}`),
    dropReplica: (_stream: ChannelLog, _lead: LeaderState, nodeId: string) => void calls.push(`drop ${nodeId}`),
  };
  const context = testContext({
    boot: 35,
    meter,
    clock: recordingClock((_ms, fn) => later.push(fn)),
    tuning: { walkChannels: 8 * slice },
  });
  const pacer = new TransferPacer(context, () => {
    leadership.check();
    leadership.scan();
  });
  const leadership: Leadership = new Leadership(
    context,
    stub({
      logs,
      pacer,
      replicator,
      leader: {
        commit: () => void calls.push('commit'),
        remove: (channelLog, _lead, upTo) => void calls.push(`remove to ${upTo} of ${channelLog.name}`),
        refuse: () => void refused.push('refused'),
        resume: ({ committed }, undelivered) => void calls.push(`resume after ${committed - undelivered.length}`),
        unpark: () => void calls.push('unpark'),
      },
      replicasOf: () => (view.mine ? ['me', 'a'] : ['a', 'me']),
      peers: {
        inView: nodes,
        get digest() {
          return view.digest;
        },
        isViewSynced: () => view.synced,
      },
      host: { gate: { knowsMesh: () => true }, flusher: { checkSoon: () => {} } },
      reports: { isComplete: true, require: () => true },
      rulesDiffer: ({ isInternal }) => view.differ && !isInternal,
    }),
  );
  const report = (peer: Peer, lastOffset: number, epochHistory = [epoch('e-1')], first = 1, channel = 'c'): void =>
    leadership.onReplicaState(peer, {
      kind: 'replicaState',
      entries: [
        { channel, epochHistory, lastOffset, firstOffset: first, notifyOffset: 0, purgedOffset: 0, droppedOrigin: '' },
      ],
    });
  const fetchResponse = (
    peer: Peer,
    lastOffset: number,
    firstOffset: number,
    count: number,
    epochHistory = [epoch('e-1')],
    channel = 'c',
  ): void =>
    leadership.onFetchLogResponse(peer, {
      kind: 'fetchLogResponse',
      channel,
      epochHistory,
      lastOffset,
      firstOffset,
      entries: Array(count).fill(entry),
      size: 100,
      ttlMs: 1e6,
      notifyOffset: 0,
      purgedOffset: 0,
    });
  const describe = (channel = 'c'): string => {
    const channelLog = logs.find(channel);
    if (channelLog === undefined) return 'nothing';
    const epochs = channelLog.epochHistory.map(({ epoch, from }) => `${epoch}@${from}`).join(' ');
    return `${channelLog.leaderState === null ? 'waits' : 'leads'} ${channelLog.firstOffset} to ${channelLog.lastOffset}: ${epochs}`;
  };
  /** Gives this node a log with `count` entries. */
  const hold = (count: number, name = 'e-1'): ChannelLog => {
    const channelLog = logs.get('c');
    logs.resetLog(channelLog, [epoch(name)], 0, 1);
    logs.store(channelLog, Array(count).fill(entry));
    return channelLog;
  };
  return {
    leadership,
    logs,
    view,
    a,
    b,
    nodes,
    fetches,
    later,
    pacer,
    refused,
    calls,
    counted,
    report,
    fetchResponse,
    describe,
    hold,
  };
}

t.test('Leadership: continues its own log in a new epoch if no other log is longer', async (t) => {
  const { leadership, counted, report, fetches, a, describe, hold } = setup();
  const channelLog = hold(5);
  report(a, 3);
  t.equal(describe(), 'leads 1 to 5: e-1@1 z-1@6');
  t.ok(leadership.isAssigned(channelLog));
  t.equal(leadership.leading, 1);
  t.strictSame([fetches, counted], [[], ['history_handovers_total']]);
});

t.test('Leadership: does not take over if the log is reassigned before all logs are reported', async (t) => {
  const { view, leadership, counted, report, a, describe, hold } = setup();
  view.synced = false;
  hold(5);
  report(a, 3);
  Object.assign(view, { synced: true, mine: false, digest: 'e' });
  leadership.check();
  t.strictSame([describe(), counted, leadership.leading], ['waits 1 to 5: e-1@1', [], 0]);
});

t.test('Leadership: fetches all frames of the longest log before it starts leading', async (t) => {
  const { view, leadership, logs, fetches, a, b, report, fetchResponse, describe, hold } = setup();
  view.synced = false;
  hold(2);
  report(a, 4);
  report(b, 6, [epoch('e-1')], 3);
  t.strictSame([fetches, describe()], [[], 'waits 1 to 2: e-1@1'], 'nothing is fetched before the view is synced');
  view.synced = true;
  leadership.check();
  leadership.check();
  leadership.sessionLost(a);
  t.strictSame(fetches, ['b c']);
  fetchResponse(a, 4, 1, 4);
  fetchResponse(b, 6, 3, 2);
  t.equal(describe(), 'waits 1 to 2: e-1@1');
  fetchResponse(b, 6, 5, 2);
  t.equal(describe(), 'leads 3 to 6: e-1@1 z-1@7');
  t.match(logs.find('c'), { maxEntries: 100, ttlMs: 1e6 }, 'the policy of the fetched log applies');
});

t.test('Leadership: resumes the entries that the previous leader had not delivered', async (t) => {
  const resumed = (act: (all: ReturnType<typeof setup>) => void): string[] => {
    const all = setup();
    all.view.synced = false;
    act(all);
    all.view.synced = true;
    all.leadership.check();
    return all.calls.filter((what) => what.startsWith('resume'));
  };
  t.strictSame(
    resumed(({ hold, report, a, b }) => {
      hold(5, 'a-1');
      report(b, 2, [epoch('a-1')]);
      report(a, 3, [epoch('a-1')]);
    }),
    ['resume after 3'],
    'delivery resumes where the log of the previous leader ends',
  );
  t.strictSame(
    resumed(({ hold, report, b }) => {
      hold(5, 'a-1');
      report(b, 3, [epoch('a-1')]);
    }),
    [],
    'nothing is resumed if the previous leader is gone',
  );
  const fetched = setup();
  fetched.view.synced = false;
  fetched.hold(2, 'z-0');
  fetched.report(fetched.a, 4, [epoch('z-0')]);
  fetched.view.synced = true;
  fetched.leadership.check();
  fetched.fetchResponse(fetched.a, 4, 1, 4, [epoch('z-0')]);
  t.ok(fetched.calls.includes('resume after 2'), 'the previous leader can be this node');
});

t.test('Leadership: prefers the log with older entries if two logs end at the same offset', async (t) => {
  const { view, leadership, fetches, a, b, report } = setup();
  view.synced = false;
  report(a, 6, [epoch('e-1')], 3);
  report(b, 6, [epoch('e-1')], 2);
  view.synced = true;
  leadership.check();
  t.strictSame(fetches, ['b c']);
});

t.test('Leadership: fetches one of two diverged logs and moves its entries to a new epoch after both', async (t) => {
  const { view, leadership, counted, a, b, report, fetchResponse, describe } = setup();
  view.synced = false;
  report(a, 6, [epoch('e-1'), epoch('f-1', 4)]);
  report(b, 9, [epoch('e-1'), epoch('g-1', 4)]);
  view.synced = true;
  leadership.check();
  fetchResponse(a, 6, 1, 6, [epoch('e-1'), epoch('f-1', 4)]);
  t.equal(describe(), 'leads 10 to 15: z-1@10');
  t.strictSame(counted, ['diverged']);
});

t.test('Leadership: falls back to the next best log if the fetched one is gone', async (t) => {
  const { view, leadership, nodes, fetches, a, b, report, fetchResponse, describe } = setup();
  view.synced = false;
  report(a, 4);
  report(b, 6);
  view.synced = true;
  leadership.check();
  fetchResponse(b, 0, 1, 0, []);
  t.strictSame(fetches, ['b c', 'a c']);
  nodes[0].session = {};
  fetchResponse(a, 4, 1, 4);
  t.equal(describe(), 'waits 1 to 0: ', 'a response from an earlier session is ignored');
  leadership.sessionLost(a);
  leadership.check();
  t.equal(describe(), 'nothing', 'the log is released when no log remains');
});

t.test('Leadership: ignores a late report of a prefix, fetches an extension and resets on divergence', async (t) => {
  const afterReport = (lastOffset: number, epochHistory = [epoch('e-1')]) => {
    const all = setup();
    all.leadership.leaderStateOf(all.hold(5));
    all.report(all.a, lastOffset, epochHistory);
    return [all.describe(), ...all.fetches, ...all.refused];
  };
  t.strictSame(afterReport(4), ['leads 1 to 5: e-1@1 z-1@6']);
  t.strictSame(afterReport(7, [epoch('e-1'), epoch('x-1', 4)]), ['leads 8 to 12: z-2@8', 'refused']);
  t.strictSame(afterReport(9, [epoch('e-1'), epoch('z-1', 6), epoch('x-1', 8)]), [
    'waits 1 to 5: e-1@1 z-1@6',
    'a c',
    'refused',
  ]);
});

t.test('Leadership: truncates uncommitted entries when it steps down and rechecks logs in batches', async (t) => {
  const { leadership, logs, view, later, calls, hold, describe } = setup(2 * TRANSFER_COST.check);
  const channelLog = hold(5);
  leadership.leaderStateOf(channelLog);
  logs.store(channelLog, [entry, entry]);
  for (const name of ['x', 'y', 'z']) logs.resetLog(logs.get(name), [epoch('e-1')], 0, 1);
  view.digest = 'next';
  view.mine = false;
  calls.length = 0;
  leadership.viewChanged();
  t.strictSame([leadership.leading, ...calls], [0, 'viewChanged', 'unpark', 'unpark']);
  t.equal(describe(), 'waits 1 to 5: e-1@1 z-1@6');
  leadership.check();
  t.equal(describe(), 'waits 1 to 5: e-1@1 z-1@6');
  const seen = (): number => logs.awake().filter((one) => one.checkedViewDigest === 'next').length;
  t.strictSame([seen(), later.length], [2, 1]);
  later.shift()!();
  t.strictSame([seen(), later.length], [4, 0]);
});

t.test('Leadership: resets the history when a policy mismatch starts and when it ends', async (t) => {
  const { leadership, view, counted, hold, describe } = setup();
  leadership.leaderStateOf(hold(5));
  leadership.rulesChanged();
  t.equal(describe(), 'leads 1 to 5: e-1@1 z-1@6');
  view.differ = true;
  leadership.rulesChanged();
  t.equal(describe(), 'leads 6 to 5: z-2@6');
  view.differ = false;
  leadership.rulesChanged();
  t.equal(describe(), 'leads 6 to 5: z-3@6');
  t.strictSame(counted, ['history_handovers_total', 'rules', 'rules']);
});

t.test('Leadership: resets the history and drops former replicas if policies differ in a new view', async (t) => {
  const { leadership, view, refused, calls, hold, describe } = setup();
  const channelLog = hold(5);
  const leaderState = leadership.leaderStateOf(channelLog)!;
  leaderState.replicaIds = ['a', 'b'];
  calls.length = 0;
  Object.assign(view, { digest: 'next', differ: true });
  leadership.leaderStateOf(channelLog);
  t.equal(describe(), 'leads 6 to 5: z-2@6');
  t.strictSame([refused, calls], [['refused'], ['drop b', 'unpark', 'commit', 'commit']]);
});

t.test('Leadership: creates a new log only when a request is waiting', async (t) => {
  const { leadership, logs, counted, describe } = setup();
  const channelLog = logs.get('c');
  leadership.leaderStateOf(channelLog);
  t.equal(describe(), 'waits 1 to 0: ');
  channelLog.waitingForLeader = [{ retry() {}, refuse() {} }];
  leadership.start(channelLog);
  t.equal(describe(), 'leads 1 to 0: z-1@1');
  t.strictSame(counted, [], 'no transfer is counted');
});

t.test(
  'Leadership: does not use an equal log, a log of a disconnected peer or a fetch from an earlier view',
  async (t) => {
    const { leadership, view, fetches, a, report, describe, hold } = setup();
    view.synced = false;
    hold(5);
    report(a, 5);
    view.synced = true;
    leadership.check();
    t.strictSame([describe(), fetches], ['leads 1 to 5: e-1@1 z-1@6', []]);
    const other = setup();
    other.view.synced = false;
    other.report(other.a, 4);
    other.report(other.b, 6);
    Object.assign(other.nodes[1], { session: null });
    other.view.synced = true;
    other.leadership.check();
    t.strictSame(other.fetches, []);
    other.leadership.sessionLost(other.b);
    other.leadership.check();
    t.strictSame([other.fetches, other.calls.at(-1)], [['a c'], 'lost b']);
    Object.assign(other.view, { synced: false, digest: 'next' });
    other.leadership.leaderStateOf(other.logs.get('c'));
    other.fetchResponse(other.a, 4, 1, 4);
    t.equal(other.describe(), 'waits 1 to 0: ', 'a fetch from the previous view is ignored');
  },
);

t.test('Leadership: fetches the next best log if the session is lost during a fetch', async (t) => {
  const { leadership, view, fetches, a, b, report } = setup();
  view.synced = false;
  report(a, 4);
  report(b, 6);
  view.synced = true;
  leadership.check();
  leadership.sessionLost(b);
  leadership.check();
  t.strictSame(fetches, ['b c', 'a c']);
});

t.test('Leadership: checks only the active logs when the view of a large store changes', async (t) => {
  const { leadership, logs, view, later, pacer } = setup(2);
  for (const name of 'abcdefgh') logs.resetLog(logs.get(name), [epoch('e-1')], 0, 1);
  for (const name of 'fgh') logs.get(name).waitingForLeader = [];
  const checked = () => logs.awake().flatMap((one) => (one.checkedViewDigest === 'next' ? one.name : []));
  const listings = t.capture(logs, 'names', logs.names);
  view.digest = 'next';
  pacer.viewChanged(logs.size);
  leadership.viewChanged();
  t.strictSame(checked(), ['f', 'g']);
  later.pop()!();
  t.strictSame([checked(), listings().length], [['f', 'g', 'h'], 0]);
  while (later.length > 0) later.shift()!();
  t.equal(checked().length, 8);
});

t.test('Leadership: takes a log back if the view returns to an earlier digest before the scan', async (t) => {
  const { leadership, view, hold } = setup();
  const channelLog = hold(5);
  t.ok(leadership.leaderStateOf(channelLog));
  // A node joins and requests the report, which closes the log. Then it leaves again.
  Object.assign(view, { digest: 'joined', mine: false });
  leadership.close(channelLog);
  Object.assign(view, { digest: 'd', mine: true });
  t.ok(leadership.leaderStateOf(channelLog));
});

t.test('Leadership: takes over waiting logs in batches', async (t) => {
  const { leadership, view, fetches, later, pacer, a, report } = setup(2 * TRANSFER_COST.takeover);
  view.synced = false;
  for (const channel of 'rstuvwxyz') report(a, 4, [epoch('e-1')], 1, channel);
  leadership.check();
  t.strictSame(fetches, []);
  view.synced = true;
  // Discard the pause that the reports caused.
  later.length = 0;
  pacer.viewChanged(0);
  leadership.check();
  for (const count of [2, 8]) {
    t.strictSame([fetches.length, later.length], [count, 1]);
    later.shift()!();
  }
  t.strictSame([fetches.length, later.length], [9, 0]);
});

t.test('Leadership: runs at most 128 fetches of idle logs, and 1,000 with active logs', async (t) => {
  const { leadership, logs, view, fetches, a, report, fetchResponse, describe } = setup();
  const next = (): string[] => fetches.splice(0).map((fetch) => fetch.slice(2));
  view.synced = false;
  for (let i = 0; i < 1005; i++) report(a, 4, [epoch('e-1')], 1, `c${i}`);
  view.synced = true;
  leadership.check();
  t.equal(next().length, 128);
  for (let i = 128; i < 1005; i++) {
    const channelLog = logs.get(`c${i}`);
    channelLog.waitingForLeader = [];
    leadership.start(channelLog);
  }
  t.equal(next().length, 872);
  fetchResponse(a, 4, 1, 4, [epoch('e-1')], 'c0');
  leadership.check();
  t.strictSame([describe('c0'), next()], ['leads 1 to 4: e-1@1 z-1@5', ['c1000']]);
  fetchResponse(a, 0, 1, 0, [], 'c1');
  leadership.check();
  t.strictSame(next(), ['c1001'], 'an empty response also frees a slot');
  for (const channelLog of logs.awake()) channelLog.waitingForLeader = null;
  // Another node leads the logs for one view.
  view.mine = false;
  view.digest = 'e';
  leadership.viewChanged();
  view.mine = true;
  view.digest = 'f';
  leadership.viewChanged();
  t.equal(next().length, 128);
  view.synced = false;
  leadership.sessionLost(a);
  t.strictSame(logs.names(), ['c0'], 'logs without a log or report are released');
});

t.test('Leadership: fetches fewer idle logs at a time if their logs are long', async (t) => {
  const { leadership, view, fetches, a, report } = setup();
  view.synced = false;
  for (const channel of 'vwxyz') report(a, 1000, [epoch('e-1')], 1, channel);
  view.synced = true;
  leadership.check();
  t.strictSame(fetches, ['a v', 'a w', 'a x']);
});

const BRANCH = [epoch('e-1'), epoch('x-1', 4)];

t.test('Leadership: waits for all logs before a reset, so a branch on two members causes only one', async (t) => {
  const { leadership, view, counted, a, b, report, describe, hold } = setup();
  leadership.leaderStateOf(hold(5));
  view.synced = false;
  report(a, 6, BRANCH);
  t.equal(describe(), 'waits 1 to 5: e-1@1 z-1@6');
  report(b, 7, BRANCH);
  view.synced = true;
  leadership.check();
  t.strictSame([describe(), counted], ['leads 8 to 12: z-2@8', ['history_handovers_total', 'diverged']]);
});

t.test('Leadership: drops a discarded log that is reported after the reset, unless it has grown', async (t) => {
  const { leadership, calls, a, b, report, describe, hold } = setup();
  leadership.leaderStateOf(hold(5));
  report(a, 7, BRANCH);
  calls.length = 0;
  report(b, 6, BRANCH);
  report(b, 5);
  t.strictSame([describe(), calls], ['leads 8 to 12: z-2@8', ['drop b', 'drop b']]);
  report(b, 8, BRANCH);
  t.equal(describe(), 'leads 13 to 17: z-3@13');
});

t.test('Leadership: fetches the entries that the previous leader inherited and then truncated', async (t) => {
  const { leadership, view, fetches, counted, a, b, report, fetchResponse, describe } = setup();
  const epochHistory = [epoch('e-1'), epoch('a-1', 10)];
  view.synced = false;
  report(a, 5, epochHistory);
  report(b, 9, epochHistory);
  view.synced = true;
  leadership.check();
  fetchResponse(b, 9, 1, 9, epochHistory);
  t.strictSame([fetches, describe(), counted], [['b c'], 'leads 1 to 9: e-1@1 z-1@10', ['history_handovers_total']]);
});

/** Cancels a fetch of three entries by a view change. Another leader then adds two, and this node fetches again. */
function refetching() {
  const node = setup();
  const { leadership, view, a, report } = node;
  report(a, 3);
  Object.assign(view, { digest: 'e', mine: false });
  leadership.viewChanged();
  Object.assign(view, { digest: 'f', mine: true });
  return {
    ...node,
    fetchAgain: () => report(a, 5, [epoch('e-1'), epoch('e-2', 4)]),
    respondAgain: () => node.fetchResponse(a, 5, 1, 5, [epoch('e-1'), epoch('e-2', 4)]),
  };
}

for (const [what, before, after] of [
  ['a shorter log', [], [3, 1, 3]],
  ['the last frame of a log', [3, 1, 2], [3, 3, 1]],
  ['an empty log', [], [0, 1, 0, []]],
]) {
  t.test(`Leadership: ignores ${what} in response to a cancelled fetch`, async (t) => {
    const { a, fetches, fetchResponse, fetchAgain, respondAgain, describe } = refetching();
    if (before.length > 0) fetchResponse(a, ...before);
    fetchAgain();
    t.strictSame(fetches, ['a c', 'a c']);
    fetchResponse(a, ...after);
    t.match(describe(), /^waits/);
    respondAgain();
    t.equal(describe(), 'leads 1 to 5: e-1@1 e-2@4 z-1@6');
  });
}

t.test("Leadership: repeats a takeover if a former replica's session is lost during the fetch", async (t) => {
  const { leadership, view, a, b, report, fetchResponse, describe } = setup();
  view.synced = false;
  report(a, 6);
  report(b, 4);
  view.synced = true;
  leadership.check();
  view.synced = false;
  leadership.sessionLost(b);
  fetchResponse(a, 6, 1, 6);
  t.match(describe(), /^waits/);
  report(b, 4);
  view.synced = true;
  leadership.check();
  fetchResponse(a, 6, 1, 6);
  t.match(describe(), /^leads 1 to 6/);
});
