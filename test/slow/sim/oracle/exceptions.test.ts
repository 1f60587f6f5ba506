/** Continues test/sim/oracle/exceptions.test.ts with the tests that take too long for `npm test`. */
import t from 'tap';
import { presenceLogOf } from '../../../../src/core/channels/presence-log-name.js';
import { hostOf } from '../../../../src/sim/memory-maps.js';
import { haveSynced } from '../../../../src/sim/oracle/splits.js';
import { at, RECOVERABLE, rejectedPosition, Scene } from '../../../sim/oracle/exceptions-helpers.js';
import { bytes, HISTORY, HistoryStage, PRESENCE } from '../../../sim/stages/history-stage.js';

t.test('Simulator: a separate cluster may lose a channel only if its last copy exits before the merge', async (t) => {
  for (const third of ['absent', 'merges the clusters', 'has a copy']) {
    const history = { ...HISTORY, channels: 2 };
    const stage = new HistoryStage({ nodes: 1, history, tuning: { profile: 'local' } }).ready();
    const { cluster, oracle, views } = stage.sim;
    const second = cluster.addSite();
    cluster.start(second, []);
    const moment = stage.run(1000).publishTexts(1, 'h0', 'one').sim.oracle.moment();
    if (third !== 'absent')
      cluster.start(cluster.addSite(), third === 'has a copy' ? [second] : [stage.site(0), second]);
    stage.run(5000).sim.cluster.crash(second, false);
    t.equal(views.neverHealed('h0', moment, moment), third === 'absent', `third node: ${third}`);
    t.notOk(views.neverHealed('h1', moment, moment), 'other channels have no exception');
    t.notOk(views.neverHealed('h0', oracle.moment(), oracle.moment()), 'later messages have no exception');
  }
});

t.test('Simulator: a leader may lack its log only if it has handed the log to a later leader', async (t) => {
  const scene = new Scene({ replicas: 2 });
  scene.sim.time.turn(scene.node(0), () => scene.sim.history!.publish(scene.node(0), 'h0'));
  const leader = scene.run(500).sim.cluster.nodes.find(({ mesh }) => mesh.history.explain('h0')?.leads)!;
  const { logs } = leader.mesh.components.history!.memory;
  logs.drop(logs.find('h0')!);
  scene.sim.historyChecker!.check();
  t.strictSame(scene.failures(), ['history is retained'], 'the copy of a follower is no exception');
});

t.test('Simulator: a leader that has handed over its log may wait for it only while a copy remains', async (t) => {
  for (const hasCopy of [true, false]) {
    const scene = new Scene({ replicas: 2 });
    const { cluster, history, historyChecker, losses, time } = scene.sim;
    time.turn(scene.node(0), () => history.publish(scene.node(0), 'h0'));
    scene.run(500);
    const leader = cluster.nodes.find(({ mesh }) => mesh.history.explain('h0')?.leads);
    for (const { mesh } of hasCopy ? [leader] : cluster.nodes) {
      const { logs } = mesh.components.history.memory;
      if (logs.find('h0')) logs.drop(logs.find('h0'));
    }
    losses.recordHandover(leader, 'h0');
    historyChecker.check();
    t.strictSame(scene.failures(), hasCopy ? [] : ['history is retained']);
  }
});

t.test('Simulator: the loss of all replicas excuses an empty log only if it follows the last check', async (t) => {
  for (const isRecent of [true, false]) {
    const scene = new Scene({ replicas: 2 });
    const { losses, historyChecker, cluster, history, time } = scene.sim;
    losses.record('lost', 'h0');
    time.turn(scene.node(0), () => history.publish(scene.node(0), 'h0'));
    scene.run(500);
    const { logs } = cluster.nodes.find(({ mesh }) => mesh.history.explain('h0')?.leads).mesh.components.history.memory;
    if (isRecent) losses.record('lost', 'h0');
    logs.drop(logs.find('h0'));
    historyChecker.check();
    t.strictSame(scene.failures(), isRecent ? [] : ['history is retained']);
  }
});

t.test('Simulator: a discarded copy is a loss only if all of the new replicas have exited', async (t) => {
  for (const hasFollower of [true, false]) {
    const scene = new Scene({ replicas: 2 });
    const { cluster, losses, oracle } = scene.publishTexts(0, 'h0', 'one').sim;
    const replicas = scene.node(0).mesh.replicasOf('h0');
    const [leader, follower] = replicas.map((id) => cluster.nodes.find(({ nodeId }) => nodeId === id)!);
    const { logs } = follower.mesh.components.history!.memory;
    logs.drop(logs.find('h0')!);
    for (const { site } of hasFollower ? [leader] : [leader, follower]) cluster.crash(site, false);
    const crashedAt = oracle.moment();
    losses.discarded(leader, 'h0');
    t.equal(losses.was('lost', 'h0', crashedAt), !hasFollower);
  }
});

