/** Seeds of `lumesh sim --mix` that have failed. */
import t from 'tap';
import { DurableSimulation } from '../../../src/sim/durable/simulation.js';
import { Device } from '../../../src/sim/durable/workloads/devices.js';
import { drawMix } from '../../../src/sim/mix.js';
import { runMixedSeed } from '../../../src/sim/run-mixes.js';
import { Simulation } from '../../../src/sim/simulation.js';
import { DurableStage } from '../../sim/stages/durable-stage.js';
import { HISTORY, HistoryStage } from '../../sim/stages/history-stage.js';

const SEEDS = [
  ['a joining node learns of a member that joined during its handshake', 698599554],
  ['a partition may reset presence on a gateway that received its rules later', 533180611],
  ['a node that was declared dead while it joined may miss the subscribers of a later node', 533182846],
  ['a tab is not late on a channel that never got a message', 533184671],
  ['a member list omits no member whose leave was refused', 533182680],
  ['a side of a partition may lose its only replica while its gateways keep running', 407488771],
  ['a side of a partition may lose its only replica between the reconnect and the merge', 716162984],
  ['a presence event may be repeated after all nodes have left at once', 767336619],
  ['a node that regains a presence log may repeat the events that it was delivering', 928031517],
  ['a history is lost with its only replica, although gateways have an empty log from a partition', 928033104],
  ['a presence event may be repeated if its leader exits before it has reconnected to a replica', 879274873],
  ['a channel may move to its only replica, be lost with it and return between two checks', 879276700],
  ['a member list may omit the clients of a leaving node that was declared dead', 316148579],
  ['a leader may miss the log of a member that finished joining during a partition', 336738707],
  ['a relayed session may be reset by a frame of its predecessor', 933375118],
  ['a new pattern subscription may begin with the late messages of a former leader', 765239031],
  ['a side of a partition may evict its log before the merge', 127216614],
  ['a position from after a reconnect may be lost with its side before the merge', 25052079],
  ['the writes to a map after a reconnect may be lost with their side before the merge', 25054724],
  ['a presence event may be repeated if its leader exits before it has synced a busy replica', 820778060],
  ['a joining leader may miss the log of another joining node across a partition', 801804082],
  ['a subscribe on the leader waits for a receiver that is still on a lost branch', 725367650],
  ['a durable leader recognizes the retry of a publish whose key has expired', 854110394],
  ['each end of a relayed session may cause a failed proposal and a term', 978939297],
  ['a new disk that was cut off is not ready when it finds the cluster', 154066126],
  ['a node that joined during a partition may crash before it has synced with the other side', 154065618],
  ['a count may omit a replica that delivered the message during a partition and crashed', 416548338],
  ['a map may return to the other branch of a partition before the two are merged', 416549400],
  ['a presence log is not evicted after the leave of its last member was discarded', 416549733],
  ['a member list is repaired after a gap that precedes the node’s own first list', 416550553],
  ['two sides of a partition may merge, and lose the result before a third side returns', 502568559],
  ['a subscribe that began without a presence leader waits for the next one', 287227958],
  ['a publish may time out after convergence if its round trips take longer than its timeout', 156435781],
  ['a publish that a failover has delayed counts the subscribers that fetched its message', 610482783],
  ['a run without faults has no delay that exceeds the publish timeout', 276872834],
  ['a leaving node disconnects its pattern subscriber long before it exits', 771285800],
  ['a pattern subscriber on a drained node needs no later message', 771287234],
  ['a former leader waits for the copy of a follower after its successor has crashed', 771286345],
  ['a merge may keep the younger of two histories whose ages differ by less than a delay', 911000065],
  ['two nodes that join a single slow node do not accept its idempotency keys again', 1288302422],
];

for (const [name, seed] of SEEDS)
  t.test(`Mixes: ${name}`, async (t) => t.strictSame(runMixedSeed(seed).violations, []));

t.test(
  'Mixes: the loss of the older history is still a violation if the delays are too short to explain it',
  async (t) => {
    const sim = new Simulation(drawMix(911000065).swarm);
    const { watch } = sim.network;
    sim.network.watch = (to, from, lane, frames, sentAt) =>
      watch(to, from, lane, frames, Math.max(sentAt, sim.time.now - 100));
    t.match(sim.run().violations[0], { invariant: 'the older history survives' });
  },
);

t.test(
  'Mixes: the miss of a node that was declared dead is still a violation if the subscriber gets no gap',
  async (t) => {
    const { swarm } = drawMix(533182846);
    const sim = new Simulation(swarm);
    sim.oracle.gaps.push = (...gaps) =>
      Array.prototype.push.apply(
        sim.oracle.gaps,
        gaps.filter((gap) => gap.node.name !== "n1'18"),
      );
    t.match(sim.run().violations[0], { invariant: 'no silent loss', text: /missed by n1'18#0/ });
  },
);

t.test(
  'Mixes: a pattern subscriber that stays connected to a leaving node must still receive its messages',
  async (t) => {
    const sim = new DurableSimulation(drawMix(771285800).scenario);
    sim.workload.onDrain = () => {};
    t.match(sim.run().violations[0], {
      invariant: 'no silent loss',
      text: /on n4'3 has received neither #10 nor a gap/,
    });
  },
);

t.test('Mixes: a tab at offset 0 is still late once the channel has a message', async (t) => {
  const stage = new DurableStage();
  const [site] = stage.replicas;
  const device = new Device({ random: { chance: () => true } }, { log: stage.model }, false);
  device.tabs = [{ node: site.node, position: { epoch: '', offset: 0 } }];
  t.equal(device.convergenceBlocker(), null);
  stage.publish(site);
  t.match(device.convergenceBlocker(), /is at offset 0 of/);
});

t.test('Mixes: a publish that fails after convergence is still a violation on a fast network', async (t) => {
  const stage = new HistoryStage({ nodes: 2, history: { ...HISTORY, channels: 1 } }).ready();
  const { history } = stage.sim;
  t.capture(history, 'publish', () => history.model.failed++);
  stage.sim.checkHistories();
  t.strictSame(stage.violations, ['publishes succeed after convergence: 2 publishes were not accepted']);
});
