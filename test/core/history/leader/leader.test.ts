import t from 'tap';
import { Leader } from '../../../../src/core/history/leader/leader.js';
import type { ChannelLog } from '../../../../src/core/history/log/channel-log.js';
import { type AppendResult, LeaderState, type ReplicaProgress } from '../../../../src/core/history/log/leader-state.js';
import type { Peer } from '../../../../src/core/peers/peer.js';
import { epoch, stub, testContext, testStore } from '../fixtures.js';

/** Creates the leader of channel `c`. `all.acked` is the last offset that all other replicas have. */
function setup(historyQueueBytes = 1e9) {
  const logs = testStore();
  const all = { acked: 0 as number | null, mine: true, started: 0, appends: 0, during: () => {} };
  const delivered: string[] = [];
  const keys: string[] = [];
  const current: { leaderState: LeaderState | null } = { leaderState: null };
  const channelLog = logs.get('c');
  const leader = new Leader(
    testContext({ meter: { count: () => void all.appends++, observe: () => {} }, tuning: { historyQueueBytes } }),
    stub({
      host: {
        router: {
          publish: ({ position, data }, done) => {
            all.during();
            delivered.push(`${position!.offset}: ${data.length}`);
            done!({ success: 3, fail: 1, unconfirmed: [] });
            return null;
          },
        },
        leaderKeys: {
          recentMs: 2500,
          mustLookUp: () => false,
          find: () => undefined,
          committed: (_channel, key) => void keys.push(key),
          inherited: (_channel, key) => void keys.push(key),
          removing: () => {},
        },
        logConsumer: { committed: () => true },
        peers: { view: { members: [{ boot: 1 }, { boot: 2 }] } },
      },
      ruleFor: () => null,
      leadershipBegan: () => void delivered.push('began'),
    }),
    stub({
      logs,
      replicator: {
        ackedByAll: ({ lastOffset }: ChannelLog) => all.acked && Math.min(all.acked, lastOffset),
        appended: () => {},
        removed: () => {},
      },
      leadership: {
        leaderStateOf: (one: ChannelLog) => {
          one.leaderState = current.leaderState;
          return current.leaderState;
        },
        isAssigned: () => all.mine,
        start: () => void all.started++,
      },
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
    const respond = ({ outcome, offset, success }: AppendResult): void =>
      void results.push(`${seq} ${outcome} ${offset} ${success}`);
    leader.append(peer, request, respond);
  };
  const becomeLeader = (): void => {
    logs.resetLog(channelLog, [epoch('e-1')], 0, 1);
    current.leaderState = new LeaderState('e-1', 0);
    current.leaderState.replicaIds = ['other'];
    channelLog.leaderState = current.leaderState;
  };
  const ack = (offset: number | null): string[] => {
    all.acked = offset;
    leader.commit(channelLog);
    return delivered.splice(0);
  };
  const responses = (): string[] => results.splice(0);
  return { leader, logs, channelLog, all, current, append, becomeLeader, ack, responses, keys };
}

t.test('Leader: delivers entries in order once all replicas have them and returns their positions', async (t) => {
  const { append, becomeLeader, ack, responses, current, channelLog } = setup();
  becomeLeader();
  for (const seq of [1, 2, 3]) append(seq, { bytes: seq });
  t.strictSame([ack(null), responses()], [[], []]);
  t.strictSame(
    [ack(2), responses()],
    [
      ['began', '1: 1', '2: 2'],
      ['1 accepted 1 3', '2 accepted 2 3'],
    ],
  );
  t.strictSame([ack(2), responses()], [[], []]);
  current.leaderState!.addPendingDrop('x');
  t.strictSame(ack(3), [], 'nothing is delivered while a drop is pending');
  current.leaderState!.completeDrop('x');
  t.strictSame([ack(3), responses()], [['3: 3'], ['3 accepted 3 3']]);
  t.equal(channelLog.lastOffset, 3);
});

t.test('Leader: remembers each committed key once', async (t) => {
  const { append, becomeLeader, ack, keys } = setup();
  becomeLeader();
  for (const seq of [1, 2]) {
    append(seq, { key: `k${seq}` });
    ack(seq);
  }
  t.strictSame(keys, ['k1', 'k2']);
});

t.test('Leader: detects duplicates by idempotency key, or else by publisher and sequence number', async (t) => {
  const { append, becomeLeader, ack, responses } = setup();
  becomeLeader();
  append(1, { key: 'k' });
  append(1, { key: 'k', by: 5 });
  append(1, { key: 'k' });
  ack(1);
  t.strictSame(
    responses(),
    ['1 known 1 0', '1 accepted 1 3', '1 accepted 1 3'],
    'a retry receives the original delivery counts',
  );
  append(2, { key: 'k', by: 5 });
  append(2, { by: 7 });
  ack(2);
  append(2, { by: 7 });
  append(1, { by: 7 });
  t.strictSame(responses(), ['2 known 1 0', '2 accepted 2 3', '2 known 2 0', '1 known 0 0']);
});

t.test('Leader: reports a duplicate of an inherited entry only after that entry is replicated', async (t) => {
  const { current, append, becomeLeader, ack, responses } = setup();
  becomeLeader();
  append(1, { key: 'k' });
  current.leaderState = new LeaderState('e-2', 1);
  append(1, { key: 'k', by: 5 });
  t.strictSame(responses(), []);
  ack(1);
  t.strictSame(responses(), ['1 known 1 0']);
});

t.test('Leader: refuses a publish that arrives before its predecessor', async (t) => {
  const { append, becomeLeader, ack, responses } = setup();
  becomeLeader();
  append(2, { after: 1 });
  append(1);
  append(3, { after: 2 });
  append(2, { after: 1 });
  ack(5);
  t.strictSame(responses(), ['2 refused 0 0', '3 refused 0 0', '1 accepted 1 3', '2 accepted 2 3']);
  append(4, { after: 1 });
  ack(5);
  t.strictSame(responses(), ['4 accepted 3 3'], 'a skipped sequence number is allowed');
});

t.test(
  'Leader: delivers the entries that the previous leader had not delivered and responds to their retries',
  async (t) => {
    const { leader, channelLog, current, append, becomeLeader, ack, responses } = setup();
    becomeLeader();
    for (const seq of [1, 2, 3]) append(seq, { by: 7, bytes: seq });
    const next = new LeaderState('f-1', 3);
    next.replicaIds = ['other'];
    leader.resume(next, channelLog.log.from(2));
    current.leaderState = next;
    append(3, { by: 7, bytes: 3 });
    append(1, { by: 7, bytes: 1 });
    t.strictSame([ack(2), responses()], [[], []], 'nothing is delivered until the inherited log is replicated');
    t.strictSame(
      [ack(3), responses()],
      [
        ['began', '2: 2', '3: 3'],
        ['3 accepted 3 3', '1 known 1 0'],
      ],
    );
  },
);

t.test('Leader: limits the bytes of uncommitted entries, including 200 bytes of overhead each', async (t) => {
  const { leader, current, append, becomeLeader, ack, responses } = setup(500);
  becomeLeader();
  append(1, { bytes: 150 });
  append(2, { bytes: 100 });
  append(3);
  t.strictSame(responses(), ['3 refused 0 0']);
  ack(1);
  append(4, { bytes: 100 });
  t.strictSame(responses(), ['1 accepted 1 3']);
  leader.refuse(current.leaderState!);
  t.strictSame(responses(), ['2 refused 0 0', '4 refused 0 0']);
  current.leaderState = new LeaderState('e-1', 3);
  current.leaderState.replicaIds = ['other'];
  append(5, { bytes: 100 });
  append(6, { bytes: 100 });
  t.strictSame(responses(), []);
});

t.test('Leader: parks a publish until it is ready, and refuses it if another node is the leader', async (t) => {
  const { leader, channelLog, all, append, becomeLeader, ack, responses } = setup();
  append(1);
  append(2);
  t.equal(all.started, 1);
  t.strictSame(responses(), []);
  becomeLeader();
  leader.unpark(channelLog);
  ack(2);
  t.strictSame(responses(), ['1 accepted 1 3', '2 accepted 2 3']);
  const other = setup();
  other.all.mine = false;
  other.append(1);
  t.strictSame([other.responses(), other.logs.size], [['1 refused 0 0'], 0], 'no log is left behind');
  const full = setup();
  for (let i = 0; i < 4097; i++) full.append(i + 1);
  t.strictSame(full.responses(), ['4097 refused 0 0']);
});

t.test('Leader: retains uncommitted entries and applies the policy of the latest publish', async (t) => {
  const { channelLog, all, append, becomeLeader, ack } = setup();
  becomeLeader();
  for (const seq of [1, 2, 3, 4]) append(seq, { size: 2 });
  t.strictSame([channelLog.firstOffset, all.appends], [1, 4]);
  ack(3);
  t.equal(channelLog.firstOffset, 2, 'the uncommitted entry does not displace a committed one');
  append(5, { size: 9 });
  append(6);
  t.equal(channelLog.maxEntries, 100);
});

t.test('Leader: delivers a message published during a delivery after that delivery', async (t) => {
  const { all, current, append, becomeLeader, ack } = setup();
  becomeLeader();
  current.leaderState!.replicaIds = [];
  all.acked = 9;
  all.during = () => {
    all.during = () => {};
    append(2, { bytes: 2 });
  };
  append(1);
  t.strictSame(ack(9), ['began', '1: 1', '2: 2']);
});

t.test('Leader: refuses a duplicate of an uncommitted entry when that entry is refused', async (t) => {
  const { leader, current, append, becomeLeader, ack, responses } = setup();
  becomeLeader();
  append(1, { key: 'a' });
  append(2, { key: 'b' });
  append(8, { key: 'b', by: 5 });
  ack(1);
  t.strictSame(responses(), ['1 accepted 1 3']);
  leader.refuse(current.leaderState!);
  t.strictSame(responses(), ['2 refused 0 0', '8 refused 0 0']);
});

t.test('Leader: replicates and limits the entries that it writes itself', async (t) => {
  const { leader, channelLog, current, becomeLeader, ack } = setup(250);
  becomeLeader();
  const write = (bytes: number): boolean =>
    leader.write(channelLog, current.leaderState!, new Uint8Array(bytes), { size: 7, ttlMs: 5000 });
  t.strictSame([write(3), write(60), write(1)], [true, true, false]);
  t.strictSame([channelLog.maxEntries, channelLog.ttlMs], [7, 5000]);
  t.match(channelLog.log.from(1), [
    { key: '', by: 0, seq: 0, binary: false },
    { by: 0, seq: 0 },
  ]);
  t.strictSame(ack(2), ['began', '1: 3', '2: 60']);
  t.ok(write(1));
});

t.test(
  'Leader: remembers the sequence numbers of departed processes only while their entries are in the log',
  async (t) => {
    const { append, becomeLeader, ack, responses, current } = setup();
    becomeLeader();
    append(1, { by: 1, size: 3 });
    for (let by = 3; by < 100; by++) {
      append(1, { by, size: 3 });
      ack(by - 1);
    }
    t.strictSame([...current.leaderState!.lastSeqs!.keys()], [1, 96, 97, 98, 99]);
    responses();
    append(1, { by: 1 });
    append(1, { by: 99 });
    t.strictSame(
      responses(),
      ['1 known 0 0', '1 known 98 0'],
      'retries from current and recent members are still detected',
    );
  },
);

t.test(
  'Leader: completes a purge when all replicas acknowledge it, and keeps uncommitted entries and sequence numbers',
  async (t) => {
    const { leader, channelLog, append, becomeLeader, ack, responses, current } = setup();
    becomeLeader();
    const { leaderState: active } = current;
    const progress = { purgedOffset: 0 } as ReplicaProgress;
    active!.progress = [progress];
    const removed: boolean[] = [];
    const remove = (): void => leader.remove(channelLog, active!, active!.committed, (purged) => removed.push(purged));
    for (const seq of [1, 2, 3]) append(seq);
    ack(2);
    responses();
    active!.lastSeqs = null;
    remove();
    t.strictSame([channelLog.firstOffset, channelLog.lastOffset, removed], [3, 3, []]);
    t.strictSame([ack(3), removed], [['3: 1'], []], 'the purge waits for the replica');
    progress.purgedOffset = 2;
    active!.addPendingDrop('x');
    ack(3);
    t.strictSame(removed, [], 'the purge waits for the pending drop');
    active!.completeDrop('x');
    ack(3);
    t.strictSame(removed, [true]);
    responses();
    append(2);
    t.strictSame(responses(), ['2 known 0 0'], 'a retry of a purged entry is still a duplicate');
    removed.length = 0;
    for (let i = 0; i < 4097; i++) remove();
    t.strictSame(removed, [false], 'the number of pending purges is limited');
    leader.refuse(active!);
    t.strictSame(
      [removed.length, removed.includes(true)],
      [4097, false],
      'pending purges fail when the leader steps down',
    );
  },
);

t.test('Leader: stops instead of delivering an entry out of order', async (t) => {
  const { current, append, becomeLeader, ack } = setup();
  becomeLeader();
  append(1);
  append(2);
  current.leaderState!.uncommitted.shift();
  t.throws(() => ack(2), /broken invariant: entries commit in order/);
  t.throws(() => append(3), /broken invariant: a leader's log ends with its uncommitted entries/);
});
