import t from 'tap';
import type { ReplicaState, Replicate } from '../../../../src/core/frames/history.js';
import type { Frame } from '../../../../src/core/frames/index.js';
import { LeaderState } from '../../../../src/core/history/log/leader-state.js';
import { chunks } from '../../../../src/core/history/log/wire-entries.js';
import { InternalLogs } from '../../../../src/core/history/memory/internal-logs.js';
import { Replica } from '../../../../src/core/history/memory/replica.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { entry, epoch, stub, testContext, testPages, testStore } from '../fixtures.js';

/** Creates a replica. Node `b` leads the channels that start with `b`, and node `a` leads the others. */
function setup() {
  let now = 1000;
  const clock = { now: () => now, after: () => () => {}, defer: () => {} };
  const logs = testStore(clock);
  const sent: { to: string; frame: Frame }[] = [];
  const nodes = new Map(
    ['a', 'b'].map((nodeId) => {
      const send = (frame: Frame): void => void sent.push({ to: nodeId, frame });
      return [
        nodeId,
        {
          nodeId,
          session: {} as object | null,
          supports: () => true,
          sendQueue: { sendUnsequenced: send, sendControl: send },
        },
      ];
    }),
  );
  const peerOf = (nodeId: string): Peer | undefined => nodes.get(nodeId) as unknown as Peer | undefined;
  const closed: string[] = [];
  let flushes = 0;
  const ring = {
    replicas: (channel: string) => [channel.startsWith('mine') ? 'me' : channel.startsWith('b') ? 'b' : 'a', 'me'],
  };
  const replica = new Replica(
    testContext({ clock }),
    stub({
      logs,
      pages: testPages(),
      peers: { view: { ring }, find: peerOf },
      leadership: { close: ({ name }) => void closed.push(name) },
      host: { flusher: { flushHistorySoon: () => void flushes++ } },
    }),
  );
  let id = 0;
  const store = (by: string, count: number, more: Partial<Replicate> = {}): string => {
    const entries = Array.from({ length: count }, (_, i) => {
      return entry({ seq: i + 1, ageMs: 100 });
    });
    const frame = {
      channel: 'c',
      epoch: 'e-1',
      from: 1,
      entries,
      epochHistory: [],
      base: 0,
      size: 50,
      ttlMs: 1e6,
      notifyOffset: 0,
      purgedOffset: 0,
      droppedOrigin: '',
    };
    replica.onReplicate(peerOf(by)!, { kind: 'replicate', id: ++id, ...frame, ...more });
    const channelLog = logs.find(more.channel ?? 'c');
    return channelLog === undefined ? 'nothing' : `${channelLog.firstOffset} to ${channelLog.lastOffset}`;
  };
  const acks = (): string[] => {
    replica.flush();
    return sent
      .splice(0)
      .map(({ to, frame }) =>
        frame.kind === 'replicateAck' ? `${to}: ${frame.first} to ${frame.last} ${frame.fits}` : `${to}: ${frame.kind}`,
      );
  };
  const wait = (ms: number): void => {
    now += ms;
  };
  return { replica, logs, nodes, peerOf, sent, closed, store, acks, wait, flushes: () => flushes };
}

t.test('Replica: starts a log with a full sync and rejects entries that do not continue it', async (t) => {
  const { logs, closed, store, acks, flushes } = setup();
  t.equal(store('a', 2), 'nothing', 'an append without a log is rejected');
  t.strictSame(acks(), ['a: 1 to 1 false']);
  t.equal(store('a', 3, { epochHistory: [epoch('e-1')] }), '1 to 3');
  t.equal(store('a', 2, { from: 4, size: 40 }), '1 to 5');
  t.equal(logs.find('c')!.maxEntries, 40, 'the latest policy applies');
  t.equal(store('a', 2, { from: 7 }), '1 to 5');
  t.equal(store('a', 2, { from: 6, epoch: 'x-1' }), '1 to 5');
  t.equal(store('b', 2, { from: 6 }), '1 to 5', 'entries from a node that is not the leader are rejected');
  t.strictSame(acks(), ['a: 2 to 3 true', 'a: 4 to 5 false', 'b: 6 to 6 false']);
  t.ok(flushes() > 0);
  t.equal(store('a', 1, { epochHistory: [epoch('e-1'), epoch('f-1', 4)], base: 3, from: 4 }), '1 to 4');
  t.equal(
    store('a', 1, { epochHistory: [epoch('f-1')], base: 9, from: 10 }),
    '1 to 4',
    'a base beyond the end of the log is rejected',
  );
  t.strictSame(closed, ['c', 'c']);
});

t.test('Replica: does not send acknowledgements from an earlier session', async (t) => {
  const { nodes, store, acks } = setup();
  store('a', 1, { epochHistory: [epoch('e-1')] });
  nodes.get('a')!.session = {};
  store('a', 1, { from: 2 });
  t.strictSame(acks(), ['a: 2 to 2 true']);
});

