/** Subscribes beside a frozen node, and terms after a refused connection, with the default timings. */
import t from 'tap';
import { DEFAULTS } from '../../../../../src/core/mesh-options.js';
import { statusOf } from '../../../../../src/sim/durable/durable-cluster.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

const termOf = ({ node }) => statusOf(node).term;
const gapsOn = ({ node }) => node.counters.get('gaps_total') ?? 0;

/** Starts three nodes with disks and a gateway. */
function start() {
  const stage = new DurableStage({ tuning: DEFAULTS, roles: { gateways: [3, 4] } });
  const { sites, gateways } = stage.cluster;
  stage.cluster.start(gateways[0], sites);
  stage.run(2000).publish(sites[0]);
  return { stage, sites, gateway: gateways[0] };
}

/** Returns the time that the subscribe took, and an array that collects its messages. */
function subscribe(stage, site, channel = 'orders') {
  const [outcomes, received] = [[], []];
  const { now } = stage.sim.time;
  const client = { id: 'client', onMessage: (message) => received.push(message) > 0 };
  stage.turn(site, () => site.node.mesh.subscriptions.subscribe(client, channel, (outcome) => outcomes.push(outcome)));
  for (let ms = 0; outcomes.length === 0 && ms < 30_000; ms += 10) stage.run(10);
  return { ms: outcomes[0].ok ? stage.sim.time.now - now : Number.NaN, received };
}

t.test('Frozen node: a durable subscribe is confirmed before the node resumes, and misses nothing', async (t) => {
  for (const index of [0, 1, 2])
    for (const isOnGateway of [false, true]) {
      const { stage, sites, gateway } = start();
      const [frozen, site] = [sites[index], isOnGateway ? gateway : sites[(index + 1) % 3]];
      stage.cluster.stall(frozen, 4000);
      stage.cluster.hold(site, frozen, ['control']);
      const { ms, received } = subscribe(stage, site);
      t.ok(ms < 2800, `the subscribe took ${ms} ms`);
      stage.publish(site);
      stage.run(2000).settle().publish(frozen);
      stage.run(50);
      t.equal(received.length, 2, 'a message arrives although the resumed node lacks the registration');
      stage.cluster.heal();
      stage.run(1000);
      t.strictSame([gapsOn(site), frozen.node.mesh.components.peers.unsynced().length], [0, 0]);
    }
});

t.test('Frozen node: a subscribe waits for it if the channel is not durable', async (t) => {
  const { stage, sites } = start();
  stage.cluster.stall(sites[2], 4000);
  t.ok(subscribe(stage, sites[0], 'news').ms >= 4000);
});

t.test('Frozen node: a gateway does not omit it because of a term from before its return', async (t) => {
  const { stage, sites, gateway } = start();
  stage.cluster.stall(sites[2], 3500);
  stage.publish(sites[0]);
  const { history, subscribers } = gateway.node.mesh.components;
  // The gateway misses all further updates from the coordinator.
  stage.run(300).cluster.hold(sites[0], gateway, ['data']);
  stage.run(2000).settle().cluster.stall(sites[2], 4000);
  stage.turn(gateway, () => subscribers.subscribe({ id: 'client' }, 'orders', {}, () => {}));
  stage.run(3500);
  t.strictSame(
    [history.durable.cluster.placement.hasParticipant('n3'), [...history.durable.silent.nodeIds]],
    [false, ['n3']],
  );
  t.equal(subscribers.waiting, 1);
});

t.test('Frozen gateway: a durable subscribe does not wait for it to acknowledge a new member', async (t) => {
  const { stage, sites, gateway } = start();
  stage.cluster.stall(gateway, 20_000);
  stage.cluster.start(stage.cluster.gateways[1], sites);
  t.ok(subscribe(stage.run(100), sites[0]).ms < 2800);
});

t.test('Killed node: publishes continue in one new term before it is declared dead', async (t) => {
  for (const index of [0, 1, 2]) {
    const { stage, sites, gateway } = start();
    const other = sites[(index + 1) % 3];
    const [term, killedAt] = [termOf(other), stage.sim.time.now];
    stage.cluster.crash(sites[index], false);
    stage.publish(gateway);
    t.ok(stage.sim.time.now - killedAt < 200, `the publish took ${stage.sim.time.now - killedAt} ms`);
    t.equal(termOf(stage.run() && other), term + 1);
  }
});

t.test('Rejected link: only the relayed session starts a term', async (t) => {
  for (const index of [0, 1, 2]) {
    const { stage, sites } = start();
    const term = termOf(sites[0]);
    stage.cluster.rejectLink(sites[index], sites[(index + 1) % 3]);
    t.equal(termOf(stage.run(2900) && sites[0]), term);
    t.equal(termOf(stage.run(60_000) && sites[0]), term + 1);
    t.not(stage.publish(sites[index]), null);
  }
});

t.test('Rejected link: durable channels continue through a relay that has no disk', async (t) => {
  const stage = new DurableStage({ nodes: 2 });
  const { sites, gateways } = stage.cluster;
  stage.cluster.start(gateways[0], sites);
  stage.run(1000).cluster.rejectLink(sites[0], sites[1]);
  t.equal(stage.run().publish(sites[0]), 0);
  t.equal(sites[0].node.mesh.cluster.members()[0].relayedBy, gateways[0].nodeId);
});
