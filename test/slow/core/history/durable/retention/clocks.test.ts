/** No combination of stores, downtimes and visitors may make a message older, or the running time longer, than it is. */
import t from 'tap';
import { RetentionClock } from '../../../../../../src/core/history/durable/disk/retention-clock.js';
import { quietScenario } from '../../../../../../src/sim/durable/scenario.js';
import { DurableStage } from '../../../../../sim/stages/durable-stage.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Long waits are cheap if nodes rarely probe each other. */
const tuning = { ...quietScenario().tuning, profile: 'wan', watchMs: 1000, canaryEveryMs: 60_000, healMs: 60_000 };

const runningOf = ({ node }) => node.mesh.parts.history.durable.storage.disk.retention.runningMs;

/** Changes the node record of a stopped site. */
function edit({ disk }, change) {
  disk.nodeRecord = { ...disk.nodeRecord, ...change(disk.nodeRecord) };
}

/** Makes a stopped site's store look as if it had been stopped earlier and had no running time, as in release 0.4.0. */
function withoutRunningTime(site, downtimeMs) {
  edit(site, ({ clock }) => ({ clock: { ...clock, wallTime: clock.wallTime - downtimeMs, runningMs: null } }));
}

for (const downtimeMs of [4 * MINUTE_MS, 2 * HOUR_MS])
  t.test(`Clocks: a store without running time does not count ${downtimeMs} ms of downtime`, async (t) => {
    const ttlMs = Math.min(downtimeMs, HOUR_MS);
    const stage = new DurableStage({ tuning, channels: [{ ...quietScenario().channels[0], ttlMs }] });
    const [leader, other] = stage.replicas;
    stage.publish(leader);
    stage.crash(leader).settle().publish(other);
    withoutRunningTime(leader, downtimeMs);
    stage.boot(leader).settle();
    t.strictSame(stage.run(0.55 * ttlMs).read(other), [0, 1]);
  });

t.test('Clocks: an empty node that was started hours before it joins makes no message expire', async (t) => {
  const stage = new DurableStage({ tuning });
  const [leader, other] = stage.replicas;
  stage.publish(leader);
  stage.cluster.loseDisk(leader, 'wipe');
  stage.cluster.start(leader, []);
  stage.run(100).crash(leader);
  withoutRunningTime(leader, 2 * HOUR_MS);
  stage.boot(leader).settle();
  t.strictSame(stage.run(32 * MINUTE_MS).read(other), [0]);
});

t.test('Clocks: an outage does not count if only one store has measured it', async (t) => {
  const stage = new DurableStage({ channels: [{ ...quietScenario().channels[0], ttlMs: 4 * MINUTE_MS }] });
  const [leader, ...others] = stage.replicas;
  stage.publish(leader);
  stage.crash(leader, ...others);
  for (const site of others) withoutRunningTime(site, 0);
  stage.cluster.setClock(leader, 4.5 * MINUTE_MS);
  stage.boot(leader, ...others).settle();
  t.strictSame(stage.run(5000).read(leader), [0]);
});

for (const errorMs of [4 * MINUTE_MS, 2 * HOUR_MS])
  t.test(`Clocks: a retry is recognized after a restart with clocks that are ${errorMs} ms ahead`, async (t) => {
    const stage = new DurableStage();
    const { cluster, replicas } = stage;
    const [gateway] = cluster.gateways;
    cluster.start(gateway, cluster.sites);
    stage.run(1000);
    replicas[2].disk.stall(100);
    const publication = stage.send(gateway);
    stage.run(50);
    for (const site of replicas) {
      cluster.crash(site, false);
      cluster.setClock(site, errorMs);
    }
    cluster.slow(gateway, replicas[0], 50);
    stage.boot(...replicas);
    while (replicas[0].node.mesh.phase !== 'ready') stage.run(1);
    stage.send(replicas[0]);
    t.strictSame(stage.run().read(replicas[0]), [0, 1]);
    t.ok(stage.isAcknowledged(publication));
  });

t.test('RetentionClock: a copy is not aged by an outage that is confirmed after it arrived', async (t) => {
  let now = 0;
  const context = { clock: { now: () => now }, log: { warn() {} } };
  const record = { time: HOUR_MS, wallTime: HOUR_MS, runningMs: 0, gaps: [] };
  const clock = new RetentionClock(context, { wallTime: () => 3 * HOUR_MS + now }, record);
  clock.resume({ runningMs: 0, outageMs: 2 * HOUR_MS, differing: [] });
  const copied = clock.timeOfCopy(10 * MINUTE_MS);
  now = 31 * MINUTE_MS;
  t.equal(clock.confirm(), true);
  t.equal(clock.ageOf(copied), 41 * MINUTE_MS);
});

const VISITORS = {
  'belongs to another cluster': ({ rosters }) => ({ rosters: { ...rosters, clusterId: 'other' } }),
  'has waited for a first roster': () => ({ diskId: 'spare', rosters: null, ancestry: null }),
  'has run without a roster': () => ({}),
};

for (const [visitor, change] of Object.entries(VISITORS))
  t.test(`Clocks: the running time is not taken from a node that ${visitor}`, async (t) => {
    const stage = new DurableStage();
    const [first, second, site] = stage.cluster.sites;
    stage.crash(site).settle();
    edit(site, ({ clock }) => ({ clock: { ...clock, runningMs: 1000 * HOUR_MS } }));
    edit(site, change);
    stage.boot(site).run();
    const members = visitor.includes('another') ? [first, second] : [first, second, site];
    for (const member of members) t.ok(runningOf(member) < HOUR_MS, `${member.nodeId} has ${runningOf(member)} ms`);
  });
