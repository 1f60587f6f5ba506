import t, { type Test } from 'tap';
import { LeaderState, type UncommittedEntry } from '../../../../src/core/history/log/leader-state.js';
import type { Stream } from '../../../../src/core/history/log/stream.js';
import { StreamStore } from '../../../../src/core/history/memory/stream-store.js';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import type { Peer, Session } from '../../../../src/core/peers/peer.js';
import { Fifo } from '../../../../src/core/util/fifo.js';
import { entry, epoch } from '../fixtures.js';

const REPLICAS = { mine: ['a', 'b'], other: ['b', 'a'] };

function world() {
  const ends: (() => void)[] = [];
  const timers: (() => void)[] = [];
  const now = { ms: -5000.5 };
  const clock = {
    now: () => now.ms,
    after: (_ms: number, fn: () => void) => {
      timers.push(fn);
      return () => {};
    },
    defer: (fn: () => void) => void ends.push(fn),
  };
  const view = { digest: 'first' };
  const streams = new StreamStore(
    clock,
    { count: () => {}, observe: () => {} },
    { ...DEFAULTS, historyRecent: 0, historyMetaTtlMs: 100_000, historyAwakeMs: 0, historyCompressMs: 1000 },
    () => ({ size: 3, ttlMs: 10_000 }),
    {
      selfId: 'a',
      digest: () => view.digest,
      replicas: (name) => REPLICAS[name === 'mine' ? 'mine' : 'other'],
      hasSubscribers: () => false,
      dropped: () => {},
      isInternal: (name) => name.includes(' '),
    },
  );
  const run = (list: (() => void)[]): void => {
    for (const fn of list.splice(0)) fn();
  };
  const write = (name: string, texts: string[]): Stream => {
    const stream = streams.get(name);
    if (stream.epochHistory.length === 0) stream.epochHistory = [epoch('e1-é', 1, true)];
    for (const text of texts) streams.append(stream, entry({ by: 7, data: Buffer.from(text) }));
    return stream;
  };
  return { streams, now, view, write, endTurn: () => run(ends), sweep: () => run(timers) };
}

const texts = (stream: Stream): string[] => stream.log.from(0).map(({ data }) => Buffer.from(data).toString());

t.test(
  'IdleStreamPacker: packs a stream at the end of the tick and restores its entries and epoch history',
  async (t) => {
    for (const past of [0, 2 ** 31 - 2, 2 ** 32 - 2, 2 ** 48]) packsAndUnpacks(t, past);
  },
);

function packsAndUnpacks(t: Test, past: number): void {
  const { streams, write, endTurn } = world();
  streams.resetLog(streams.get('other'), [epoch('e1-é', past + 1, true)], 0, past + 1);
  const before = write('other', ['one', 'two', 'three', 'four']);
  before.purgedOffset = past + 1;
  endTurn();
  t.strictSame(streams.awake(), []);
  t.ok(streams.holdsAny);
  const stream = streams.find('other')!;
  t.not(stream, before);
  t.strictSame(texts(stream), ['two', 'three', 'four']);
  const { epochHistory, lastOffset, firstOffset, purgedOffset, maxEntries: size, ttlMs } = stream;
  t.strictSame(
    { epochHistory, lastOffset, firstOffset, purgedOffset, size, ttlMs },
    {
      epochHistory: [epoch('e1-é', past + 1, true)],
      lastOffset: past + 4,
      firstOffset: past + 2,
      purgedOffset: past + 1,
      size: 3,
      ttlMs: 10_000,
    },
  );
  write('other', ['five']);
  t.strictSame(texts(stream), ['three', 'four', 'five']);
}

t.test('IdleStreamPacker: expires the entries of a packed stream and then the stream itself', async (t) => {
  const { streams, now, write, endTurn, sweep } = world();
  write('other', ['one']);
  endTurn();
  now.ms += 10_100;
  sweep();
  t.equal(streams.entries, 0);
  now.ms += 100_000;
  sweep();
  sweep();
  t.equal(streams.size, 0);
  t.equal(streams.bytes, 0);
});

