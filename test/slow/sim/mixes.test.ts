/** Seeds of `lumesh sim --mix` that have failed. */
import t from 'tap';
import { DurableSimulation } from '../../../src/sim/durable/simulation.js';
import { Device } from '../../../src/sim/durable/workloads/devices.js';
import { drawMix } from '../../../src/sim/mix.js';
import { Simulation } from '../../../src/sim/simulation.js';
import { DurableStage } from '../../sim/stages/durable-stage.js';
import { HISTORY, HistoryStage } from '../../sim/stages/history-stage.js';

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
