
import t from 'tap';
import type { Frame } from '../../../../src/core/frames/index.js';
import { LeaderState } from '../../../../src/core/history/replication/leader-state.js';
import { Replicator } from '../../../../src/core/history/replication/replicator.js';
import type { Stream } from '../../../../src/core/history/storage/stream.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { awakeStreams, entry, epoch, stubHistory, testContext } from '../kept.js';

/**
 * Creates a leader with peers `a` and `b`, of which those in `synced` have reported their logs. Each peer allows two
 * concurrent full syncs.
 */
function copying(...synced: string[]) {
  const streams = awakeStreams();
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
          const what = frame.epochHistory.length > 0 ? `whole after ${frame.base}` : 'more';
          sent.push(`${nodeId}: ${frame.channel} ${what}, ${frame.from} to ${frame.from + frame.entries.length - 1}`);
        } else if (frame.kind === 'notifyOffset') sent.push(`${nodeId}: told ${frame.notifyOffset}`);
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
          session: {} as object | null,
          outbox: { sendUnsequenced },
        },
      ];
    }),
  );
  const known = new Set(synced);
  let progress = 0;
  let flushes = 0;
  const copies = new Replicator(
    testContext({ tuning: { historyCopies: 2 } }),
    stubHistory({
      peers: { digest: 'd', find: (nodeId) => nodes.get(nodeId) as unknown as Peer | undefined },
      leader: { commit: () => void progress++ },
      node: { turn: { gatherSoon: () => void flushes++ } },
      replica: { toWireEntries: (entries) => entries as never },
    }),
  );
  const add = (stream: Stream, count: number, bytes = 1): void => {
    const data = new Uint8Array(bytes);
    for (let i = 0; i < count; i++) streams.append(stream, entry({ seq: stream.lastOffset + 1, data }));
  };
  const lead = (name: string, count: number): { stream: Stream; lead: LeaderState } => {
    const stream = streams.get(name);
    streams.resetLog(stream, [epoch('e-1')], 0, 1);
    add(stream, count);
    stream.lead = new LeaderState('e-1', count);
    return { stream, lead: stream.lead };
  };
  const peer = (nodeId: string): Peer => nodes.get(nodeId) as unknown as Peer;
  const stored = (nodeId: string, fits = true): void => {
    const all = ids.get(nodeId)!.splice(0);
    copies.onStored(peer(nodeId), { kind: 'replicateAck', first: all[0], last: all.at(-1)!, fits });
  };
  const told = (): string[] => sent.splice(0);
  const counts = (): number[] => [progress, flushes];
  return { copies, nodes, known, lead, add, peer, stored, told, counts };
}

t.test('Replicator: repeats a full sync only once if a rejection covers frames that were never sent', async (t) => {
  const { copies, lead: leadOf, peer, told } = copying('a');
  const { stream, lead } = leadOf('c', 5);
  copies.setReplicas(stream, lead, ['a']);
  told();
  copies.onStored(peer('a'), { kind: 'replicateAck', first: 1, last: 1e9, fits: false });
  t.strictSame(told(), ['a: c whole after 0, 1 to 5']);
});

t.test('Replicator: sends a full sync after the sync barrier and then only new entries', async (t) => {
  const { copies, known, lead: leadOf, add, stored, told, counts } = copying();
  const { stream, lead } = leadOf('c', 5);
  copies.setReplicas(stream, lead, ['a']);
  t.strictSame([told(), copies.ackedByAll(stream, lead)], [[], null]);
  known.add('a');
  copies.synced('a');
  copies.synced('a');
  t.strictSame(told(), ['a: c whole after 0, 1 to 5']);
  t.equal(copies.ackedByAll(stream, lead), 0);
  stored('a');
  t.strictSame([copies.ackedByAll(stream, lead), ...counts()], [5, 1, 0]);
  add(stream, 2);
  copies.appended(stream, lead);
  copies.appended(stream, lead);
  t.strictSame([told(), ...counts()], [[], 1, 1]);
  copies.flush();
  copies.flush();
  t.strictSame(told(), ['a: c more, 6 to 7']);
  t.equal(copies.ackedByAll(stream, lead), 5);
  stored('a');
  t.equal(copies.ackedByAll(stream, lead), 7);
  copies.told(stream, lead);
  t.strictSame(told(), ['a: told 0']);
});