t.test('Simulator: a position from after a partition is rejected only if the logs are merged later', async (t) => {
  const failures = (isSplit, isMerged) => {
    const scene = new Scene();
    const channel = scene.channel('history', true);
    scene.subscriber(channel).subscription = null;
    if (isSplit) scene.split();
    rejectedPosition(scene, channel, () => isMerged && scene.sim.losses.record('merged', channel));
    return scene.failures();
  };
  t.strictSame(
    [failures(true, true), failures(true, false), failures(false, true)],
    [[], [RECOVERABLE], [RECOVERABLE]],
  );
});

t.test('Simulator: a merge ends an unseen epoch only if it began before the partition healed', async (t) => {
  const failures = (beginsEarlier) => {
    const scene = new Scene();
    const { losses } = scene.sim;
    const channel = scene.channel('history', true);
    if (beginsEarlier) losses.recordEpoch(at(1).epoch);
    scene.split();
    if (!beginsEarlier) losses.recordEpoch(at(1).epoch);
    rejectedPosition(scene, channel, () => losses.record('merged', channel));
    return scene.failures();
  };
  t.strictSame([failures(true), failures(false)], [[], [RECOVERABLE]]);
});

t.test('Simulator: a late retry may duplicate a message only if more than `size` messages follow it', async (t) => {
  for (const [distance, ms, expected] of [
    [11, 4200, []],
    [9, 4200, ['deduplication']],
    [11, 1000, ['deduplication']],
  ]) {
    const scene = new Scene({ historyRecent: 100, publishTimeoutMs: 2000 });
    scene.model.duplicates.push({ text: '', channel: scene.channel('history'), distance, once: true, ms });
    t.strictSame(scene.failures(), expected);
  }
});

t.test('Simulator: a message may be lost silently only if its last copy exits before a merge', async (t) => {
  for (const partition of ['remains', 'heals', 'is absent']) {
    const history = { ...HISTORY, channels: 30 };
    const stage = new HistoryStage({ nodes: 2, history, tuning: { profile: 'local', replicas: 1 } }).ready();
    const { cluster, oracle, views } = stage.sim;
    const third = cluster.addSite();
    const replicaOf = (channel) => stage.node(0).mesh.replicasOf(channel)[0];
    const split = stage.sim.history.channels.filter((channel) => replicaOf(channel) === stage.site(1).nodeId);
    const publishAll = () =>
      split.map((channel) => {
        const publish = (mesh, done) => mesh.publish({ channel, data: bytes('one'), binary: false }, {}, done);
        return { channel, position: stage.call(0, publish).position };
      });
    const earlier = publishAll();
    const before = oracle.moment();
    if (partition !== 'is absent') stage.partition([0, 2], [1]).run(20_000);
    const moment = oracle.moment();
    const messages = publishAll();
    // The third node takes over some channels, and has never removed the other side from its view.
    cluster.start(third, [stage.site(0)]);
    stage.run(5000);
    const movedToThird = messages.filter(({ channel }) => replicaOf(channel) === third.nodeId);
    if (partition === 'heals') stage.heal().run(20_000);
    cluster.crash(third, false);
    const excused = messages.filter((message) => views.wasLostWithSide(message, moment, moment));
    t.ok(movedToThird.length > 0 && movedToThird.length < messages.length);
    t.strictSame(excused, partition === 'remains' ? movedToThird : [], `the partition ${partition}`);
    t.notOk(views.wasLostWithSide(movedToThird[0], before, before), 'earlier messages have no exception');
    if (partition !== 'remains') continue;
    const retried = earlier.filter((message) => views.wasLostWithSide(message, before, moment));
    t.strictSame(retried, [], 'a retry during the partition does not excuse a message that the other side has');
  }
});

t.test('Simulator: a merge of two sides excuses a silent loss only if a third side outlives its result', async (t) => {
  const history = { ...HISTORY, channels: 1 };
  const stage = new HistoryStage({ nodes: 3, history, tuning: { profile: 'local' } }).ready();
  const { cluster, oracle, losses } = stage.publishTexts(0, 'h0', 'on all sides').sim;
  stage.partition([0], [1, 2]).partition([1], [2]).run(20_000);
  const from = oracle.moment();
  const publish = (mesh, done) => mesh.publish({ channel: 'h0', data: bytes('one'), binary: false }, {}, done);
  const positions = [0, 1].map((index) => stage.call(index, publish).position);
  stage.release(0, 1).release(1, 0).run(20_000);
  const lost = [0, 1].map((index) => {
    cluster.crash(stage.site(index), false);
    return positions.map((position) => losses.lostLastCopy('h0', position, from));
  });
  t.strictSame(lost.flat(), [false, false, true, true]);
  t.notOk(losses.lostLastCopy('h0', positions[0], oracle.moment()), 'an earlier merge is no exception');
});

