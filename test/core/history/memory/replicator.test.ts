import t from 'tap';
import type { Frame } from '../../../../src/core/frames/index.js';
import type { ChannelLog } from '../../../../src/core/history/log/channel-log.js';
import { LeaderState } from '../../../../src/core/history/log/leader-state.js';
import { Replicator } from '../../../../src/core/history/memory/replicator.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { entry, epoch, stub, testContext, testPages, testStore } from '../fixtures.js';

/**
 * Creates a leader with peers `a` and `b`, of which those in `synced` have reported their logs. Each peer allows two
 * concurrent full syncs.
 */
function setup(...synced: string[]) {
  const logs = testStore();
  const sent: string[] = [];
  const ids = new Map<string, number[]>([
    ['a', []],
    ['b', []],
  ]);
  const nodes = new Map(
    ['a', 'b'].map((nodeId) => {
      const sendUnsequenced = (frame: Frame): void => {
        if (frame.kind === 'replicate') {
          ids.get(nodeId)!.push(frame.id);
          const what = frame.epochHistory.length > 0 ? `full sync after ${frame.base}` : 'more';
          sent.push(`${nodeId}: ${frame.channel} ${what}, ${frame.from} to ${frame.from + frame.entries.length - 1}`);
        } else if (frame.kind === 'notifyOffset') sent.push(`${nodeId}: notifyOffset ${frame.notifyOffset}`);
        else sent.push(`${nodeId}: ${frame.kind}`);
      };
      return [
        nodeId,
        {
          nodeId,
          get synced(): string {
            return known.has(nodeId) ? 'd' : '';
          },
          inView: true,
          supports: () => false,
          session: {} as object | null,
          sendQueue: { sendUnsequenced },
        },
      ];
    }),
  );
  const known = new Set(synced);
  /** The channels whose reports have arrived while the rest are outstanding, or null if all have arrived. */
  const reports = { answered: null as string[] | null, requested: [] as string[] };
  let progress = 0;
  let flushes = 0;
  const replicator = new Replicator(
    testContext({ tuning: { historyCopies: 2 } }),
    stub({
      logs,
      pages: testPages(),
      pacer: { isPaused: false, spend: () => {} },
      reports: {
        isCompleteFrom: () => reports.answered === null,
        requireFrom: (_peer, channel) => {
          reports.requested.push(channel);
          return reports.answered?.includes(channel) ?? true;
        },
      },
      peers: { digest: 'd', find: (nodeId) => nodes.get(nodeId) as unknown as Peer | undefined },
      leader: { commit: () => void progress++ },
      host: { flusher: { flushHistorySoon: () => void flushes++ } },
    }),
  );
  const add = (channelLog: ChannelLog, count: number, bytes = 1): void => {
    const data = new Uint8Array(bytes);
    for (let i = 0; i < count; i++) logs.append(channelLog, entry({ seq: channelLog.lastOffset + 1, data }));
  };
  const createStream = (name: string, count: number): { channelLog: ChannelLog; leaderState: LeaderState } => {
    const channelLog = logs.get(name);
    logs.resetLog(channelLog, [epoch('e-1')], 0, 1);
    add(channelLog, count);
    channelLog.checkedViewDigest = 'd';
    channelLog.leaderState = new LeaderState('e-1', count);
    return { channelLog, leaderState: channelLog.leaderState };
  };
  const peer = (nodeId: string): Peer => nodes.get(nodeId) as unknown as Peer;
  const ack = (nodeId: string, fits = true): void => {
    const all = ids.get(nodeId)!.splice(0);
    replicator.onReplicateAck(peer(nodeId), { kind: 'replicateAck', first: all[0], last: all.at(-1)!, fits });
  };
  const takeSent = (): string[] => sent.splice(0);
  const counts = (): number[] => [progress, flushes];
  return { replicator, nodes, known, reports, createStream, add, peer, ack, takeSent, counts };
}

t.test('Replicator: repeats a full sync only once if a rejection covers frames that were never sent', async (t) => {
  const { replicator, createStream, peer, takeSent } = setup('a');
  const { channelLog, leaderState } = createStream('c', 5);
  replicator.setReplicas(channelLog, leaderState, ['a']);
  takeSent();
  replicator.onReplicateAck(peer('a'), { kind: 'replicateAck', first: 1, last: 1e9, fits: false });
  t.strictSame(takeSent(), ['a: c full sync after 0, 1 to 5']);
});