t.test('Replicator: sends only the missing entries to a replica that has a prefix, and otherwise the full log', async (t) => {
  const after = (lastOffset: number, name = 'e-1', gone = 0): string[] => {
    const { copies, lead: leadOf, peer, told } = copying('a');
    const { stream, lead } = leadOf('c', 5);
    for (let i = 0; i < gone; i++) stream.log.shift();
    stream.replicaReports = new Map([
      [
        peer('a'),
        { channel: 'c', epochHistory: [epoch(name)], lastOffset, firstOffset: 1, notifyOffset: 0, purgedOffset: 0 },
      ],
    ]);
    copies.setReplicas(stream, lead, ['a']);
    t.equal(stream.replicaReports, null);
    return told();
  };
  t.strictSame(after(3), ['a: c whole after 3, 4 to 5']);
  t.strictSame(after(5), ['a: c whole after 5, 6 to 5']);
  t.strictSame(after(3, 'x-1'), ['a: c whole after 0, 1 to 5']);
  t.strictSame(after(0), ['a: c whole after 0, 1 to 5']);
  t.strictSame(after(2, 'e-1', 2), ['a: c whole after 2, 3 to 5']);
  t.strictSame(after(1, 'e-1', 2), ['a: c whole after 0, 3 to 5'], 'the missing entries have been trimmed');
});

t.test('Replicator: reports the lowest acknowledged offset and repeats the full sync after a rejection', async (t) => {
  const { copies, lead: leadOf, add, stored, told } = copying('a', 'b');
  const { stream, lead } = leadOf('c', 1);
  copies.setReplicas(stream, lead, ['a', 'b']);
  t.strictSame(told(), ['a: c whole after 0, 1 to 1', 'b: c whole after 0, 1 to 1']);
  stored('a');
  t.equal(copies.ackedByAll(stream, lead), 0);
  stored('b');
  t.equal(copies.ackedByAll(stream, lead), 1);
  add(stream, 1);
  copies.appended(stream, lead);
  copies.flush();
  t.strictSame(told(), ['a: c more, 2 to 2', 'b: c more, 2 to 2']);
  stored('a');
  stored('b', false);
  t.strictSame([told(), copies.ackedByAll(stream, lead)], [['b: c whole after 0, 1 to 2'], 0]);
  stored('b');
  t.equal(copies.ackedByAll(stream, lead), 2);
});

t.test('Replicator: does not treat the acknowledgement of an earlier frame as a confirmation of leadership', async (t) => {
  const { copies, lead: leadOf, add, peer, stored, told } = copying('a', 'b');
  const { stream, lead } = leadOf('c', 1);
  copies.setReplicas(stream, lead, ['a', 'b']);
  for (const nodeId of ['a', 'b']) stored(nodeId);
  add(stream, 1);
  copies.appended(stream, lead);
  copies.flush();
  told();
  copies.confirmLeadership(stream, lead);
  copies.confirmLeadership(stream, lead);
  t.strictSame(told(), ['a: c more, 3 to 2', 'b: c more, 3 to 2'], 'each replica is asked once');
  const isDoubted = [2, 3].map((id) => {
    copies.onStored(peer('a'), { kind: 'replicateAck', first: id, last: id, fits: true });
    return lead.isDoubted;
  });
  t.strictSame(isDoubted, [true, false]);
});

t.test('Replicator: limits the concurrent full syncs per replica', async (t) => {
  const { copies, lead: leadOf, stored, told } = copying('a');
  for (const name of ['c', 'd', 'e', 'f', 'g']) {
    const { stream, lead } = leadOf(name, 1);
    copies.setReplicas(stream, lead, ['a']);
  }
  const first = (texts: string[]): string[] => texts.map((text) => text.slice(0, 4));
  t.strictSame(first(told()), ['a: c', 'a: d']);
  stored('a');
  t.strictSame(first(told()), ['a: e', 'a: f']);
  stored('a');
  t.strictSame(first(told()), ['a: g']);
});