t.test('Replica: drops its log only for the leader but sends it to any peer', async (t) => {
  const { replica, logs, peerOf, sent, closed, store, acks, wait } = setup();
  store('a', 2, { epochHistory: [epoch('e-1')] });
  acks();
  replica.onDropReplica(peerOf('b')!, { kind: 'dropReplica', channel: 'c', epoch: 'e-1' });
  t.strictSame(acks(), []);
  wait(500);
  replica.onFetchLog(peerOf('b')!, { kind: 'fetchLog', channel: 'c' });
  t.match(sent.pop()!.frame, {
    kind: 'fetchLogResponse',
    epochHistory: [{ epoch: 'e-1' }],
    lastOffset: 2,
    firstOffset: 1,
    entries: [{ ageMs: 600 }, { ageMs: 600 }],
  });
  closed.length = 0;
  replica.onDropReplica(peerOf('a')!, { kind: 'dropReplica', channel: 'c', epoch: 'e-1' });
  t.strictSame([acks(), closed], [['a: dropReplicaAck'], ['c']]);
  t.equal(logs.size, 0);
  replica.onFetchLog(peerOf('b')!, { kind: 'fetchLog', channel: 'c' });
  t.match(sent.pop()!.frame, {
    kind: 'fetchLogResponse',
    epochHistory: [],
    lastOffset: 0,
    firstOffset: 1,
    entries: [],
  });
  t.equal(logs.size, 0);
});

t.test('Replica: sends a large log in several frames, each with its first offset', async (t) => {
  const { replica, peerOf, sent, store, acks } = setup();
  const data = new Uint8Array(300_000);
  const entries = [1, 2, 3].map((seq) => entry({ seq, data }));
  store('a', 0, { epochHistory: [epoch('e-1')], entries });
  acks();
  replica.onFetchLog(peerOf('b')!, { kind: 'fetchLog', channel: 'c' });
  t.match(
    sent.map(({ frame }) => frame),
    [
      { lastOffset: 3, firstOffset: 1, entries: { length: 2 } },
      { lastOffset: 3, firstOffset: 3, entries: { length: 1 } },
    ],
  );
});

t.test('Replica: reports its logs to each leader in frames of 500', async (t) => {
  const { replica, logs, nodes, peerOf, sent, closed, store } = setup();
  for (let i = 0; i < 501; i++) store('a', 1, { channel: `c${i}`, epochHistory: [epoch('e-1')] });
  store('b', 1, { channel: 'b', epochHistory: [epoch('e-1')], notifyOffset: 1 });
  logs.resetLog(logs.get('mine'), [epoch('e-1')], 0, 1);
  logs.get('blank');
  closed.length = 0;
  const reportTo = (only: Peer | null): string[] => {
    sent.length = 0;
    for (const _ of replica.reportState(only));
    return sent.map(({ to, frame }) => `${to} ${(frame as ReplicaState).entries.length}`);
  };
  t.strictSame(reportTo(null), ['a 500', 'a 1', 'b 1']);
  t.equal(closed.length, 502);
  t.match((sent.at(-1)!.frame as ReplicaState).entries, [
    { channel: 'b', lastOffset: 1, firstOffset: 1, notifyOffset: 1 },
  ]);
  t.strictSame(reportTo(peerOf('b')!), ['b 1']);
  nodes.get('a')!.session = null;
  t.strictSame(reportTo(null), ['b 1']);
});

t.test('Replica: keeps the notification offset of retained entries in a full sync', async (t) => {
  const { logs, store, acks } = setup();
  store('a', 5, { epochHistory: [epoch('e-1')], size: 40, ttlMs: 500, notifyOffset: 3 });
  const channelLog = logs.find('c')!;
  t.strictSame([channelLog.notifyOffset, channelLog.maxEntries, channelLog.ttlMs], [3, 40, 500]);
  t.equal(
    store('a', 1, { epochHistory: [epoch('e-1'), epoch('f-1', 6)], from: 6, base: 5, notifyOffset: 2 }),
    '1 to 6',
  );
  t.equal(channelLog.notifyOffset, 3, 'the later notification offset wins');
  store('a', 1, { epochHistory: [epoch('e-1'), epoch('f-1', 6)], from: 2, base: 1, notifyOffset: 1 });
  t.equal(channelLog.notifyOffset, 2, 'the offset does not cover replaced entries');
  t.equal(
    store('a', 0, { epochHistory: [epoch('e-1')], from: 4, base: 3 }),
    '1 to 2',
    'a base beyond the end of the log is rejected',
  );
  t.equal(store('a', 0, { channel: 'd', epochHistory: [epoch('e-1')], from: 2, base: 1 }), 'nothing');
  t.strictSame(acks(), ['a: 1 to 3 true', 'a: 4 to 5 false']);
});

