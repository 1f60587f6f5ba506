/** Races between a change of the leader and frames that are delayed or lost. */
import t from 'tap';
import { presenceLogOf } from '../../../../src/core/channels/presence-log-name.js';
import { bytes, HistoryStage } from '../../../sim/stages/history-stage.js';
import { intercept } from '../../../sim/stages/intercept.js';
import { setup } from './handover-helpers.js';

const CHANNEL = 'h0';

/** Returns the site indexes of the log's replicas, leader first. */
function replicasOf(stage, name = CHANNEL) {
  const { nodes, sites } = stage.sim.cluster;
  return nodes[0].mesh.replicasOf(name).map((id) => sites.findIndex(({ nodeId }) => nodeId === id));
}

/** Starts a publish, and returns a function that waits for its result. */
function send(stage, index, text) {
  const results = [];
  const node = stage.node(index);
  const message = { channel: CHANNEL, data: bytes(text), binary: false };
  stage.sim.time.turn(node, () => node.mesh.publish(message, {}, (result) => results.push(result)));
  return () => stage.until('the publish has a result', () => results.length > 0) && results[0];
}

const logsOn = (stage, index) => stage.node(index).mesh.components.history.memory.logs;

function crashLeader(stage, name = CHANNEL) {
  const [leader, successor] = replicasOf(stage, name);
  stage.sim.cluster.crash(stage.site(leader), false);
  stage.until('the successor leads', () => logsOn(stage, successor).find(name)?.leaderState);
}

t.test('Takeover: does not route entries again that a fetched log has gained since its report', async (t) => {
  const stage = new HistoryStage().ready();
  const [leader, follower, other] = replicasOf(stage);
  const client = stage.client(follower);
  stage.join(follower, client, CHANNEL);
  // The change of the view makes the follower report its log.
  stage.publishTexts(follower, CHANNEL, 'reported').left(other);
  const routed = stage.run(100).frames('publish');
  stage.publishTexts(follower, CHANNEL, 'later');

  // The leader evicts its log, and fetches it back for the next publish.
  const fetches = stage.frames('fetchLog');
  const logs = logsOn(stage, leader);
  stage.sim.time.turn(stage.node(leader), () => logs.drop(logs.find(CHANNEL)));
  stage.publishTexts(follower, CHANNEL, 'next');
  t.equal(fetches.length, 1);
  t.strictSame(
    routed.filter(({ channel }) => channel === CHANNEL).map(({ offset }) => offset),
    [2, 3],
  );
  t.strictSame(client.got, ['reported', 'later', 'next']);
});

t.test('Takeover: does not repeat a presence hook if the longest log has an older notification offset', async (t) => {
  const log = presenceLogOf('p0');
  const stage = new HistoryStage().ready();
  const notified = [];
  for (const { mesh } of stage.sim.cluster.nodes)
    mesh.presence.onEvent({
      isActive: () => true,
      deliver(events, done) {
        notified.push(...events.map(({ user }) => user));
        done();
      },
    });
  const [, successor, follower] = replicasOf(stage, log);
  const node = stage.node(follower);
  const enter = (user) => {
    const options = { presence: { user, info: '' } };
    stage.sim.time.turn(node, () => node.mesh.subscriptions.subscribe(stage.client(follower), 'p0', () => {}, options));
    stage.run(300);
  };
  enter('ann');
  const offsets = intercept(stage, follower, 'notifyOffset');
  enter('bob');
  const entries = intercept(stage, successor, 'replicate');
  enter('cy');
  offsets.discard();
  entries.discard();
  t.strictSame(notified, ['ann', 'bob']);

  crashLeader(stage, log);
  stage.run(5000);
  t.strictSame(notified, ['ann', 'bob', 'cy']);
});