t.test('Simulator: a node that joined during a partition is cut off only until it has synced', async (t) => {
  for (const hasSynced of [false, true]) {
    const history = { ...HISTORY, channels: 1 };
    const stage = new HistoryStage({ nodes: 2, history, tuning: { profile: 'local' } }).ready();
    const { cluster, oracle, views } = stage.publishTexts(0, 'h0', 'on both sides').sim;
    const third = cluster.addSite();
    stage.partition([0, 2], [1]).run(20_000);
    cluster.start(third, [stage.site(0), stage.site(1)]);
    stage.run(10_000).release(2, 1).release(1, 2);
    const peer = () => third.node.mesh.cluster.members().find(({ nodeId }) => nodeId === stage.site(1).nodeId);
    stage.until('the sides have met', () => peer() !== undefined);
    if (hasSynced) stage.until('the sides have synced', () => haveSynced(third.node, stage.node(1)));
    cluster.crash(stage.site(0), false);
    const moment = oracle.moment();
    t.equal(views.wasPartitioned('h0', moment, moment), !hasSynced);
  }
});

t.test(
  'Simulator: an eviction excuses a silent loss only during a partition, and only for the last copy',
  async (t) => {
    for (const isPartitioned of [true, false]) {
      const history = { ...HISTORY, channels: 1 };
      const stage = new HistoryStage({ nodes: 3, history, tuning: { profile: 'local' } }).ready();
      const { oracle, views } = stage.publishTexts(0, 'h0', 'on both sides').sim;
      if (isPartitioned) stage.partition([0, 1], [2]).run(20_000);
      const moment = oracle.moment();
      const publish = (mesh, done) => mesh.publish({ channel: 'h0', data: bytes('one'), binary: false }, {}, done);
      const message = { channel: 'h0', position: stage.call(0, publish).position };
      const excused = [0, 1].map((index) => {
        const { history, tuning } = stage.node(index).mesh.components;
        tuning.historyBytes = 0;
        history.memory.logs.evict();
        return views.wasLostWithSide(message, moment, moment);
      });
      t.strictSame(excused, [false, isPartitioned]);
    }
  },
);

/** Starts two nodes with one member on `p0`. `index` is the node that leads its presence log. */
function withPresenceLeader() {
  const stage = new HistoryStage({ nodes: 2, presence: { ...PRESENCE, channels: 1, hooks: true } }).ready();
  const { model } = stage.sim.presence;
  stage.join(0, stage.client(0), 'p0', { presence: { user: 'ann', info: '' } });
  const index = [0, 1].find((i) => stage.node(i).mesh.history.explain(presenceLogOf('p0'))?.leads);
  const events = [{ channel: 'p0', id: 'made-up:2', event: 'join', client: 'c', user: '', info: '' }];
  return { stage, model, index, events };
}

t.test('Simulator: a presence event may be repeated late only if its leader had no successor', async (t) => {
  for (const isLast of [true, false]) {
    const { stage, model, index, events } = withPresenceLeader();
    model.recordNotification(stage.node(index), events)();
    stage.run(3000);
    const ignore = () => {};
    if (isLast) stage.sim.cluster.leave(stage.site(1 - index), ignore, ignore);
    stage.left(index);
    model.recordNotification(stage.node(1 - index), events);
    t.equal(model.anomalies.length, isLast ? 0 : 1);
  }
});

t.test('Simulator: an outage excuses a repeated presence event only until the nodes can reconnect', async (t) => {
  for (const openMs of [20, 5000]) {
    const { stage, model, index, events } = withPresenceLeader();
    stage.hold(index, 1 - index);
    model.recordNotification(stage.node(index), events)();
    stage.run(2100).release(index, 1 - index);
    stage.run(openMs).sim.cluster.crash(stage.site(index), false);
    model.recordNotification(stage.node(1 - index), events);
    t.equal(model.anomalies.length, openMs === 20 ? 0 : 1);
  }
});

t.test('Simulator: a node must not repeat a presence event while it remains the leader', async (t) => {
  const stage = new HistoryStage({ nodes: 1, presence: { ...PRESENCE, channels: 1, hooks: true } }).ready();
  stage.join(0, stage.client(0), 'p0', { presence: { user: 'ann', info: '' } });
  const events = [{ channel: 'p0', id: 'made-up:2', event: 'join', client: 'c', user: '', info: '' }];
  for (let i = 0; i < 2; i++) stage.sim.presence.model.recordNotification(stage.node(0), events);
  t.strictSame(stage.violations, ["presence hooks are notified once: n1'0 delivered event made-up:2 twice"]);
});

