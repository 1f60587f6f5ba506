/** Leases, look-ups and registrations where nothing is lost without them, but messages, time or counts are. */
import t from 'tap';
import { Stage } from '../../sim/stage.js';

/** A mesh in which each channel has one owner. */
const ONE_OWNER = { replicateAllUpTo: 0, replicas: 1 };

t.test('a lease that a new view revokes is over at its owner as soon as the holder says so', async (t) => {
  const stage = new Stage({ nodes: 3, tuning: { ...ONE_OWNER, leaseMs: 60_000 } }).ready();
  const channel = stage.channelOwnedBy(0);
  stage.leased(channel);
  const granted = () => stage.node(0).mesh.counts().leasesGranted;
  t.equal(granted(), 1);
  stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(0)]);
  stage.until('all know the new node', () => stage.node(0).mesh.members().length === 3);
  stage.until('the lease is over', () => granted() === 0, 1000);
  t.same(stage.end(), []);
});

t.test(
  'a publish that one silent node does not answer has its counts in time, though nothing else is sent',
  async (t) => {
    const stage = new Stage({ nodes: 2 }).ready();
    stage.subscribed(1, 'c');
    stage.run(1000).hold(1, 0);
    const publication = stage.publish(0, 'c');
    stage.until('it has its counts', () => publication.result !== null, 2500);
    t.same(publication.result, { success: 0, fail: 1, unconfirmed: ['n2'] });
    stage.release(1, 0);
    t.same(stage.end(), []);
  },
);

t.test(
  'a publish for which no owner answers, beyond the budget for floods, counts each node as one that failed',
  async (t) => {
    const tuning = { ...ONE_OWNER, floodBurst: 1, floodsPerSecond: 0.1 };
    const stage = new Stage({ nodes: 3, tuning }).ready();
    const channel = stage.channelOwnedBy(2);
    stage.run(1000).hold(0, 2);
    const publications = [1, 2].map(() => stage.publish(0, channel));
    stage.until('both have their counts', () => publications.every(({ result }) => result !== null), 5000);
    t.same(publications[1].result, { success: 0, fail: 2, unconfirmed: ['n2', 'n3'] });
    stage.release(0, 2);
    t.same(stage.end(), []);
  },
);

t.test('many registrations are acknowledged by their first number and how many they are', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: ONE_OWNER }).ready();
  const acks = stage.frames('registerAck');
  const channels = Array.from({ length: 200 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  const answers = channels.map((name) => stage.subscribe(0, name));
  stage.until('the mesh knows all', () => answers.every(({ outcome }) => outcome()?.ok));
  t.ok(channels.length > 50);
  t.same(
    acks.map(({ runs }) => runs.length),
    [2],
  );
  t.equal(acks[0].runs[1], channels.length);
  t.same(stage.end(), []);
});

/** A node that publishes to channels of an owner that does not hear it: what it says to each publish. */
function unheard(tuning: object): (channel: string) => string | null {
  const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, ...tuning } }).ready();
  const channels = new Map(['a', 'b', 'c'].map((name) => [name, '']));
  const theirs = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  [...channels.keys()].forEach((name, i) => void channels.set(name, theirs[i]));
  stage.hold(0, 1);
  return (name) => {
    const refused = stage.node(0).mesh.publish(channels.get(name)!, new Uint8Array(1), false, null);
    return refused?.replace(channels.get(name)!, name) ?? null;
  };
}

t.test('as many publishes wait for the owners of a channel, and of all channels, as may wait', async (t) => {
  const publish = unheard({ lookupQueue: 2, lookupQueueTotal: 5 });
  t.same(['a', 'a', 'a'].map(publish), [null, null, 'overloaded: 2 publishes are waiting for a lookup of a']);
  t.same(['b', 'b', 'b'].map(publish), [null, null, 'overloaded: 2 publishes are waiting for a lookup of b']);
  t.same(['c', 'c'].map(publish), [null, 'overloaded: 1 publishes are waiting for a lookup of c']);
});

t.test(
  'a publisher keeps the answer from the third publish in a second on, and for no more channels than it may',
  async (t) => {
    const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, maxLeases: 2 } }).ready();
    const channels = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
    const { mesh, counters } = stage.node(0);
    const publish = (channel: string): number => {
      stage.published(0, channel);
      return mesh.counts().leasesHeld;
    };
    t.same(
      [0, 0, 0].map((i) => publish(channels[i])),
      [0, 0, 1],
    );
    stage.run(1000);
    t.same(
      [1, 1].map((i) => publish(channels[i])),
      [1, 1],
    );
    stage.run(1000);
    t.same(
      [1, 1, 1, 2, 2, 2].map((i) => publish(channels[i])),
      [1, 1, 2, 2, 2, 2],
    );
    t.equal(stage.node(1).mesh.counts().leasesGranted, 2);
    t.equal(counters.get('lookups_total'), 11);
    stage.run(1000);
    t.equal(counters.get('publishes_total'), 11, 'each was counted once');
  },
);

t.test(
  'an owner lets a copy of its answer go a tenth and the grace after its holder, whose clock may be slow',
  async (t) => {
    const stage = new Stage({ nodes: 2, tuning: { ...ONE_OWNER, leaseMs: 1000, leaseGraceMs: 200 } }).ready();
    const channel = stage.channelOwnedBy(1);
    for (let i = 0; i < 3; i++) stage.published(0, channel);
    const held = () => [stage.node(0).mesh.counts().leasesHeld, stage.node(1).mesh.counts().leasesGranted];
    t.same(stage.run(900) && held(), [1, 1]);
    t.same(stage.run(200) && held(), [0, 1]);
    t.same(stage.run(190) && held(), [0, 1]);
    t.same(stage.run(20) && held(), [0, 0]);
  },
);
