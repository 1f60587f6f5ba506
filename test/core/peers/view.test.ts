import t from 'tap';
import type { MemberRecord } from '../../../src/core/frames/index.js';
import { Peer } from '../../../src/core/peers/peer.js';
import { PeerTable } from '../../../src/core/peers/peer-table.js';
import type { SendQueue } from '../../../src/core/peers/send-queue.js';
import { compareViews, View, ViewTracker } from '../../../src/core/peers/view.js';
import { record } from '../record.js';

const SHAPE = { replicateAllUpTo: 8, replicas: 3 };
const [me, a, b] = ['me', 'a', 'b'].map((nodeId) => record(nodeId));

t.test(
  'View: the digest depends on members, roles, generations and ring shape, but not on order or suspicion',
  async (t) => {
    const { digest } = new View([me, a, b], SHAPE);
    t.match(digest, /^[0-9a-f]{16}$/);
    t.equal(
      new View([b, { ...a, state: 'suspect', incarnation: 4 }, me, record('x', { state: 'dead' })], SHAPE).digest,
      digest,
    );
    const others = [
      new View([me, a], SHAPE),
      new View([me, a, { ...b, boot: 2 }], SHAPE),
      new View([me, a, { ...b, gen: 1 }], SHAPE),
      new View([me, a, { ...b, role: 'leaving' }], SHAPE),
      new View([me, a, b], { ...SHAPE, replicas: 2 }),
      new View([me, a, b], { ...SHAPE, replicateAllUpTo: 0 }),
    ];
    t.equal(new Set([digest, ...others.map((view) => view.digest)]).size, 7);
    t.strictSame(others[3].ring.owners('c').includes('b'), false, 'a leaving member owns no channels');
  },
);

t.test('compareViews: reports the members that joined, died, left or were replaced', async (t) => {
  const before = new View([me, a, b], SHAPE);
  const change = (records: MemberRecord[], newest?: MemberRecord) => {
    const found = compareViews(before, new View(records, SHAPE), 'me', () => newest, new Set());
    return (
      found && [
        found.joined.map(({ nodeId, boot }) => `${nodeId}.${boot}`).join(' '),
        found.gone.map(({ member, how }) => `${member.nodeId}.${member.boot} ${how}`).join(' '),
      ]
    );
  };
  t.equal(change([me, { ...a, state: 'suspect' }, b]), null);
  t.strictSame(change([me, a, b, record('c')]), ['c.1', '']);
  t.strictSame(change([me, a], { ...b, state: 'dead' }), ['', 'b.1 dead']);
  t.strictSame(change([me, a], { ...b, state: 'left' }), ['', 'b.1 left']);
  t.strictSame(change([me, a]), ['', 'b.1 replaced']);
  t.strictSame(change([me, a], { ...b, boot: 2, state: 'dead' }), ['', 'b.1 replaced']);
  t.strictSame(change([me, a, { ...b, boot: 2 }]), ['b.2', 'b.1 replaced']);
  t.strictSame(change([{ ...me, gen: 1 }, a, b]), ['', '']);
  t.strictSame(change([{ ...me, role: 'leaving' }, a, b]), ['', '']);
});

t.test('ViewTracker: logs joins and replaced processes, but not new generations', async (t) => {
  let records = [me, a];
  const lines: string[] = [];
  const log = (text: string, fields?: { readonly member?: unknown }): void =>
    void lines.push(`${text}: ${fields?.member}`);
  const membership = {
    self: () => me,
    live: () => records,
    member: (nodeId: string) => records.find((one) => one.nodeId === nodeId),
    whyGone: () => '',
  };
  const views = new ViewTracker(membership, SHAPE, { info: log, warn: log }, () => {});
  const logged = (...now: MemberRecord[]): string[] => {
    records = now;
    views.follow(new Set());
    return lines.splice(0);
  };
  t.strictSame(logged(me, a, b), ['b has joined the cluster: b']);
  t.strictSame(logged(me, a, { ...b, gen: 1 }), []);
  t.strictSame(logged(me, a, { ...b, boot: 2 }), ['b has restarted without a graceful shutdown: b']);
});

t.test(
  'PeerTable: a view is synced when every member that is not joining has acknowledged it and sent its sync barrier',
  async (t) => {
    const view = new View([me, a, record('new', { role: 'leaving' })], SHAPE);
    const peers = new PeerTable('me', new View([me], SHAPE));
    for (const one of [a, record('new', { role: 'leaving' })]) peers.add(new Peer(one, {} as SendQueue, 0));
    peers.installView(view);
    const [first, joining] = peers.inView;
    const is = (): boolean[] => [peers.isViewAcked(), peers.isViewSynced()];
    const begin = (peer: Peer, link: number): void =>
      peers.sessionBegins(peer, { link, relayedBy: null, peerReady: false, bothReady: false }, link);
    const { digest } = view;
    begin(first, 1);
    peers.announced(first, digest);
    peers.acked(first, digest);
    t.strictSame(is(), [false, false]);
    peers.synced(first, 'another');
    t.strictSame([peers.unsynced(), peers.mismatched()], [[first, joining], [joining]]);
    peers.synced(first, digest);
    t.strictSame(is(), [false, false], 'a member without a session is not known to be joining');
    begin(joining, 2);
    t.strictSame(is(), [false, true]);
    peers.acked(joining, digest);
    t.strictSame(is(), [true, true]);
    peers.forgetAcks();
    t.strictSame(is(), [false, false]);
    peers.acked(first, digest);
    peers.sessionLost(joining, 0);
    t.strictSame(is(), [false, false]);
  },
);

t.test('View: places replicas by zone, and includes the zones in the digest', async (t) => {
  const zoned = ['a', 'b', 'c', 'd', 'e', 'f'].map((nodeId, i) => record(nodeId, { zone: i < 3 ? 'x' : 'y' }));
  const sets = (view: View): string[] => view.ring.replicaSets().map((list) => [...list].sort().join(''));
  const complete = new View(zoned, SHAPE);
  t.notOk(sets(complete).includes('abc'));
  t.not(new View([{ ...zoned[0], zone: 'y' }, ...zoned.slice(1)], SHAPE).digest, complete.digest);
  t.equal(new View([...zoned, record('old', { state: 'left' })], SHAPE).digest, complete.digest);
});
