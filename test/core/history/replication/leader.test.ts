
import t from 'tap';
import { Leader } from '../../../../src/core/history/replication/leader.js';
import {
  type AppendResult,
  LeaderState,
  type ReplicaProgress,
} from '../../../../src/core/history/replication/leader-state.js';
import type { Stream } from '../../../../src/core/history/storage/stream.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { awakeStreams, epoch, stubHistory, testContext } from '../kept.js';

/** Creates the leader of channel `c`. `all.acked` is the last offset that all other replicas have. */
function leading(historyQueueBytes = 1e9) {
  const streams = awakeStreams();
  const all = { have: 0 as number | null, mine: true, started: 0, appends: 0, during: () => {} };
  const delivered: string[] = [];
  const took: { lead: LeaderState | null } = { lead: null };
  const stream = streams.get('c');
  const sequencer = new Leader(
    testContext({ meter: { count: () => void all.appends++, observe: () => {} }, tuning: { historyQueueBytes } }),
    stubHistory({
      streams,
      replicator: { ackedByAll: () => all.have, appended: () => {}, removed: () => {} },
      leadership: {
        leadOf: (one: Stream) => {
          one.lead = took.lead;
          return took.lead;
        },
        isMine: () => all.mine,
        start: () => void all.started++,
      },
      node: {
        router: {
          publish: ({ position, data }, done) => {
            all.during();
            delivered.push(`${position!.offset}: ${data.length}`);
            done!({ success: 3, fail: 1, unconfirmed: [] });
            return null;
          },
        },
      },
      leadershipBegan: () => void delivered.push('began'),
      presence: { committed: () => true },
      peers: { view: { members: [{ boot: 1 }, { boot: 2 }] } },
    }),
  );
  const results: string[] = [];
  const append = (
    seq: number,
    more: { key?: string; after?: number; bytes?: number; by?: number; size?: number } = {},
  ): void => {
    const { key = '', after = 0, bytes = 1, by, size = 100 } = more;
    const request = {
      channel: 'c',
      key,
      binary: false,
      data: new Uint8Array(bytes),
      seq,
      after,
      size,
      ttlMs: 1e6,
      headers: '',
    };
    const peer = by === undefined ? null : ({ record: { boot: by } } as Peer);
    const answer = ({ outcome, offset, success }: AppendResult): void =>
      void results.push(`${seq} ${outcome} ${offset} ${success}`);
    sequencer.append(peer, request, answer);
  };
  const lead = (): void => {
    streams.resetLog(stream, [epoch('e-1')], 0, 1);
    took.lead = new LeaderState('e-1', 0);
    took.lead.replicaIds = ['other'];
    stream.lead = took.lead;
  };
  const have = (offset: number | null): string[] => {
    all.have = offset;
    sequencer.commit(stream);
    return delivered.splice(0);
  };
  const told = (): string[] => results.splice(0);
  return { sequencer, streams, stream, all, took, append, lead, have, told };
}

t.test('Leader: delivers entries in order once all replicas have them and returns their positions', async (t) => {
  const { append, lead, have, told, took, stream } = leading();
  lead();
  for (const seq of [1, 2, 3]) append(seq, { bytes: seq });
  t.strictSame([have(null), told()], [[], []]);
  t.strictSame(
    [have(2), told()],
    [
      ['began', '1: 1', '2: 2'],
      ['1 accepted 1 3', '2 accepted 2 3'],
    ],
  );
  t.strictSame([have(2), told()], [[], []]);
  took.lead!.mustForget('x', null);
  t.strictSame(have(3), [], 'nothing is delivered while a drop is pending');
  took.lead!.forgot('x');
  t.strictSame([have(3), told()], [['3: 3'], ['3 accepted 3 3']]);
  t.equal(stream.lastOffset, 3);
});