t.test('Replicator: asks a former replica to drop its log, and repeats the request until the log is gone', async (t) => {
  const { copies, nodes, lead: leadOf, peer, stored, told, counts } = copying('a', 'b');
  const { stream, lead } = leadOf('c', 1);
  copies.setReplicas(stream, lead, ['a']);
  stored('a');
  told();
  copies.setReplicas(stream, lead, ['b']);
  t.strictSame(told(), ['a: dropReplica', 'b: c whole after 0, 1 to 1']);
  t.strictSame([...lead.pendingDrops.keys()], ['a']);
  const have = {
    channel: 'c',
    epochHistory: [epoch('e-1')],
    lastOffset: 1,
    firstOffset: 1,
    notifyOffset: 0,
    purgedOffset: 0,
  };
  stream.replicaReports = new Map([[peer('a'), have]]);
  copies.onForgot(stream, lead, peer('a'));
  t.strictSame([lead.pendingDrops.size, stream.replicaReports, counts()[0]], [0, null, 2]);
  copies.onForgot(stream, lead, peer('a'));
  t.equal(counts()[0], 2);
  copies.dropReplica(stream, lead, 'a');
  t.strictSame(told(), ['a: dropReplica']);
  nodes.get('a')!.session = {};
  stream.replicaReports = new Map([[peer('a'), have]]);
  copies.synced('a');
  t.strictSame(told(), ['a: dropReplica'], 'the request is repeated while the peer reports a log');
  const other = leadOf('d', 1);
  copies.setReplicas(other.stream, other.lead, ['a']);
  t.strictSame([told(), lead.pendingDrops.size], [['a: d whole after 0, 1 to 1'], 1], 'the request is sent once per session');
  stream.replicaReports = null;
  copies.synced('a');
  t.equal(lead.pendingDrops.size, 0, 'the drop completes if the peer reports no log');
  copies.dropReplica(stream, lead, 'a');
  nodes.get('a')!.inView = false;
  copies.setReplicas(stream, lead, ['b']);
  t.equal(lead.pendingDrops.size, 0, 'the drop completes if the peer leaves the view');
  copies.dropReplica(stream, lead, 'a');
  t.strictSame([told(), lead.pendingDrops.size], [['a: dropReplica'], 0]);
  nodes.get('a')!.inView = true;
  stream.replicaReports = new Map([[peer('a'), have]]);
  copies.setReplicas(stream, lead, ['b']);
  t.strictSame(told(), ['a: dropReplica'], 'a reported log is dropped');
});

t.test('Replicator: repeats the full sync after a session is lost', async (t) => {
  const { copies, nodes, lead: leadOf, peer, stored, told } = copying('a');
  const { stream, lead } = leadOf('c', 2);
  copies.setReplicas(stream, lead, ['a']);
  stored('a');
  told();
  nodes.get('a')!.session = null;
  copies.sessionLost(peer('a'), [stream]);
  t.strictSame([told(), copies.ackedByAll(stream, lead)], [[], null]);
  nodes.get('a')!.session = {};
  copies.synced('a');
  t.strictSame(told(), ['a: c whole after 0, 1 to 2']);
});

t.test('Replicator: splits a large log into frames and resyncs a replica whose next entry has been trimmed', async (t) => {
  const { copies, nodes, lead: leadOf, add, stored, told } = copying('a', 'b');
  const { stream, lead } = leadOf('c', 0);
  add(stream, 3, 2_000_000);
  copies.setReplicas(stream, lead, ['a', 'b']);
  const pieces = (nodeId: string): string[] =>
    ['whole after 0, 1 to 1', 'more, 2 to 2', 'more, 3 to 3'].map((piece) => `${nodeId}: c ${piece}`);
  t.strictSame(told(), [...pieces('a'), ...pieces('b')]);
  stored('a');
  stored('b');
  t.equal(copies.ackedByAll(stream, lead), 3);
  nodes.get('b')!.session = null;
  add(stream, 3);
  copies.appended(stream, lead);
  while (stream.firstOffset < 5) stream.log.shift();
  copies.flush();
  t.strictSame(told(), ['a: c whole after 0, 5 to 6']);
  add(stream, 1);
  copies.appended(stream, lead);
  copies.flush();
  t.strictSame(told(), ['a: c more, 7 to 7'], 'b has no session');
});
