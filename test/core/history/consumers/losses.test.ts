/** Tests in the simulator that the warning about a consumer's missed messages names the right cause. */
import t, { type Test } from 'tap';
import { replicasIn } from '../../../../src/sim/durable/oracle/roster-model.js';
import { ConsumerStage } from '../../../sim/stages/consumer-stage.js';
import { applyRule } from './pools-helpers.js';

const PURGE = /^purge: jobs was purged before the consumer workers had acknowledged all its messages; if that was not/;
const RETENTION = /^retention: retention removed messages of jobs .*; add workers/;

/** Starts a cluster with a worker pool on a channel that retains three messages. */
function start(t: Test) {
  const stage = new ConsumerStage();
  const { sites } = stage.cluster;
  const publish = applyRule(stage, { size: 3 });
  const id = { ...stage.id, channel: 'jobs' };
  stage.pull(sites[0], {}, id);
  const [{ nodeId }] = replicasIn(stage.cluster.rosters.newestSettled(), 'jobs');
  const leader = sites.find((site) => site.nodeId === nodeId)!;
  const other = sites.find((site) => site !== leader)!;
  const logs = sites.map(({ node }) => t.capture(node.mesh.consumers.context.log, 'warn'));
  return {
    stage,
    leader,
    take: () => stage.take(other, { leaseMs: 30_000 }, id),
    publish(count: number) {
      for (let i = 0; i < count; i++) publish(other);
    },
    purge: () =>
      t.equal(
        stage.result(other, (done) => other.node.mesh.history.remove('jobs', done)),
        null,
      ),
    /** Runs the cluster, and returns the new warnings as "cause: text". */
    warningsAfter(ms: number): string[] {
      stage.run(ms);
      return logs
        .flatMap((log) => log.args())
        .flatMap(([text, fields]) => (fields?.event === 'consumer_missed' ? `${fields.cause}: ${text}` : []));
    },
  };
}

t.test('Losses: a purge is named, and does not suppress the warning about retention', async (t) => {
  const { publish, purge, warningsAfter } = start(t);
  publish(2);
  purge();
  t.match(warningsAfter(20_000), [PURGE]);
  publish(4);
  t.match(warningsAfter(20_000), [RETENTION]);
});

t.test('Losses: both causes are named if they are noticed together', async (t) => {
  const { publish, take, purge, warningsAfter } = start(t);
  publish(1);
  take();
  purge();
  publish(1);
  take();
  publish(3);
  t.match(warningsAfter(60_000), [PURGE, RETENTION]);
});

t.test('Losses: a new leader names a purge that its predecessor has made', async (t) => {
  const { stage, leader, publish, take, purge, warningsAfter } = start(t);
  publish(2);
  take();
  purge();
  t.strictSame(warningsAfter(0), [], 'the jobs are still leased');
  stage.crash(leader);
  t.match(warningsAfter(60_000), [PURGE]);
});
