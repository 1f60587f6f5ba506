/** How a stream's entries get their places, and when they are delivered. */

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

/** A sequencer of `c`; `all.have` is the last offset that all other keepers have. */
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

t.test('an entry is delivered when all keepers have it, in order, and its publisher hears its place', async (t) => {
  const { append, lead, have, told, took, stream } = leading();
  lead();
  for (const seq of [1, 2, 3]) append(seq, { bytes: seq });
  t.same([have(null), told()], [[], []]);
  t.same(
    [have(2), told()],
    [
      ['began', '1: 1', '2: 2'],
      ['1 accepted 1 3', '2 accepted 2 3'],
    ],
  );
  t.same([have(2), told()], [[], []]);
  took.lead!.mustForget('x', null);
  t.same(have(3), [], 'somebody has a copy who may have none');
  took.lead!.forgot('x');
  t.same([have(3), told()], [['3: 3'], ['3 accepted 3 3']]);
  t.equal(stream.lastOffset, 3);
});

t.test('what was published already is known, under its key from anybody, and else by its number', async (t) => {
  const { append, lead, have, told } = leading();
  lead();
  append(1, { key: 'k' });
  append(1, { key: 'k', by: 5 });
  append(1, { key: 'k' });
  have(1);
  t.same(told(), ['1 known 1 0', '1 accepted 1 3', '1 accepted 1 3'], 'the same try hears of its own delivery');
  append(2, { key: 'k', by: 5 });
  append(2, { by: 7 });
  have(2);
  append(2, { by: 7 });
  append(1, { by: 7 });
  t.same(told(), ['2 known 1 0', '2 accepted 2 3', '2 known 2 0', '1 known 0 0']);
});

t.test('what was published to the sequencer before is known when all keepers have it', async (t) => {
  const { took, append, lead, have, told } = leading();
  lead();
  append(1, { key: 'k' });
  took.lead = new LeaderState('e-2', 1);
  append(1, { key: 'k', by: 5 });
  t.same(told(), []);
  have(1);
  t.same(told(), ['1 known 1 0']);
});

t.test('a publish that comes before the one before it is refused', async (t) => {
  const { append, lead, have, told } = leading();
  lead();
  append(2, { after: 1 });
  append(1);
  append(3, { after: 2 });
  append(2, { after: 1 });
  have(5);
  t.same(told(), ['2 refused 0 0', '3 refused 0 0', '1 accepted 1 3', '2 accepted 2 3']);
  append(4, { after: 1 });
  have(5);
  t.same(told(), ['4 accepted 3 3'], 'the one between had its answer sooner');
});

t.test('what the sequencer before had not delivered is, and its publisher hears of that', async (t) => {
  const { sequencer, stream, took, append, lead, have, told } = leading();
  lead();
  for (const seq of [1, 2, 3]) append(seq, { by: 7, bytes: seq });
  const next = new LeaderState('f-1', 3);
  Object.assign(next, { others: ['other'] });
  sequencer.resume(stream, next, 1);
  took.lead = next;
  append(3, { by: 7, bytes: 3 });
  append(1, { by: 7, bytes: 1 });
  t.same([have(2), told()], [[], []], 'its keepers have nothing before they have all');
  t.same(
    [have(3), told()],
    [
      ['began', '2: 2', '3: 3'],
      ['1 known 1 0', '3 accepted 3 3'],
    ],
  );
});

t.test('what waits for the keepers is bounded in bytes, 200 for each entry and its own', async (t) => {
  const { sequencer, took, append, lead, have, told } = leading(500);
  lead();
  append(1, { bytes: 150 });
  append(2, { bytes: 100 });
  append(3);
  t.same(told(), ['3 refused 0 0']);
  have(1);
  append(4, { bytes: 100 });
  t.same(told(), ['1 accepted 1 3']);
  sequencer.refuse(took.lead!);
  t.same(told(), ['2 refused 0 0', '4 refused 0 0']);
  append(5, { bytes: 100 });
  append(6, { bytes: 100 });
  t.same(told(), []);
});

