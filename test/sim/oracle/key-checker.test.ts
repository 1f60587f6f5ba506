import t from 'tap';
import { RETRY_KEY_PREFIX } from '../../../src/core/idempotency/automatic-key.js';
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

t.test('KeyChecker: the crash of the only replica excuses a duplicate before the views have changed', async (t) => {
  const stage = new Stage({ nodes: 3, keys: drawKeys(1) }).ready();
  const { cluster, keys, oracle } = stage.sim;
  const [a, b, c] = cluster.nodes;
  const send = (replicas, responded) => {
    const at = oracle.moment();
    const publication = { channel: 'k0', node: b, at };
    return { publication, at, startedMs: 0, replicas, responded: new Map(Object.entries(responded)) };
  };
  const onOne = send([a], { n1: true });
  const onTwo = send([a, b], { n1: true, n2: true });
  const repeat = () => send([a, b, c], { n1: false, n2: true, n3: true });
  const beforeCrash = repeat();
  cluster.crash(stage.site(0), true);
  t.equal(keys.checker.exceptionFor(onOne, repeat()), 'all replicas were replaced or unreachable');
  t.equal(keys.checker.exceptionFor(onOne, beforeCrash), null, 'the replica was only silent');
  t.equal(keys.checker.exceptionFor(onTwo, repeat()), null, 'another replica has the key');
  const onSuccessor = send([a, b], { n1: true, n2: true });
  t.equal(keys.checker.exceptionFor(onOne, onSuccessor), 'all replicas had crashed');
  t.equal(keys.checker.exceptionFor(onTwo, onSuccessor), null, 'a successor does not excuse the other replica');
  const afterResponse = { ...onSuccessor, publication: beforeCrash.publication };
  t.equal(keys.checker.exceptionFor(onOne, afterResponse), null, 'the replica can have responded before its crash');
});

const ONCE = 'a key is published once';

/** Three replicas and one call with a retry key. n1 reserves the key on itself and n2. */
class KeyStage extends Stage {
  call = { channel: 'k0', key: `${RETRY_KEY_PREFIX}own`, attempts: [] };

  constructor() {
    super({ nodes: 3, tuning: { profile: 'wan', replicas: 3 }, keys: drawKeys(1) });
    this.ready().sim.keys.checker.calls.push(this.call);
    this.subscribed(0, 'k0');
    this.sim.workload.publish(this.node(0), 'k0', `${RETRY_KEY_PREFIX}warm-up`);
    this.run(1000);
  }

  attempt(index) {
    const { channel, key, attempts } = this.call;
    const node = this.node(index);
    this.sim.time.turn(node, () => attempts.push(this.sim.workload.publish(node, channel, key)));
    return this.until('the attempt has a result', () => attempts.at(-1).result !== null);
  }

  /** Makes n1 omit its commits to these nodes. */
  omitCommits(...nodeIds) {
    for (const nodeId of nodeIds) this.node(0).mesh.components.keyReplicas.commits.take(nodeId);
    return this;
  }

  crash() {
    this.sim.cluster.crash(this.site(0), true);
    return this;
  }

  /** Sends the message again from n3, with these replicas in its view and a reservation on n3 alone. */
  repeat(...replicas) {
    const { keyReplicas, deduplicator } = this.node(2).mesh.components;
    keyReplicas.of = () => replicas;
    keyReplicas.store.reserve = () => 'granted';
    deduplicator.quorums.choose = () => allOf(['n3']);
    const { channel, key, attempts } = this.call;
    const publication = this.sim.workload.publish(this.node(2), channel, key);
    // Record a delivery, because the subscriber's node may have crashed.
    publication.got.push(attempts[0].got[0]);
    attempts.push(publication);
    return this;
  }

  check() {
    this.sim.keys.checker.checkFinal();
    return this.sim.oracle.violations.map(({ invariant }) => invariant);
  }
}

for (const [name, act, expected] of [
  ['is blocked', (stage) => stage.hold(0, 2).run(200), []],
  ['was omitted', (stage) => stage.omitCommits('n3').run(200), [ONCE]],
  ['has arrived', (stage) => stage.run(200), [ONCE]],
])
  t.test(`KeyChecker: the commit to the only remaining replica ${name}`, async (t) => {
    t.strictSame(act(new KeyStage().attempt(0)).repeat('n3').check(), expected);
  });

function pause(stage) {
  stage.sim.cluster.stall(stage.site(0), 300);
  return stage.run(200);
}

for (const [name, act, expected] of [
  ['within 50 ms', (stage) => stage.run(40), []],
  ['during a pause', pause, []],
  ['while its commits are blocked', (stage) => stage.partition([0], [1, 2]).run(200), []],
  ['after its commits were due', (stage) => stage.omitCommits('n2', 'n3').run(60), [ONCE]],
  ['during a pause that began too late', (stage) => pause(stage.omitCommits('n2', 'n3').run(60)), [ONCE]],
  ['after a majority has the key', (stage) => stage.hold(0, 2).run(200), [ONCE]],
])
  t.test(`KeyChecker: the publishing node crashes ${name}`, async (t) => {
    t.strictSame(act(new KeyStage().attempt(0)).crash().repeat('n2', 'n3').check(), expected);
  });

t.test('KeyChecker: an allowed duplicate does not hide a third send', async (t) => {
  const stage = new KeyStage().attempt(0).crash().repeat('n2', 'n3');
  t.strictSame(stage.check(), []);
  t.strictSame(stage.repeat('n2', 'n3').check(), [ONCE]);
});

t.test('KeyChecker: a later send is not the original of a duplicate', async (t) => {
  const stage = new KeyStage();
  const results = t.capture(stage.node(1).mesh.components.keyReplicas.store, 'reserve', () => ({ position: null }));
  stage.attempt(0);
  results.restore();
  t.strictSame(stage.attempt(0).check(), ['a duplicate has an original']);
});

for (const kind of ['duplicate', 'refused'])
  t.test(`Workload: a second result is a violation if it is "${kind}"`, async (t) => {
    const stage = new KeyStage();
    stage.node(0).mesh.publish = (_message, _options, done) => {
      done({ kind });
      done({ kind });
      return null;
    };
    const { id } = stage.publish(0, 'k0');
    t.strictSame(stage.violations, [`one result per publish: #${id} had two results`]);
  });