t.test("Takeover: a former leader's delayed position does not make its message count twice", async (t) => {
  const start = (replicas) => new HistoryStage({ nodes: 5, tuning: { replicas } }).ready();
  const [first, second, third, , subscriber] = replicasOf(start(5));
  const stage = start(2);
  const { cluster } = stage.sim;
  const client = stage.client(subscriber);
  stage.join(subscriber, client, CHANNEL);
  stage.publishTexts(first, CHANNEL, 'a');

  cluster.hold(stage.site(second), stage.site(subscriber), ['data']);
  crashLeader(stage);
  const resultOfDelayed = send(stage.run(20), third, 'b');
  stage.run(20);
  cluster.leave(
    stage.site(second),
    () => {},
    () => {},
  );
  stage.until('the third node leads', () => stage.node(third).mesh.history.explain(CHANNEL).leads);
  stage.publishTexts(third, CHANNEL, 'c').run(20);
  t.strictSame(client.got, ['a', 'b', 'c'], 'a backfill has overtaken the second leader');

  stage.heal();
  t.match(resultOfDelayed(), { success: 1, fail: 0 });
});

t.test(
  'Takeover: a retry gets the position of its original, which leaves the log before the leader is ready',
  async (t) => {
    const stage = new HistoryStage().ready();
    const [leader, successor, publisher] = replicasOf(stage);
    const responses = intercept(stage, publisher, 'appended');
    const resultOfRetried = send(stage, publisher, 'original');
    stage.until('the leader has responded', responses.hasFrames);
    responses.discard();
    const { position } = stage.node(leader).mesh.history.explain(CHANNEL);

    const acknowledgements = intercept(stage, successor, 'replicateAck');
    const retries = stage.frames('append');
    crashLeader(stage);
    stage.until('the publish is retried', () => retries.length > 0).run(100);
    const logs = logsOn(stage, successor);
    logs.remove(logs.find(CHANNEL), position.offset);
    acknowledgements.release();
    t.strictSame(resultOfRetried().position, position);
  },
);

t.test('Takeover: a replaced leader does not report that it leads a log that its scan has yet to reach', async (t) => {
  const { stage, channels, join } = setup(t, 300);
  const { mesh, nodeId } = stage.node(0);
  const led = channels.filter((channel) => mesh.history.explain(channel).leads);
  join();
  const moved = led.filter((channel) => mesh.replicasOf(channel)[0] !== nodeId);
  t.ok(
    moved.some((channel) => mesh.peekLog(channel).leaderState?.ready),
    'the scan is incomplete',
  );
  t.strictSame(
    led.filter((channel) => !mesh.history.explain(channel).leads),
    moved,
  );
});

t.test('Takeover: a former leader tells its successor about a presence hook that completes late', async (t) => {
  const log = presenceLogOf('p0');
  const stage = new HistoryStage().ready();
  const [leader, successor, follower] = replicasOf(stage, log);
  const pending = [];
  for (const { mesh } of stage.sim.cluster.nodes)
    mesh.presence.onEvent({ isActive: () => true, deliver: (_events, done) => pending.push(done) });
  stage.join(follower, stage.client(follower), 'p0', { presence: { user: 'ann', info: '' } });
  stage.until('the hook is called', () => pending.length > 0);
  stage.sim.time.turn(stage.node(leader), () => stage.node(leader).mesh.components.membership.turnInto('leaving'));
  stage.until('the successor leads', () => logsOn(stage, successor).find(log).leaderState);
  stage.sim.time.turn(stage.node(leader), pending.shift());
  stage.run(10_000);
  t.equal(pending.length, 0, 'the hook is not called again');
});

t.test('Takeover: the refused full sync of an empty log is repeated after the leader has packed the log', async (t) => {
  const stage = new HistoryStage({ nodes: 2 }).ready();
  const [leader, follower] = replicasOf(stage);
  const { replica } = stage.node(follower).mesh.components.history.memory;
  // The follower refuses the log, as it does while its view differs.
  const refusing = t.capture(replica, 'isLeader', () => false);
  const refusals = intercept(stage, leader, 'replicateAck');
  stage.join(leader, stage.client(leader), CHANNEL, { since: { epoch: '', offset: 0 } });
  stage.until('the follower has refused', refusals.hasFrames);
  stage.until('the log is packed', () => logsOn(stage, leader).awake().length === 0);
  refusing.restore();
  refusals.release();
  stage.run(100);
  t.equal(logsOn(stage, follower).find(CHANNEL)?.epochHistory.length, 1);
});