t.test('a publish waits until this node leads, or is refused where another one does', async (t) => {
  const { sequencer, stream, all, append, lead, have, told } = leading();
  append(1);
  append(2);
  t.equal(all.started, 1);
  t.same(told(), []);
  lead();
  sequencer.unpark(stream);
  have(2);
  t.same(told(), ['1 accepted 1 3', '2 accepted 2 3']);
  const other = leading();
  other.all.mine = false;
  other.append(1);
  t.same([other.told(), other.streams.size], [['1 refused 0 0'], 0], 'and nothing is left of it');
  const full = leading();
  for (let i = 0; i < 4097; i++) full.append(i + 1);
  t.same(full.told(), ['4097 refused 0 0']);
});

t.test('an entry stays until all keepers have it, and then as long as the last publish says', async (t) => {
  const { stream, all, append, lead, have } = leading();
  lead();
  for (const seq of [1, 2, 3, 4]) append(seq, { size: 2 });
  t.same([stream.firstOffset, all.appends], [1, 4]);
  have(3);
  t.equal(stream.firstOffset, 2, 'the fourth takes nothing of their place yet');
  append(5, { size: 9 });
  append(6);
  t.equal(stream.maxEntries, 100);
});

t.test('what is published while an entry is delivered is delivered behind it', async (t) => {
  const { all, took, append, lead, have } = leading();
  lead();
  took.lead!.replicaIds = [];
  all.have = 9;
  all.during = () => {
    all.during = () => {};
    append(2, { bytes: 2 });
  };
  append(1);
  t.same(have(9), ['began', '1: 1', '2: 2']);
});

t.test('who publishes under a key that is under way hears what becomes of that one', async (t) => {
  const { sequencer, took, append, lead, have, told } = leading();
  lead();
  append(1, { key: 'a' });
  append(2, { key: 'b' });
  append(8, { key: 'b', by: 5 });
  have(1);
  t.same(told(), ['1 accepted 1 3']);
  sequencer.refuse(took.lead!);
  t.same(told(), ['2 refused 0 0', '8 refused 0 0']);
});

t.test('what a sequencer writes of its own accord waits for the keepers as well, and is bounded', async (t) => {
  const { sequencer, stream, took, lead, have } = leading(250);
  lead();
  const write = (bytes: number): boolean =>
    sequencer.write(stream, took.lead!, new Uint8Array(bytes), { size: 7, ttlMs: 5000 });
  t.same([write(3), write(60), write(1)], [true, true, false]);
  t.same([stream.maxEntries, stream.ttlMs], [7, 5000]);
  t.match(stream.log.from(1), [
    { key: '', by: 0, seq: 0, binary: false },
    { by: 0, seq: 0 },
  ]);
  t.same(have(2), ['began', '1: 3', '2: 60']);
  t.ok(write(1));
});

t.test('of processes that have gone only those are remembered whose messages are still there', async (t) => {
  const { append, lead, have, told, took } = leading();
  lead();
  append(1, { by: 1, size: 3 });
  for (let by = 3; by < 100; by++) {
    append(1, { by, size: 3 });
    have(by - 1);
  }
  t.same([...took.lead!.last!.keys()], [1, 96, 97, 98, 99]);
  told();
  append(1, { by: 1 });
  append(1, { by: 99 });
  t.same(told(), ['1 known 0 0', '1 known 98 0'], 'who is there or was there just now cannot publish the same again');
});

t.test('what is removed is gone when all keepers say so; what is under way, and who published, is not', async (t) => {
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
  t.same([stream.firstOffset, stream.lastOffset, removed], [3, 3, []]);
  t.same([have(3), removed], [['3: 1'], []], 'a keeper has not said so');
  copy.purgedOffset = 2;
  led!.mustForget('x', null);
  have(3);
  t.same(removed, [], 'somebody has a copy who may have none');
  led!.forgot('x');
  have(3);
  t.same(removed, [true]);
  told();
  append(2);
  t.same(told(), ['2 known 0 0'], 'it was published, though nothing is left of it');
  removed.length = 0;
  for (let i = 0; i < 4097; i++) remove();
  t.same(removed, [false], 'so many may wait');
  sequencer.refuse(led!);
  t.same([removed.length, removed.includes(true)], [4097, false], 'the next sequencer is to be asked');
});
