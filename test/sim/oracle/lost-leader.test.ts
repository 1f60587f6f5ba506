/** A leader crashes with an entry that the replicas have. The loss check must notice if pattern subscribers get no gap. */
import t from 'tap';
import { patternName } from '../../../src/core/channels/pattern.js';
import { quietScenario } from '../../../src/sim/durable/scenario.js';
import type { SafetyRule } from '../../../src/sim/safety-rules.js';
import { DurableStage } from '../stages/durable-stage.js';
import { HISTORY, HistoryStage } from '../stages/history-stage.js';

function inMemory(without?: SafetyRule): string[] {
  const history = { ...HISTORY, channels: 1 };
  const stage = new HistoryStage({ nodes: 3, history, tuning: { profile: 'local' } }, without).ready();
  const { cluster, time, historyDeliveries, oracle } = stage.sim;
  // The check of the gap itself would end the run before the loss is due.
  historyDeliveries.expectGaps = () => {};
  const [leader, replica] = stage
    .publishTexts(0, 'h0', 'first')
    .node(0)
    .mesh.replicasOf('h0')
    .map((nodeId) => cluster.sites.find((site) => site.nodeId === nodeId));
  stage.subscribed(replica.index, patternName('h*'));
  const publisher = cluster.sites.find((site) => site !== leader && site !== replica).node;
  cluster.hold(replica, leader);
  time.turn(publisher, () => stage.sim.history.publish(publisher, 'h0'));
  stage.run(50);
  cluster.crash(leader, false);
  // The restart causes another gap, which comes too late.
  stage.run(4000).heal();
  cluster.start(leader, [replica]);
  stage.ready();
  historyDeliveries.checkFinal(false);
  return oracle.violations.map(({ invariant }) => invariant);
}

function onDisk(without?: SafetyRule): string[] {
  const channels = [{ ...quietScenario().channels[0], name: 'd1.0' }];
  const stage = new DurableStage({ hasPatterns: true, channels }, without);
  stage.sim.patterns.expectGaps = () => {};
  const [leader, replica, publisher] = stage.run(500).replicas;
  stage.cluster.hold(replica, leader);
  stage.send(publisher);
  stage.run(50).cluster.crash(leader, false);
  stage.run(4000).cluster.heal();
  stage.boot(leader).settle();
  return [...new Set(stage.sim.violations.map(({ invariant }) => invariant))];
}

for (const [rule, scenario] of [
  ['history-pattern-gap', inMemory],
  ['durable-pattern-gap', onDisk],
] as const)
  t.test(`Simulator: a pattern subscriber loses a message silently without the rule ${rule}`, async (t) => {
    t.strictSame(scenario(), []);
    t.strictSame(scenario(rule), ['no silent loss']);
  });
