/** Each test shows that an exception of the simulator's checks does not cover a similar case. */
import t from 'tap';
import { quietScenario } from '../../../src/sim/durable/scenario.js';
import { Device } from '../../../src/sim/durable/workloads/devices.js';
import { override } from '../../../src/sim/world/override.js';
import { DurableStage } from '../stages/durable-stage.js';
import { HISTORY, HistoryStage } from '../stages/history-stage.js';
import { Stage } from '../stages/stage.js';

const invariantsOf = (violations) => [...new Set(violations.map(({ invariant }) => invariant))];

t.test(
  'Simulator: a merge may discard the older history only if the delays exceed the difference in age',
  async (t) => {
    const failures = (delayMs) => {
      const stage = new HistoryStage({ nodes: 2, tuning: { profile: 'local' } }).ready();
      const { network, oracle } = stage.sim;
      const leader = [0, 1].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf('h0')[0]);
      stage.partition([0], [1]).run(10_000);
      stage
        .publishTexts(1 - leader, 'h0', 'older')
        .run(500)
        .publishTexts(leader, 'h0', 'younger');
      const { branches } = stage.node(leader).mesh.components.history.memory.leadership;
      override(branches, 'choose', (choose) => (own, ...rest) => ({ ...choose(own, ...rest), best: own }));
      override(
        network,
        'watch',
        (watch) => (to, from, lane, frames, sentAt) => watch(to, from, lane, frames, sentAt - delayMs),
      );
      stage.heal().run(15_000);
      return invariantsOf(oracle.violations);
    };
    t.strictSame([failures(1000), failures(100)], [[], ['the older history survives']]);
  },
);

t.test(
  'Simulator: a merge may discard the older history only if clock drift exceeds the difference in age',
  async (t) => {
    const failures = (headStartMs) => {
      const stage = new HistoryStage({ nodes: 2, tuning: { profile: 'local' } }).ready();
      const leader = [0, 1].find((i) => stage.node(i).nodeId === stage.node(0).mesh.replicasOf('h0')[0]);
      // The leader's clock gains about a second before the merge.
      Object.assign(stage.site(leader), { clockRate: 1.05 });
      Object.assign(stage.node(leader).clock, { rate: 1.05 });
      stage.partition([0], [1]).run(10_000);
      stage
        .publishTexts(1 - leader, 'h0', 'older')
        .run(headStartMs)
        .publishTexts(leader, 'h0', 'younger')
        .run(20_000);
      const { branches } = stage.node(leader).mesh.components.history.memory.leadership;
      override(branches, 'choose', (choose) => (own, ...rest) => ({ ...choose(own, ...rest), best: own }));
      stage.heal().run(15_000);
      return invariantsOf(stage.sim.oracle.violations);
    };
    t.strictSame([failures(500), failures(2000)], [[], ['the older history survives']]);
  },
);

t.test('Simulator: a node may become ready without a member only if that member has heard of its death', async (t) => {
  const isExcused = (hasHeard) => {
    const stage = new Stage().ready();
    const { views } = stage.sim;
    const [joiner, member] = [stage.node(1), stage.node(2)];
    // Both nodes know the first one, but have never had each other in their views.
    for (const [node, other] of [
      [joiner, member],
      [member, joiner],
    ]) {
      views.viewsOf(node).view.delete(other);
      views.viewsOf(node).first.delete(other);
    }
    if (hasHeard) views.viewsOf(member).reportedDead.add(joiner);
    views.ready(joiner);
    return views.viewsOf(joiner).apart.has(member);
  };
  t.strictSame([isExcused(true), isExcused(false)], [true, false]);
});

t.test('Simulator: a pattern subscriber may miss a durable message only after its node has drained', async (t) => {
  const failures = (isDrained) => {
    const channels = [{ ...quietScenario().channels[0], name: 'd1.0' }];
    const stage = new DurableStage({ hasPatterns: true, channels });
    const [leader, { node }] = stage.run(500).replicas;
    if (isDrained) stage.sim.workload.drain(node);
    stage.sim.patterns.listeners.find((listener) => listener.node === node).received.add = () => {};
    stage.publish(leader);
    return invariantsOf(stage.run(2000).sim.violations);
  };
  t.strictSame([failures(true), failures(false)], [[], ['no silent loss']]);
});

t.test('Simulator: a tab at offset 0 is still late once the channel has a message', async (t) => {
  const stage = new DurableStage();
  const [site] = stage.replicas;
  const device = new Device({ random: { chance: () => true } }, { log: stage.model }, false);
  device.tabs = [{ node: site.node, position: { epoch: '', offset: 0 } }];
  t.equal(device.convergenceBlocker(), null);
  stage.publish(site);
  t.match(device.convergenceBlocker(), /is at offset 0 of/);
});

t.test('Simulator: a publish that fails after convergence is still a violation on a fast network', async (t) => {
  const stage = new HistoryStage({ nodes: 2, history: { ...HISTORY, channels: 1 } }).ready();
  const { history } = stage.sim;
  t.capture(history, 'publish', () => history.model.failed++);
  stage.sim.checkHistories();
  t.strictSame(stage.violations, ['publishes succeed after convergence: 2 publishes were not accepted']);
});