t.test('IdleStreamPacker: compresses a stream that stays idle until its entries are read', async (t) => {
  const { streams, now, write, endTurn, sweep } = world();
  const payloads = [1, 2, 3].map((n) => `{"user":"anna","n":${n},"text":"${'and so on, '.repeat(40)}"}`);
  write('other', payloads);
  endTurn();
  const plain = streams.bytes;
  now.ms += 1001;
  sweep();
  const small = streams.bytes;
  t.ok(small < plain / 2, `${small} of ${plain} bytes`);
  // Looking up the stream, as a view change does, must not decompress it.
  t.equal(streams.find('other')!.firstOffset, 1);
  endTurn();
  t.equal(streams.bytes, small);
  write('other', ['one more']);
  t.strictSame(texts(streams.find('other')!), [...payloads.slice(1), 'one more']);
  endTurn();
  now.ms += 1001;
  sweep();
  now.ms += 9000;
  sweep();
  t.equal(streams.entries, 0);
});

t.test('IdleStreamPacker: restores the leader state and forces a recheck if the view has changed', async (t) => {
  const { streams, view, write, endTurn } = world();
  const peer = { nodeId: 'b', session: {} as Session | null } as Peer;
  const led = write('mine', ['one']);
  const leaderState = new LeaderState('e1-é', 0);
  Object.assign(led, { leaderState, checkedViewDigest: view.digest });
  Object.assign(leaderState, { ready: true, committed: 1, replicaIds: ['b'], lastSeqs: new Map([[7, 1]]) });
  leaderState.progress = [
    { peer, session: peer.session!, sent: 1, acked: 0, purgedOffset: 0, confirmId: 0, isLoading: false },
  ];
  endTurn();
  t.equal(streams.find('mine'), led, 'the stream is not packed before the replica acknowledges');
  leaderState.progress[0].acked = 1;
  const packAndUnpack = (): LeaderState => {
    streams.get('other');
    endTurn();
    const { leaderState, checkedViewDigest } = streams.find('mine')!;
    t.not(leaderState, led.leaderState);
    t.equal(checkedViewDigest, 'first');
    return leaderState!;
  };
  const { progress, committed, lastSeqs: last, replicaIds: others, epoch } = packAndUnpack();
  t.strictSame({ committed, others, epoch }, { committed: 1, others: ['b'], epoch: 'e1-é' });
  t.strictSame(last, new Map([[7, 1]]));
  t.equal(progress[0].peer, peer);
  endTurn();
  view.digest = 'second';
  t.equal(streams.find('mine')!.checkedViewDigest, '');
});

t.test('LeaderState: is idle only if nothing is in flight and all replicas are up to date', async (t) => {
  const session = {} as Session;
  const replica = {
    peer: { session } as Peer,
    session,
    sent: 3,
    acked: 3,
    purgedOffset: 0,
    confirmId: 0,
    isLoading: false,
  };
  const idle = (more: Partial<LeaderState>): boolean =>
    Object.assign(new LeaderState('e-1', 3), { ready: true, replicaIds: ['a'], progress: [replica], ...more }).isIdle(
      3,
    );
  t.ok(idle({}));
  const open = new Fifo<UncommittedEntry>();
  open.push({} as UncommittedEntry);
  const busy: Partial<LeaderState>[] = [
    { ready: false },
    { isDirty: true },
    { delivering: true },
    { uncommitted: open },
    { pendingDrops: new Set(['b']) },
    { pendingPurges: [{ upTo: 3, done: () => {} }] },
    { progress: [] },
    { progress: [{ ...replica, acked: 2 }] },
    { progress: [{ ...replica, session: {} as Session }] },
  ];
  t.strictSame(busy.map(idle), Array(9).fill(false));
});

t.test('IdleStreamPacker: compresses only a few dozen small logs in one sweep step', async (t) => {
  const { streams, now, write, endTurn, sweep } = world();
  const names = Array.from({ length: 100 }, (_, i) => `other-${i}`);
  for (const name of names) write(name, ['x'.repeat(128)]);
  endTurn();
  now.ms += 1001;
  sweep();
  const compressed = names.filter((name) => streams.find(name)!.log.isCompressed).length;
  t.ok(compressed > 0 && compressed < 40, `${compressed} logs`);
});

t.test('IdleStreamPacker: tells without unpacking whether a stream needs a leadership check', async (t) => {
  const { streams, write, endTurn } = world();
  write('other', ['one']);
  const stream = write('mine', ['one']);
  stream.checkedViewDigest = 'first';
  stream.leaderState = new LeaderState('e1-é', 1);
  stream.leaderState.ready = true;
  const upToDate = (): boolean[] => ['other', 'mine'].map((name) => streams.isPackedUpToDate(name));
  t.strictSame(upToDate(), [false, false]);
  endTurn();
  t.strictSame(upToDate(), [true, true]);
  streams.packer.invalidateReplicaSets();
  t.strictSame([upToDate(), streams.awake()], [[true, false], []]);
});