t.test('Leader: detects duplicates by idempotency key, or else by publisher and sequence number', async (t) => {
  const { append, lead, have, told } = leading();
  lead();
  append(1, { key: 'k' });
  append(1, { key: 'k', by: 5 });
  append(1, { key: 'k' });
  have(1);
  t.strictSame(told(), ['1 known 1 0', '1 accepted 1 3', '1 accepted 1 3'], 'a retry receives the original delivery counts');
  append(2, { key: 'k', by: 5 });
  append(2, { by: 7 });
  have(2);
  append(2, { by: 7 });
  append(1, { by: 7 });
  t.strictSame(told(), ['2 known 1 0', '2 accepted 2 3', '2 known 2 0', '1 known 0 0']);
});

t.test('Leader: reports a duplicate of an inherited entry only after that entry is replicated', async (t) => {
  const { took, append, lead, have, told } = leading();
  lead();
  append(1, { key: 'k' });
  took.lead = new LeaderState('e-2', 1);
  append(1, { key: 'k', by: 5 });
  t.strictSame(told(), []);
  have(1);
  t.strictSame(told(), ['1 known 1 0']);
});

t.test('Leader: refuses a publish that arrives before its predecessor', async (t) => {
  const { append, lead, have, told } = leading();
  lead();
  append(2, { after: 1 });
  append(1);
  append(3, { after: 2 });
  append(2, { after: 1 });
  have(5);
  t.strictSame(told(), ['2 refused 0 0', '3 refused 0 0', '1 accepted 1 3', '2 accepted 2 3']);
  append(4, { after: 1 });
  have(5);
  t.strictSame(told(), ['4 accepted 3 3'], 'a skipped sequence number is allowed');
});

t.test('Leader: delivers the entries that the previous leader had not delivered and responds to their retries', async (t) => {
  const { sequencer, stream, took, append, lead, have, told } = leading();
  lead();
  for (const seq of [1, 2, 3]) append(seq, { by: 7, bytes: seq });
  const next = new LeaderState('f-1', 3);
  Object.assign(next, { others: ['other'] });
  sequencer.resume(stream, next, 1);
  took.lead = next;
  append(3, { by: 7, bytes: 3 });
  append(1, { by: 7, bytes: 1 });
  t.strictSame([have(2), told()], [[], []], 'nothing is delivered until the inherited log is replicated');
  t.strictSame(
    [have(3), told()],
    [
      ['began', '2: 2', '3: 3'],
      ['1 known 1 0', '3 accepted 3 3'],
    ],
  );
});

t.test('Leader: limits the bytes of uncommitted entries, including 200 bytes of overhead each', async (t) => {
  const { sequencer, took, append, lead, have, told } = leading(500);
  lead();
  append(1, { bytes: 150 });
  append(2, { bytes: 100 });
  append(3);
  t.strictSame(told(), ['3 refused 0 0']);
  have(1);
  append(4, { bytes: 100 });
  t.strictSame(told(), ['1 accepted 1 3']);
  sequencer.refuse(took.lead!);
  t.strictSame(told(), ['2 refused 0 0', '4 refused 0 0']);
  append(5, { bytes: 100 });
  append(6, { bytes: 100 });
  t.strictSame(told(), []);
});

t.test('Leader: parks a publish until it is ready, and refuses it if another node is the leader', async (t) => {
  const { sequencer, stream, all, append, lead, have, told } = leading();
  append(1);
  append(2);
  t.equal(all.started, 1);
  t.strictSame(told(), []);
  lead();
  sequencer.unpark(stream);
  have(2);
  t.strictSame(told(), ['1 accepted 1 3', '2 accepted 2 3']);
  const other = leading();
  other.all.mine = false;
  other.append(1);
  t.strictSame([other.told(), other.streams.size], [['1 refused 0 0'], 0], 'no stream is left behind');
  const full = leading();
  for (let i = 0; i < 4097; i++) full.append(i + 1);
  t.strictSame(full.told(), ['4097 refused 0 0']);
});