t.test('Replicator: sends a full sync after the sync barrier and then only new entries', async (t) => {
  const { replicator, known, createStream, add, ack, takeSent, counts } = setup();
  const { channelLog, leaderState } = createStream('c', 5);
  replicator.setReplicas(channelLog, leaderState, ['a']);
  t.strictSame([takeSent(), replicator.ackedByAll(channelLog, leaderState)], [[], null]);
  known.add('a');
  replicator.synced('a');
  replicator.synced('a');
  t.strictSame(takeSent(), ['a: c full sync after 0, 1 to 5']);
  t.equal(replicator.ackedByAll(channelLog, leaderState), 0);
  ack('a');
  t.strictSame([replicator.ackedByAll(channelLog, leaderState), ...counts()], [5, 1, 0]);
  add(channelLog, 2);
  replicator.appended(channelLog, leaderState);
  replicator.appended(channelLog, leaderState);
  t.strictSame([takeSent(), ...counts()], [[], 1, 1]);
  replicator.flush();
  replicator.flush();
  t.strictSame(takeSent(), ['a: c more, 6 to 7']);
  t.equal(replicator.ackedByAll(channelLog, leaderState), 5);
  ack('a');
  t.equal(replicator.ackedByAll(channelLog, leaderState), 7);
  replicator.replicateCursor(channelLog, leaderState);
  t.strictSame(takeSent(), ['a: notifyOffset 0']);
});

t.test(
  'Replicator: sends only the missing entries to a replica that has a prefix, and otherwise the full log',
  async (t) => {
    const after = (lastOffset: number, name = 'e-1', gone = 0): string[] => {
      const { replicator, createStream, peer, takeSent } = setup('a');
      const { channelLog, leaderState } = createStream('c', 5);
      for (let i = 0; i < gone; i++) channelLog.log.shift();
      channelLog.replicaReports = new Map([
        [
          peer('a'),
          { channel: 'c', epochHistory: [epoch(name)], lastOffset, firstOffset: 1, notifyOffset: 0, purgedOffset: 0 },
        ],
      ]);
      replicator.setReplicas(channelLog, leaderState, ['a']);
      t.equal(channelLog.replicaReports, null);
      return takeSent();
    };
    t.strictSame(after(3), ['a: c full sync after 3, 4 to 5']);
    t.strictSame(after(5), ['a: c full sync after 5, 6 to 5']);
    t.strictSame(after(3, 'x-1'), ['a: c full sync after 0, 1 to 5']);
    t.strictSame(after(0), ['a: c full sync after 0, 1 to 5']);
    t.strictSame(after(2, 'e-1', 2), ['a: c full sync after 2, 3 to 5']);
    t.strictSame(after(1, 'e-1', 2), ['a: c full sync after 0, 3 to 5'], 'the missing entries have been trimmed');
  },
);

t.test('Replicator: reports the lowest acknowledged offset and repeats the full sync after a rejection', async (t) => {
  const { replicator, createStream, add, ack, takeSent } = setup('a', 'b');
  const { channelLog, leaderState } = createStream('c', 1);
  replicator.setReplicas(channelLog, leaderState, ['a', 'b']);
  t.strictSame(takeSent(), ['a: c full sync after 0, 1 to 1', 'b: c full sync after 0, 1 to 1']);
  ack('a');
  t.equal(replicator.ackedByAll(channelLog, leaderState), 0);
  ack('b');
  t.equal(replicator.ackedByAll(channelLog, leaderState), 1);
  add(channelLog, 1);
  replicator.appended(channelLog, leaderState);
  replicator.flush();
  t.strictSame(takeSent(), ['a: c more, 2 to 2', 'b: c more, 2 to 2']);
  ack('a');
  ack('b', false);
  t.strictSame([takeSent(), replicator.ackedByAll(channelLog, leaderState)], [['b: c full sync after 0, 1 to 2'], 0]);
  ack('b');
  t.equal(replicator.ackedByAll(channelLog, leaderState), 2);
});

