/** Tests the limits, timing and counts of leases, lookups and registrations. */
import t from 'tap';
import { Lookups } from '../../../src/core/routing/lookup.js';
import { Stage } from '../../sim/stages/stage.js';

/** Gives each channel a single owner. */
const ONE_OWNER = { replicateAllUpTo: 0, replicas: 1 };

t.test('Mesh leases: a revoked lease ends on the owner as soon as the holder acknowledges', async (t) => {
  const stage = new Stage({ nodes: 3, tuning: { ...ONE_OWNER, leaseMs: 60_000 } }).ready();
  const channel = stage.channelOwnedBy(0);
  stage.leased(channel);
  const granted = () => stage.node(0).mesh.counts().leasesGranted;
  t.equal(granted(), 1);
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(0)]);
  stage.until('all know the new node', () => stage.node(0).mesh.cluster.members().length === 3);
  stage.until('the lease is over', () => granted() === 0, 1000);
  t.strictSame(stage.end(), []);
});

t.test('Mesh publish: times out for an unresponsive node even without other traffic', async (t) => {
  const stage = new Stage({ nodes: 2 }).ready();
  stage.subscribed(1, 'c');
  stage.run(1000).hold(1, 0);
  const publication = stage.publish(0, 'c');
  stage.until('it has its counts', () => publication.result !== null, 2500);
  t.strictSame(publication.result, { success: 0, fail: 1, unconfirmed: ['n2'] });
  stage.release(1, 0);
  t.strictSame(stage.end(), []);
});

t.test('Mesh publish: is refused if no owner responds and the flood budget is spent', async (t) => {
  const tuning = { ...ONE_OWNER, floodBurst: 1, floodsPerSecond: 0.1 };
  const stage = new Stage({ nodes: 3, tuning }).ready();
  const channel = stage.channelOwnedBy(2);
  stage.run(1000).hold(0, 2);
  const publications = [1, 2].map(() => stage.publish(0, channel));
  stage.until('both have their results', () => publications.every(({ result }) => result !== null), 5000);
  t.strictSame(publications[1].result, { success: 0, fail: 0, unconfirmed: ['refused'] });
  t.equal(stage.node(0).counters.get('drops_total lookup_timeout'), 1);
  stage.release(0, 2);
  t.strictSame(stage.end(), []);
});

t.test('Mesh registration: acknowledges many registrations as one range', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: ONE_OWNER }).ready();
  const acks = stage.frames('registerAck');
  const channels = Array.from({ length: 200 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  const answers = channels.map((name) => stage.subscribe(0, name));
  stage.until('the mesh knows all', () => answers.every(({ outcome }) => outcome()?.ok));
  t.ok(channels.length > 50);
  t.strictSame(
    acks.map(({ runs }) => runs.length),
    [2],
  );
  t.equal(acks[0].runs[1], channels.length);
  t.strictSame(stage.end(), []);
});

/** Returns a function that publishes to channels whose owner is unreachable and returns the error. */
function withoutSubscribers(tuning: object): (channel: string) => string | null {
  const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, ...tuning } }).ready();
  const channels = new Map(['a', 'b', 'c'].map((name) => [name, '']));
  const theirs = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  [...channels.keys()].forEach((name, i) => void channels.set(name, theirs[i]));
  stage.hold(0, 1);
  return (name) => {
    const refused = stage
      .node(0)
      .mesh.publish({ channel: channels.get(name)!, data: new Uint8Array(1), binary: false });
    return refused?.text.replace(channels.get(name)!, name) ?? null;
  };
}

t.test('Mesh lookups: enforce the per-channel and total queue limits', async (t) => {
  const publish = withoutSubscribers({ lookupQueue: 2, lookupQueueTotal: 5 });
  t.strictSame(['a', 'a', 'a'].map(publish), [
    null,
    null,
    'overloaded: too many publishes are waiting for this node to find the subscribers of a; retry later',
  ]);
  t.strictSame(['b', 'b', 'b'].map(publish), [
    null,
    null,
    'overloaded: too many publishes are waiting for this node to find the subscribers of b; retry later',
  ]);
  t.strictSame(['c', 'c'].map(publish), [
    null,
    'overloaded: too many publishes are waiting for this node to find the subscribers of c; retry later',
  ]);
});

t.test('Mesh leases: start at the third publish per second, up to maxLeases', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, maxLeases: 2 } }).ready();
  const channels = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  const { mesh, counters } = stage.node(0);
  const publish = (channel: string): number => {
    stage.published(0, channel);
    return mesh.counts().leasesHeld;
  };
  t.strictSame(
    [0, 0, 0].map((i) => publish(channels[i])),
    [0, 0, 1],
  );
  stage.run(1000);
  t.strictSame(
    [1, 1].map((i) => publish(channels[i])),
    [1, 1],
  );
  stage.run(1000);
  t.strictSame(
    [1, 1, 1, 2, 2, 2].map((i) => publish(channels[i])),
    [1, 1, 2, 2, 2, 2],
  );
  t.equal(stage.node(1).mesh.counts().leasesGranted, 2);
  t.equal(counters.get('lookups_total'), 11);
  stage.run(1000);
  t.equal(counters.get('publishes_total'), 11, 'each publish is counted once');
});

t.test('Mesh leases: the owner honors a lease for 10% plus the grace period longer than the holder', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, leaseMs: 1000, leaseGraceMs: 200 } }).ready();
  const channel = stage.channelOwnedBy(1);
  for (let i = 0; i < 3; i++) stage.published(0, channel);
  const held = () => [stage.node(0).mesh.counts().leasesHeld, stage.node(1).mesh.counts().leasesGranted];
  t.strictSame(stage.run(900) && held(), [1, 1]);
  t.strictSame(stage.run(200) && held(), [0, 1]);
  t.strictSame(stage.run(190) && held(), [0, 1]);
  t.strictSame(stage.run(20) && held(), [0, 0]);
});

t.test(
  'Mesh leases: a node at maxLeases does not scan its leases for a lookup, and has room once they expire',
  async (t) => {
    const stage = new Stage({ nodes: 3, tuning: { ...ONE_OWNER, maxLeases: 1, leaseFromPerSecond: 1 } }).ready();
    const [held, other] = [1, 2].map((owner) => stage.channelOwnedBy(owner));
    stage.published(0, held);
    const checks = t.capture(Lookups.prototype, 'leased', Lookups.prototype.leased);
    stage.published(0, other);
    t.equal(checks().filter(({ args }) => args[0].name === held).length, 0);
    t.equal(stage.node(0).mesh.counts().leasesHeld, 1);
    stage.run(7000);
    stage.published(0, other);
    t.equal(stage.node(0).mesh.counts().leasesHeld, 1);
  },
);