t.test('Leader: retains uncommitted entries and applies the policy of the latest publish', async (t) => {
  const { stream, all, append, lead, have } = leading();
  lead();
  for (const seq of [1, 2, 3, 4]) append(seq, { size: 2 });
  t.strictSame([stream.firstOffset, all.appends], [1, 4]);
  have(3);
  t.equal(stream.firstOffset, 2, 'the uncommitted entry does not displace a committed one');
  append(5, { size: 9 });
  append(6);
  t.equal(stream.maxEntries, 100);
});

t.test('Leader: delivers a message published during a delivery after that delivery', async (t) => {
  const { all, took, append, lead, have } = leading();
  lead();
  took.lead!.replicaIds = [];
  all.have = 9;
  all.during = () => {
    all.during = () => {};
    append(2, { bytes: 2 });
  };
  append(1);
  t.strictSame(have(9), ['began', '1: 1', '2: 2']);
});

t.test('Leader: refuses a duplicate of an uncommitted entry when that entry is refused', async (t) => {
  const { sequencer, took, append, lead, have, told } = leading();
  lead();
  append(1, { key: 'a' });
  append(2, { key: 'b' });
  append(8, { key: 'b', by: 5 });
  have(1);
  t.strictSame(told(), ['1 accepted 1 3']);
  sequencer.refuse(took.lead!);
  t.strictSame(told(), ['2 refused 0 0', '8 refused 0 0']);
});

t.test('Leader: replicates and limits the entries that it writes itself', async (t) => {
  const { sequencer, stream, took, lead, have } = leading(250);
  lead();
  const write = (bytes: number): boolean =>
    sequencer.write(stream, took.lead!, new Uint8Array(bytes), { size: 7, ttlMs: 5000 });
  t.strictSame([write(3), write(60), write(1)], [true, true, false]);
  t.strictSame([stream.maxEntries, stream.ttlMs], [7, 5000]);
  t.match(stream.log.from(1), [
    { key: '', by: 0, seq: 0, binary: false },
    { by: 0, seq: 0 },
  ]);
  t.strictSame(have(2), ['began', '1: 3', '2: 60']);
  t.ok(write(1));
});

t.test('Leader: remembers the sequence numbers of departed processes only while their entries are in the log', async (t) => {
  const { append, lead, have, told, took } = leading();
  lead();
  append(1, { by: 1, size: 3 });
  for (let by = 3; by < 100; by++) {
    append(1, { by, size: 3 });
    have(by - 1);
  }
  t.strictSame([...took.lead!.last!.keys()], [1, 96, 97, 98, 99]);
  told();
  append(1, { by: 1 });
  append(1, { by: 99 });
  t.strictSame(told(), ['1 known 0 0', '1 known 98 0'], 'retries from current and recent members are still detected');
});

t.test('Leader: completes a purge when all replicas acknowledge it, and keeps uncommitted entries and sequence numbers', async (t) => {
  const { sequencer, stream, append, lead, have, told, took } = leading();
  lead();
  const { lead: led } = took;
  const copy = { purgedOffset: 0 } as ReplicaProgress;
  led!.progress = [copy];
  const removed: boolean[] = [];
  const remove = (): void => sequencer.remove(stream, led!, led!.committed, (isGone) => removed.push(isGone));
  for (const seq of [1, 2, 3]) append(seq);
  have(2);
  told();
  led!.last = null;
  remove();
  t.strictSame([stream.firstOffset, stream.lastOffset, removed], [3, 3, []]);
  t.strictSame([have(3), removed], [['3: 1'], []], 'the purge waits for the replica');
  copy.purgedOffset = 2;
  led!.mustForget('x', null);
  have(3);
  t.strictSame(removed, [], 'the purge waits for the pending drop');
  led!.forgot('x');
  have(3);
  t.strictSame(removed, [true]);
  told();
  append(2);
  t.strictSame(told(), ['2 known 0 0'], 'a retry of a purged entry is still a duplicate');
  removed.length = 0;
  for (let i = 0; i < 4097; i++) remove();
  t.strictSame(removed, [false], 'the number of pending purges is limited');
  sequencer.refuse(led!);
  t.strictSame([removed.length, removed.includes(true)], [4097, false], 'pending purges fail when the leader steps down');
});
