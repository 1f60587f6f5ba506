/** Restarts in a cluster that has more nodes than replicas. */
import t from 'tap';
import { statusOf } from '../../../../../../src/sim/durable/durable-cluster.js';
import { quietScenario } from '../../../../../../src/sim/durable/scenario.js';
import { addedEntries } from '../../../../../../src/sim/world/sim-log.js';
import { DurableStage } from '../../../../../sim/stages/durable-stage.js';

const GRACE_MS = 60_000;
const { tuning, channels } = quietScenario();
const NAMES = Array.from({ length: 40 }, (_, i) => `inbox.${i}`);

function publish(stage, site, name) {
  const results = [];
  stage.turn(site, () =>
    site.node.mesh.publish({ channel: name, data: new Uint8Array(4), binary: true }, {}, (result) =>
      results.push(result),
    ),
  );
  while (results.length === 0) stage.run(1);
  return results[0];
}

/** Returns five nodes with one message in each inbox, and counts the entries that their disks store from then on. */
function inboxes(overrides = {}) {
  const all = [...channels, ...NAMES.map((name) => ({ ...channels[0], name }))];
  const stage = new DurableStage({ nodes: 5, restartGraceMs: GRACE_MS, channels: all, ...overrides });
  const { sites } = stage.cluster;
  for (const name of NAMES) publish(stage, sites[0], name);
  const written = { entries: 0 };
  for (const { disk } of sites)
    disk.onSynced = (batch) => {
      written.entries += addedEntries(batch).length;
    };
  return { stage, sites, written };
}

function stop(stage, site) {
  stage.cluster.leave(
    site,
    () => {},
    () => {},
  );
  stage.sim.waitFor(() => (stage.cluster.isUp(site) ? 'the node is running' : null));
  return stage;
}

/** Returns the lowest number of running nodes that hold an inbox. */
function fewestCopies({ cluster }) {
  const disks = cluster.storingNodes.map(({ site }) => site.disk);
  return Math.min(...NAMES.map((name) => disks.filter(({ logs }) => logs.has(name)).length));
}

const awayAt = ({ node }) => statusOf(node).warnings.find(({ reason }) => reason === 'node_away')?.nodes ?? [];

t.test('Restart: a rolling restart copies only the messages that each node missed', async (t) => {
  const { stage, sites, written } = inboxes();
  for (const [i, site] of sites.entries()) {
    const other = sites[(i + 1) % sites.length];
    (i % 2 === 0 ? stop(stage, site) : stage.crash(site).run()).settle();
    t.strictSame(awayAt(other), [site.nodeId]);
    t.ok(publish(stage, other, NAMES[i]).position);
    stage.boot(site).settle();
    t.strictSame(awayAt(other), []);
  }
  t.equal(written.entries, 3 * sites.length);
  t.equal(fewestCopies(stage), 3);
});

for (const [cause, act] of Object.entries({
  'the grace period ends': (stage) => stage.run(GRACE_MS),
  'an operator removes it': (stage, [, at, , , gone]) =>
    stage.turn(at, () => at.node.mesh.storage.removeNode(gone.nodeId)),
  'a second node stops': (stage, sites) => stop(stage, sites[3]),
}))
  t.test(`Restart: the replicas of a stopped node are replaced when ${cause}`, async (t) => {
    const { stage, sites, written } = inboxes();
    stop(stage, sites[4]).run().settle();
    t.strictSame([written.entries, fewestCopies(stage)], [0, 2]);
    act(stage, sites);
    stage.run().settle();
    t.strictSame([awayAt(sites[0]), fewestCopies(stage)], [[], 3]);
  });

t.test('Restart: a running node cannot be removed', async (t) => {
  const { mesh } = new DurableStage().cluster.sites[0].node;
  t.match(mesh.storage.removeNode('n2'), /still a member; stop it first/);
  t.match(mesh.storage.removeNode('n9'), /no replicas are reserved/);
});

t.test('Restart: a disk that was away is not a survivor', async (t) => {
  const stage = new DurableStage({ nodes: 7, restartGraceMs: GRACE_MS });
  const [away, ...others] = stage.replicas;
  stage.publish(away);
  stop(stage, away).settle().publish(others[0]);
  stage
    .crash(...others)
    .boot(away)
    .run();
  t.equal(stage.read(away), null);
  t.strictSame(
    stage
      .boot(...others)
      .settle()
      .read(away),
    [0, 1],
  );
});

t.test('Restart: a node stops before the channels have been compared', async (t) => {
  const { stage, sites } = inboxes({ tuning: { ...tuning, walkChannels: 2 } });
  for (const { disk } of sites) disk.readMs = () => 500;
  const startedAt = stage.sim.time.now;
  stop(stage, sites[4]);
  t.ok(stage.sim.time.now - startedAt < 2000, 'it does not wait for the twelve pages of its listing');
  t.equal(fewestCopies(stage.settle()), 2);
});

t.test('First publish: only the replicas are asked, and a left-over copy is removed later', async (t) => {
  const stage = new DurableStage({ nodes: 4, spare: 1, restartGraceMs: 0 });
  const { cluster } = stage;
  const before = stage.replicas;
  stage.publish(before[0]);
  const other = cluster.sites.slice(0, 4).find((site) => !before.includes(site));
  stage.crash(before[2]).run().settle();
  const leftOver = other.disk.logs.get('orders');
  stage.boot(before[2]).settle().crash(other);
  other.disk.logs.set('orders', leftOver);
  for (const { disk } of cluster.sites) disk.readMs = () => 3000;
  stage.boot(other).sim.waitFor(() => (statusOf(other.node).state === 'transferring' ? null : 'no term is active'));
  t.equal(stage.publish(before[0]), 1);
  t.equal(other.node.mesh.parts.history.durable.storage.disk.cache.find('orders'), undefined, 'it was not asked');
  for (const { disk } of cluster.sites) disk.readMs = () => 1;
  t.equal(stage.settle() && other.disk.logs.has('orders'), false);
  t.strictSame(stage.read(other), [0, 1]);
});

t.test('Restart: a cluster of three warns for as long as one node is down', async (t) => {
  const stage = new DurableStage();
  const [site, , down] = stage.cluster.sites;
  t.match(stage.crash(down).run().settle() && statusOf(site.node).warnings, [
    { reason: 'few_replicas', nodes: ['n3'] },
  ]);
  t.strictSame(stage.boot(down).settle() && statusOf(site.node).warnings, []);
});
