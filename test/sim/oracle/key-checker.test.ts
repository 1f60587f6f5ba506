import t from 'tap';
import { allOf } from '../../../src/core/idempotency/key-replicas.js';
import { drawKeys } from '../../../src/sim/scenario/keys.js';
import { Stage } from '../stages/stage.js';

/**
 * Publishes an application's key on a node that cannot reach the third replica, replaces the second replica, and repeats the
 * publish on the third. `change` runs before the repeat. Returns the number of deliveries and the violations.
 */
function repeatAfterReplacement(change) {
  const tuning = { profile: 'wan', replicas: 3, replicateAllUpTo: 8 };
  const stage = new Stage({ nodes: 4, tuning, keys: drawKeys(1) }).ready();
  const { cluster, keys, time, workload } = stage.sim;
  const replicasOf = (name) => stage.node(0).mesh.components.keyReplicas.of(name);
  const channel = Array.from({ length: 50 }, (_, i) => `k${i}`).find((name) => !replicasOf(name).includes('n4'));
  const attempts = [];
  const attempt = (index) =>
    time.turn(stage.node(index), () => attempts.push(workload.publish(stage.node(index), channel, 'own')));
  keys.checker.calls.push({ channel, key: 'own', attempts });
  stage.subscribed(0, channel);
  stage.partition([0], [2, 3]);
  attempt(0);
  stage.run(300).partition([0], [1]);
  cluster.crash(stage.site(1), false);
  cluster.start(stage.site(1), [stage.site(2)]);
  change(stage);
  stage.run(500);
  attempt(2);
  stage.run(300).heal().run(300);
  keys.checker.checkFinal();
  return { deliveries: attempts.flatMap(({ got }) => got).length, violations: stage.violations };
}

t.test('KeyChecker: a duplicate is allowed if one replica was replaced and the others were unreachable', async (t) => {
  const outcome = repeatAfterReplacement(() => {});
  t.strictSame(outcome, { deliveries: 2, violations: [] });
});

t.test('KeyChecker: it is a violation if the repeat did not ask the replica that has the key', async (t) => {
  const outcome = repeatAfterReplacement((stage) => {
    stage.node(2).mesh.components.deduplicator.quorums.choose = () => ({ ...allOf(['n3', 'n4', 'n1']), askedFirst: 2 });
  });
  t.match(outcome, { deliveries: 2, violations: [/^a key is published once/] });
});

t.test('KeyChecker: the attempt that began its reservation first has the earlier replicas', async (t) => {
  const stage = new Stage({ nodes: 3, keys: drawKeys(1) }).ready();
  const [a, b, c] = stage.sim.cluster.nodes;
  const at = stage.sim.oracle.moment();
  const sent = (node, startedMs, replicas, responded) => {
    const publication = { channel: 'k0', node, at };
    return { publication, at, startedMs, sentMs: 300, replicas, responded: new Map(Object.entries(responded)) };
  };
  const first = sent(a, 100, [a], { n1: true });
  const exceptionIfSecondBeganAt = (ms) =>
    stage.sim.keys.checker.exceptionFor(first, sent(b, ms, [a, b, c], { n1: false, n2: true, n3: true }));
  t.equal(exceptionIfSecondBeganAt(0), 'all replicas were replaced or unreachable', 'two replicas were removed');
  t.equal(exceptionIfSecondBeganAt(200), null, 'two replicas were added');
});