t.test('Simulator: an empty log prevents the loss of a history only if it belongs to that history', async (t) => {
  for (const isRelated of [true, false]) {
    const scene = new Scene({ replicas: 2 });
    const { cluster, losses } = scene.publishTexts(0, 'h0', 'one').sim;
    const replicas = scene.node(0).mesh.replicasOf('h0');
    const [leader, follower] = replicas.map((id) => cluster.nodes.find(({ nodeId }) => nodeId === id));
    const { logs } = follower.mesh.components.history.memory;
    const log = logs.find('h0');
    logs.resetLog(log, isRelated ? log.epochHistory : [{ epoch: 'other-1', from: 1, unverified: false }], 0, 1);
    cluster.crash(leader.site, false);
    t.equal(losses.was('lost', 'h0'), !isRelated);
  }
});

t.test('Simulator: a crash ends a branch only if no other node has its last message', async (t) => {
  for (const isPartitioned of [true, false]) {
    const history = { ...HISTORY, channels: 1 };
    const stage = new HistoryStage({ nodes: 3, history, tuning: { profile: 'local' } }).ready();
    const { cluster, losses } = stage.publishTexts(0, 'h0', 'on both sides').sim;
    if (isPartitioned) stage.partition([0, 1], [2]).run(20_000);
    stage.publishTexts(0, 'h0', 'one');
    const hasEnded = [0, 1].map((index) => {
      cluster.crash(stage.site(index), false);
      return losses.was('merged', 'h0');
    });
    t.strictSame(hasEnded, [false, isPartitioned]);
  }
});

t.test('Simulator: a map may still have two branches after a partition only until they are merged', async (t) => {
  const history = { ...HISTORY, channels: 1 };
  const stage = new HistoryStage({ nodes: 2, history, tuning: { profile: 'local', replicas: 1 } }).ready();
  const { sim } = stage.partition([0], [1]).run(20_000).publishTexts(0, 'h0', 'one').publishTexts(1, 'h0', 'two');
  const mayHaveForked = () => hostOf(sim).mayHaveForked('h0', sim.oracle.moment());
  // The nodes sync, but the leader does not receive the other side's log.
  const groups = sim.cluster.nodes.map(({ mesh }) => mesh.components.history.memory);
  for (const { leadership } of groups) leadership.onReplicaState = () => {};
  stage.heal().run(20_000);
  const now = sim.oracle.moment();
  t.notOk(sim.views.wasPartitioned('h0', now, now), 'the partition has healed');
  t.ok(mayHaveForked());
  for (const { leadership } of groups) delete leadership.onReplicaState;
  sim.cluster.reset(stage.site(0), stage.site(1));
  stage.run(5000);
  t.notOk(mayHaveForked());
});

t.test('Simulator: a lost session excuses a repeated presence event only until the replica is synced', async (t) => {
  for (const waitMs of [0, 3000]) {
    const { stage, model, index, events } = withPresenceLeader();
    model.recordNotification(stage.node(index), events)();
    stage.run(3000).sim.cluster.reset(stage.site(0), stage.site(1));
    stage.until('the session is lost', () => stage.node(index).mesh.components.peers.inView[0].session === null);
    stage.run(waitMs).sim.cluster.crash(stage.site(index), false);
    model.recordNotification(stage.node(1 - index), events);
    t.equal(model.anomalies.length, waitMs === 0 ? 0 : 1);
  }
});

t.test('Simulator: a leader may skip the log of a member that seems to be joining only in a partition', async (t) => {
  for (const partition of ['none', 'healed', 'unhealed']) {
    const history = { ...HISTORY, channels: 1 };
    const stage = new HistoryStage({ nodes: 3, history, checksRules: true, tuning: { profile: 'local' } }).ready();
    if (partition !== 'none') stage.partition([0, 1], [2]).run(10_000);
    if (partition === 'healed') stage.heal().run(10_000);
    const leader = stage
      .publishTexts(0, 'h0', 'one')
      .sim.cluster.nodes.find(({ mesh }) => mesh.history.explain('h0').leads);
    const {
      peers,
      history: { memory },
    } = leader.mesh.components;
    Object.assign(peers.inView[0], { wasSeenReady: false, synced: '' });
    memory.leadership.branches.choose(memory.logs.find('h0'), [], 0);
    const invariants = stage.sim.oracle.violations.map(({ invariant }) => invariant);
    t.strictSame(invariants, partition === 'unhealed' ? [] : ['rule H1'], partition);
  }
});
