/** A node that lacks its copies must not look ready, whatever happens to the other nodes during the copy. */
import t from 'tap';
import { quietScenario } from '../../../../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../../../../src/sim/durable/simulation.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

const isReady = ({ node }) => node.mesh.phase === 'ready' && !node.mesh.storage.isCatchingUp;

/** Returns a cluster whose last site has a new disk, on which the copy has begun and takes several seconds. */
function copying() {
  const stage = new DurableStage();
  const [first, second, site] = stage.cluster.sites;
  for (let i = 0; i < 12; i++) {
    stage.turn(first, () =>
      first.node.mesh.publish({ channel: 'orders', data: new Uint8Array(40_000), binary: true }, {}, () => {}),
    );
    stage.run(50);
  }
  stage.cluster.loseDisk(site, 'wipe');
  site.disk.extraSyncMs = 300;
  stage.boot(site).sim.waitFor(() => (site.disk.logs.has('orders') ? null : 'the copy has not begun'));
  return { stage, second, site };
}

/** Runs for ten seconds, and returns true if the site was ready at any time. */
function wasEverReady(stage, site) {
  for (let ms = 0; ms < 10_000; ms += 20) if (isReady(stage.run(20) && site)) return true;
  return false;
}

t.test('Readiness: a new disk is not ready while another node is down during its copy', async (t) => {
  const { stage, second, site } = copying();
  t.equal(wasEverReady(stage.crash(second), site), false);
  stage.boot(second).sim.waitFor(() => (isReady(site) ? null : 'the node is not ready'));
  t.equal(site.disk.logs.get('orders').entries.size, 12);
});

t.test('Readiness: a new disk is not ready while it is cut off during its copy', async (t) => {
  const { stage, site } = copying();
  stage.cluster.split([site]);
  t.equal(wasEverReady(stage, site), false);
  stage.cluster.heal();
  stage.sim.waitFor(() => (isReady(site) ? null : 'the node is not ready'));
  t.equal(site.disk.logs.get('orders').entries.size, 12);
});

t.test('Readiness: a node that restarts during its copy is not ready while the cluster waits', async (t) => {
  const { stage, second, site } = copying();
  t.equal(wasEverReady(stage.crash(second, site).boot(site), site), false);
});

t.test('Readiness: a new disk that is too slow to take part is not ready', async (t) => {
  const { stage, site } = copying();
  site.disk.extraSyncMs = 60_000;
  t.equal(wasEverReady(stage, site), false);
});

t.test('Readiness: a new disk is not ready until it has synced that the copy is complete', async (t) => {
  const { stage, site } = copying();
  while (!isReady(site)) stage.run(5);
  const { diskId, rosters } = site.disk.nodeRecord;
  t.ok(rosters.settled.members.some((member) => member.diskId === diskId));
});

for (const via of ['directly', 'through a gateway'])
  t.test(`Readiness: a new disk that was cut off is not ready when it finds the cluster ${via}`, async (t) => {
    const stage = new DurableStage();
    const { cluster } = stage;
    const [site, other] = cluster.sites;
    const [gateway] = cluster.gateways;
    cluster.start(gateway, [other]);
    stage.run(2000).publish(site);
    cluster.loseDisk(site, 'wipe');
    cluster.split([site]);
    t.equal(wasEverReady(stage.boot(site), site), false);
    t.equal(site.node.mesh.phase, 'ready', 'it serves clients');
    if (via === 'directly') cluster.heal();
    else {
      const [a, b] = [site, gateway].map((one) => cluster.place(one));
      cluster.world.network.release(a, b);
      cluster.world.network.release(b, a);
    }
    for (let ms = 0; ms < 20_000 && !isReady(site); ms++) stage.run(1);
    t.ok(isReady(site));
    t.equal(site.disk.logs.get('orders')?.entries.size, 1, 'it becomes ready only with its copy');
  });

t.test('Readiness: the first node of a new cluster is ready if its seeds refuse the connection', async (t) => {
  const stage = new DurableStage();
  const { sites } = stage.cluster;
  for (const site of sites) stage.cluster.loseDisk(site, 'wipe');
  t.equal(wasEverReady(stage.boot(sites[0]), sites[0]), true);
});

t.test('Readiness: the first node of a restarting cluster is ready, so that a rollout starts the others', async (t) => {
  const stage = new DurableStage();
  const { sites } = stage.cluster;
  stage.cluster.powerLoss();
  for (const site of sites) stage.cluster.world.network.kill(stage.cluster.place(site), false);
  t.equal(wasEverReady(stage.boot(sites[0]), sites[0]), true);
});

const JITTER = { minMs: 1, jitterMs: 10, slowShare: 0, slowMs: 0, spread: 1 };

t.test('Readiness: the nodes of a new cluster stay ready while they form its first roster', async (t) => {
  for (let seed = 1; seed <= 2; seed++) {
    const sim = new DurableSimulation(quietScenario({ seed, latency: JITTER }));
    const { sites, world } = sim.cluster;
    const states = sites.map(() => '');
    for (const site of sites) world.network.kill(sim.cluster.place(site), false);
    for (const site of sites) {
      sim.cluster.boot(site);
      for (let ms = 0; ms < 6000; ms++) {
        sim.runFor(1);
        sites.forEach((site, i) => (states[i] += site.node && isReady(site) ? '+' : '-'));
      }
    }
    t.strictSame(
      states.map((text) => text.replace(/(.)\1+/g, '$1')),
      ['-+', '-+', '-+'],
      `seed ${seed}`,
    );
  }
});

t.test('Readiness: a restarted node becomes ready once, and only with the messages that it missed', async (t) => {
  for (let seed = 1; seed <= 4; seed++) {
    const stage = new DurableStage({ seed, latency: JITTER, restartGraceMs: seed % 2 === 0 ? 60_000 : 0 });
    const [site, other] = [0, 1].map((i) => stage.cluster.sites[(seed + i) % 3]);
    stage.publish(other);
    if (seed % 4 < 2) stage.crash(site);
    else
      stage.cluster.leave(
        site,
        () => {},
        () => {},
      );
    stage.run().publish(other);
    stage.boot(site);
    const states: string[] = [];
    for (let ms = 0; ms < 6000; ms++) {
      const state = isReady(site) ? `ready with ${site.disk.logs.get('orders')?.entries.size}` : 'not ready';
      if (state !== states.at(-1)) states.push(state);
      stage.run(1);
    }
    t.strictSame(states, ['not ready', 'ready with 2'], `seed ${seed}`);
  }
});
