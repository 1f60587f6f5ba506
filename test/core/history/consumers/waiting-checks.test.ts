/** Tests `consumers.acknowledged` with a wait, in the simulator. */
import t from 'tap';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { quietScenario } from '../../../../src/sim/durable/scenario.js';
import { ConsumerStage } from '../../../sim/stages/consumer-stage.js';

/** Returns a stage whose consumer has pulled two messages. */
function withJobs() {
  const stage = new ConsumerStage({
    tuning: { ...quietScenario().tuning, subscribeTimeoutMs: DEFAULTS.subscribeTimeoutMs },
  });
  const [leader, second] = stage.replicas;
  stage.publish(leader);
  stage.publish(leader);
  const positions = stage.take(second, { leaseMs: 600_000 }).map(({ position }) => position);
  const wait = (site, index, waitMs, isCancelled = () => false) => {
    const results = [];
    const done = (outcome) => results.push(outcome.ok ? outcome.acknowledged : outcome.reason);
    const request = { id: stage.id, position: positions[index], waitMs, isCancelled, done };
    stage.turn(site, () => site.node.mesh.consumers.acknowledged(request));
    return results;
  };
  const ack = (site, index) => {
    const { epoch, offset } = positions[index];
    return stage.request(site, { op: 'ack', id: stage.id, ranges: [[epoch, offset, offset]] }).ok;
  };
  return { stage, wait, ack };
}

t.test('An acknowledgement ends the wait for its message at once, and no other wait', async (t) => {
  const { stage, wait, ack } = withJobs();
  const [, second, third] = stage.replicas;
  const [first, other] = [wait(second, 0, 5000), wait(second, 1, 5000)];
  stage.run(2200);
  t.strictSame([first, other], [[], []]);
  t.ok(ack(third, 0));
  stage.run(30);
  t.strictSame([first, other], [[true], []]);
  stage.run(2500);
  t.strictSame(other, [], 'the time is not up yet');
  stage.run(400);
  t.strictSame([first, other], [[true], [false]]);
});

t.test('A wait continues on the new leader after a crash', async (t) => {
  const { stage, wait, ack } = withJobs();
  const [leader, second, third] = stage.replicas;
  const results = wait(second, 0, 60_000);
  stage.run(300).crash(leader).run();
  t.strictSame(results, []);
  t.ok(ack(third, 0));
  stage.run(200);
  t.strictSame(results, [true]);
});

t.test('A wait whose time ends during a failover reports what the new leader knows', async (t) => {
  const { stage, wait, ack } = withJobs();
  const [leader, second, third] = stage.replicas;
  t.ok(ack(third, 0));
  stage.crash(leader);
  const results = [wait(second, 0, 100), wait(second, 1, 100)];
  stage.run();
  t.strictSame(results, [[true], [false]]);
});

t.test('A node that pauses past the end of the wait does not report an outdated result', async (t) => {
  const { stage, wait, ack } = withJobs();
  const [, second, third] = stage.replicas;
  const results = wait(second, 0, 1500);
  stage.run(900).cluster.stall(second, 800);
  stage.run(200);
  t.ok(ack(third, 0));
  stage.run(1000);
  t.strictSame(results, [true]);
});

t.test('An outage fails the wait instead of reporting a missing acknowledgement', async (t) => {
  const { stage, wait } = withJobs();
  const [leader, second, third] = stage.replicas;
  const results = wait(second, 0, 2000);
  stage.run(300).crash(leader, third).run(30_000);
  t.strictSame(results, ['unavailable']);
});

t.test('A leaving node fails the wait, so that the caller continues on another node', async (t) => {
  const { stage, wait } = withJobs();
  const [, second] = stage.replicas;
  const results = wait(second, 0, 60_000);
  stage.run(900);
  stage.turn(second, () =>
    second.node.mesh.leave(
      () => {},
      () => {},
    ),
  );
  stage.run(3000);
  t.strictSame(results, ['unavailable']);
});

t.test('A wait ends soon after its caller has disconnected', async (t) => {
  const { stage, wait } = withJobs();
  const results = wait(stage.replicas[1], 0, 60_000, () => true);
  stage.run(1200);
  t.equal(results.length, 1);
});

t.test('A wait leaves nothing on the leader, however it ends', async (t) => {
  const { stage, wait, ack } = withJobs();
  const [leader, second] = stage.replicas;
  const served = leader.node.mesh.consumers.registration.handler();
  const log = served.channels.find(stage.id.channel);
  const { pins } = log.replica;
  const results = [wait(second, 0, 500), wait(second, 1, 500)];
  stage.run(100);
  t.equal(log.replica.pins, pins + 2);
  t.ok(ack(second, 0));
  stage.run(1000);
  t.strictSame([results, log.replica.pins], [[[true], [false]], pins]);
  t.equal(served.servedOf(log).channel.checks.checks.size, 0);
});