t.test('Replica: passes the notification offset between former leaders, the leader and replicas', async (t) => {
  const { replica, logs, peerOf, sent, store } = setup();
  const replicated: number[] = [];
  const internalLogs = new InternalLogs(
    stub({
      logs,
      leadership: { leaderStateOf: ({ leaderState }) => leaderState },
      replicator: { replicateCursor: ({ notifyOffset }) => void replicated.push(notifyOffset) },
      replicasOf: () => ['a'],
      peers: { find: peerOf },
    }),
  );
  store('a', 5, { epochHistory: [epoch('e-1')], notifyOffset: 2 });
  const channelLog = logs.find('c')!;
  const notify = (by: string, notifyOffset: number, name = 'e-1'): number => {
    replica.onNotifyOffset(peerOf(by)!, { kind: 'notifyOffset', channel: 'c', epoch: name, notifyOffset });
    return channelLog.notifyOffset;
  };
  t.strictSame(
    [notify('a', 4), notify('a', 5, 'x-1'), notify('a', 3)],
    [4, 4, 3],
    'the offset from the leader is authoritative',
  );
  t.strictSame(
    [notify('b', 5), notify('b', 4), notify('b', 8), notify('b', 6, 'x-1')],
    [5, 5, 5, 5],
    'other nodes can only advance the offset within the log',
  );
  const report = {
    channel: 'c',
    epochHistory: [epoch('e-1')],
    lastOffset: 9,
    firstOffset: 1,
    notifyOffset: 3,
    purgedOffset: 0,
  };
  channelLog.replicaReports = new Map([[peerOf('b')!, report]]);
  notify('b', 9);
  t.equal(channelLog.replicaReports.get(peerOf('b')!)!.notifyOffset, 9, 'the report of the peer is updated');
  replica.onNotifyOffset(peerOf('b')!, { kind: 'notifyOffset', channel: 'unknown', epoch: 'e-1', notifyOffset: 1 });
  t.equal(logs.find('unknown'), undefined);

  sent.length = 0;
  internalLogs.advanceCursor('c', { epoch: 'e-1', offset: 5 });
  t.equal(channelLog.notifyOffset, 6);
  t.strictSame(sent, [{ to: 'a', frame: { kind: 'notifyOffset', channel: 'c', epoch: 'e-1', notifyOffset: 6 } }]);
  internalLogs.advanceCursor('c', { epoch: 'x-1', offset: 7 });
  t.equal(channelLog.notifyOffset, 6, 'a position from another history is ignored');
  const leaderState = new LeaderState('e-1', 5);
  leaderState.ready = true;
  channelLog.leaderState = leaderState;
  sent.length = 0;
  internalLogs.advanceCursor('c', { epoch: 'e-1', offset: 4 });
  const led = internalLogs.ledChannelLog('c')!;
  internalLogs.setCursor(led, 6);
  t.strictSame(replicated, [6], 'an unchanged offset is not replicated');
  internalLogs.setCursor(led, 0);
  t.strictSame([replicated, channelLog.notifyOffset, sent], [[6, 0], 0, []]);
});

t.test('Replica: applies the purge offset until a reset reuses the offsets', async (t) => {
  const { store } = setup();
  const epochHistory = [epoch('e-1')];
  t.equal(store('a', 5, { epochHistory }), '1 to 5');
  t.equal(store('a', 0, { from: 6, purgedOffset: 3 }), '4 to 5');
  t.equal(store('a', 1, { from: 6, purgedOffset: 3 }), '4 to 6');
  t.equal(
    store('a', 1, { epochHistory, base: 6, from: 7, purgedOffset: 5 }),
    '6 to 7',
    'a full sync applies the purge offset',
  );
  t.equal(store('a', 2, { epochHistory: [epoch('f-1')], epoch: 'f-1' }), '1 to 2');
});

t.test('chunks: splits entries by size, preserves their order and returns at least one chunk', async (t) => {
  const entries = (count: number, bytes: number) =>
    Array.from({ length: count }, (_, seq) => entry({ seq, data: new Uint8Array(bytes) }));
  t.strictSame(chunks([]), [[]]);
  t.equal(chunks(entries(1000, 10)).length, 1);
  const all = entries(50, 100_000);
  const parts = chunks(all);
  t.strictSame(
    parts.map((part) => part.length),
    [6, 6, 6, 6, 6, 6, 6, 6, 2],
  );
  t.strictSame(parts.flat(), all);
});

t.test(
  'Replica: refuses the delayed full sync and drop request of a leader that has regained the channel',
  async (t) => {
    const { replica, logs, peerOf, store, acks } = setup();
    const leader = Object.assign(peerOf('a')!, { announcementsSent: 3 });
    const drop = (seenViews: number) =>
      replica.onDropReplica(leader, { kind: 'dropReplica', channel: 'c', epoch: 'e-1', seenViews });
    t.equal(store('a', 9, { epochHistory: [epoch('e-1'), epoch('f-1', 4)], seenViews: 3 }), '1 to 9');
    t.equal(store('a', 5, { epochHistory: [epoch('e-1')], seenViews: 1 }), '1 to 9');
    drop(1);
    t.equal(logs.find('c')?.lastOffset, 9);
    t.strictSame(acks(), ['a: 1 to 1 true', 'a: 2 to 2 false']);
    drop(3);
    t.equal(logs.find('c'), undefined);
  },
);