t.test(
  'Replicator: does not treat the acknowledgement of an earlier frame as a confirmation of leadership',
  async (t) => {
    const { replicator, createStream, add, peer, ack, takeSent } = setup('a', 'b');
    const { channelLog, leaderState } = createStream('c', 1);
    replicator.setReplicas(channelLog, leaderState, ['a', 'b']);
    for (const nodeId of ['a', 'b']) ack(nodeId);
    add(channelLog, 1);
    replicator.appended(channelLog, leaderState);
    replicator.flush();
    takeSent();
    replicator.confirmLeadership(channelLog, leaderState);
    replicator.confirmLeadership(channelLog, leaderState);
    t.strictSame(takeSent(), ['a: c more, 3 to 2', 'b: c more, 3 to 2'], 'each replica is asked once');
    const isConfirming = [2, 3].map((id) => {
      replicator.onReplicateAck(peer('a'), { kind: 'replicateAck', first: id, last: id, fits: true });
      return leaderState.isConfirming;
    });
    t.strictSame(isConfirming, [true, false]);
  },
);

t.test('Replicator: limits the concurrent full syncs per replica', async (t) => {
  const { replicator, createStream, ack, takeSent } = setup('a');
  for (const name of ['c', 'd', 'e', 'f', 'g']) {
    const { channelLog, leaderState } = createStream(name, 1);
    replicator.setReplicas(channelLog, leaderState, ['a']);
  }
  const first = (texts: string[]): string[] => texts.map((text) => text.slice(0, 4));
  t.strictSame(first(takeSent()), ['a: c', 'a: d']);
  ack('a');
  t.strictSame(first(takeSent()), ['a: e', 'a: f']);
  ack('a');
  t.strictSame(first(takeSent()), ['a: g']);
});

t.test('Replicator: serves an active log on its own report and ahead of idle logs', async (t) => {
  const { replicator, reports, createStream, takeSent } = setup('a');
  reports.answered = [];
  const all = [...'bcdefg'].map((name) => createStream(name, 1));
  for (const { channelLog, leaderState } of all) replicator.setReplicas(channelLog, leaderState, ['a']);
  const [f, g] = all.slice(-2);
  const activate = ({ channelLog, leaderState }: typeof f): void => {
    channelLog.waitingForLeader = [];
    replicator.expedite(channelLog, leaderState);
  };
  const synced = (): string[] => takeSent().map((text) => text[3]);
  activate(g);
  t.strictSame([synced(), reports.requested], [[], ['g']]);
  reports.answered = ['g'];
  replicator.pump('a');
  t.strictSame(synced(), ['g']);
  reports.answered = null;
  replicator.pump('a');
  t.strictSame(synced(), ['b'], 'idle logs fill the window');
  activate(f);
  t.strictSame(synced(), ['f']);
});

t.test('Replicator: starts no idle full sync while a large one is unacknowledged', async (t) => {
  const { replicator, createStream, add, ack, takeSent } = setup('a');
  for (const name of ['c', 'd']) {
    const { channelLog, leaderState } = createStream(name, 0);
    add(channelLog, 1, 600_000);
    replicator.setReplicas(channelLog, leaderState, ['a']);
  }
  t.strictSame(takeSent(), ['a: c full sync after 0, 1 to 1']);
  ack('a');
  t.strictSame(takeSent(), ['a: d full sync after 0, 1 to 1']);
});

t.test(
  'Replicator: asks a former replica to drop its log, and repeats the request until the log is gone',
  async (t) => {
    const { replicator, nodes, createStream, peer, ack, takeSent, counts } = setup('a', 'b');
    const { channelLog, leaderState } = createStream('c', 1);
    replicator.setReplicas(channelLog, leaderState, ['a']);
    ack('a');
    takeSent();
    replicator.setReplicas(channelLog, leaderState, ['b']);
    t.strictSame(takeSent(), ['b: c full sync after 0, 1 to 1']);
    replicator.synced('a');
    t.strictSame(takeSent(), [], 'the former replica keeps its log until its replacement has it');
    ack('b');
    t.strictSame(takeSent(), ['a: dropReplica']);
    t.strictSame([...leaderState.pendingDrops.keys()], ['a']);
    const report = {
      channel: 'c',
      epochHistory: [epoch('e-1')],
      lastOffset: 1,
      firstOffset: 1,
      notifyOffset: 0,
      purgedOffset: 0,
    };
    channelLog.replicaReports = new Map([[peer('a'), report]]);
    const ackDrop = (epoch = 'e-1/1'): void =>
      replicator.onDropReplicaAck(peer('a'), { kind: 'dropReplicaAck', channel: 'c', epoch });
    ackDrop('e-0');
    t.equal(leaderState.pendingDrops.size, 1, 'an acknowledgement from another epoch is ignored');
    ackDrop();
    t.strictSame([leaderState.pendingDrops.size, channelLog.replicaReports, counts()[0]], [0, null, 3]);
    ackDrop();
    t.equal(counts()[0], 3);
    replicator.dropReplica(channelLog, leaderState, 'a');
    replicator.dropReplica(channelLog, leaderState, 'a');
    t.strictSame(takeSent(), ['a: dropReplica'], 'the request is sent once per sync barrier');
    replicator.synced('a');
    t.strictSame(takeSent(), ['a: dropReplica'], 'the request is repeated after the next barrier');
    ackDrop();
    replicator.dropReplica(channelLog, leaderState, 'a');
    nodes.get('a')!.inView = false;
    replicator.setReplicas(channelLog, leaderState, ['b']);
    t.equal(leaderState.pendingDrops.size, 0, 'the drop completes if the peer leaves the view');
    replicator.dropReplica(channelLog, leaderState, 'a');
    t.strictSame([takeSent(), leaderState.pendingDrops.size], [['a: dropReplica'], 0]);
    nodes.get('a')!.inView = true;
    replicator.synced('a');
    channelLog.replicaReports = new Map([[peer('a'), report]]);
    replicator.setReplicas(channelLog, leaderState, ['b']);
    t.strictSame(takeSent(), ['a: dropReplica'], 'a reported log is dropped');
  },
);

t.test('Replicator: repeats the full sync after a session is lost', async (t) => {
  const { replicator, nodes, createStream, peer, ack, takeSent } = setup('a');
  const { channelLog, leaderState } = createStream('c', 2);
  replicator.setReplicas(channelLog, leaderState, ['a']);
  ack('a');
  takeSent();
  nodes.get('a')!.session = null;
  replicator.sessionLost(peer('a'), [channelLog]);
  t.strictSame([takeSent(), replicator.ackedByAll(channelLog, leaderState)], [[], null]);
  nodes.get('a')!.session = {};
  replicator.synced('a');
  t.strictSame(takeSent(), ['a: c full sync after 0, 1 to 2']);
});

t.test(
  'Replicator: splits a large log into frames and resyncs a replica whose next entry has been trimmed',
  async (t) => {
    const { replicator, nodes, createStream, add, ack, takeSent } = setup('a', 'b');
    const { channelLog, leaderState } = createStream('c', 0);
    add(channelLog, 3, 2_000_000);
    replicator.setReplicas(channelLog, leaderState, ['a', 'b']);
    const pieces = (nodeId: string): string[] =>
      ['full sync after 0, 1 to 1', 'more, 2 to 2', 'more, 3 to 3'].map((piece) => `${nodeId}: c ${piece}`);
    t.strictSame(takeSent(), [...pieces('a'), ...pieces('b')]);
    ack('a');
    ack('b');
    t.equal(replicator.ackedByAll(channelLog, leaderState), 3);
    nodes.get('b')!.session = null;
    add(channelLog, 3);
    replicator.appended(channelLog, leaderState);
    while (channelLog.firstOffset < 5) channelLog.log.shift();
    replicator.flush();
    t.strictSame(takeSent(), ['a: c full sync after 0, 5 to 6']);
    add(channelLog, 1);
    replicator.appended(channelLog, leaderState);
    replicator.flush();
    t.strictSame(takeSent(), ['a: c more, 7 to 7'], 'b has no session');
  },
);

t.test('Replicator: the acknowledgement of an earlier drop does not cover a log that was sent since', async (t) => {
  const { replicator, createStream, peer } = setup('a');
  const { channelLog, leaderState } = createStream('c', 1);
  channelLog.waitingForLeader = [];
  const drops = [];
  peer('a').sendQueue.sendUnsequenced = (frame) => frame.kind === 'dropReplica' && drops.push(frame);
  for (const replicas of [['a'], [], ['a'], []]) {
    replicator.setReplicas(channelLog, leaderState, replicas);
    replicator.synced('a');
  }
  const pendingAfter = (drop) => {
    replicator.onDropReplicaAck(peer('a'), { ...drop, kind: 'dropReplicaAck' });
    return leaderState.pendingDrops.size;
  };
  t.strictSame([drops[0], drops.at(-1)].map(pendingAfter), [1, 0]);
});
