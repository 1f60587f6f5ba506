/** Restores of cluster backups. Each condition of the command has a control that shows what is lost without it. */
import t from 'tap';
import { isAway, storingMembers } from '../../../src/core/history/durable/model/roster.js';
import { statusOf } from '../../../src/sim/durable/durable-cluster.js';
import { override } from '../../../src/sim/world/override.js';
import { BackupStage } from '../../sim/stages/backup-stage.js';

const LOSS = /^(committed messages survive|only forget resets a channel|retained positions are recoverable):/;

t.test('Cluster backup: the oracle detects a wrong response to a position on either side of the backup', async (t) => {
  for (const [recovered, expected] of [
    [true, /^lost positions are refused:/],
    [false, /^retained positions are recoverable:/],
  ] as const) {
    const stage = new BackupStage();
    const [site] = stage.replicas;
    stage.publishAndSave(site);
    stage.backUp(site);
    stage.publishAndSave(site);
    override(stage.cluster, 'onStart', (onStart) => (node) => {
      onStart(node);
      override(node.mesh.subscriptions, 'subscribe', (subscribe) => (subscriber, channel, done, options) => {
        const respond = (outcome) => done({ ...outcome, history: { ...outcome.history, recovered } });
        subscribe(subscriber, channel, respond, options);
      });
    });
    t.match(stage.restore().end(), [expected]);
  }
});

t.test('Cluster backup: a message that no disk had synced reaches all nodes from one snapshot', async (t) => {
  const stage = new BackupStage();
  const [leader] = stage.replicas;
  stage.publish(leader);
  stage.run(100);
  for (const { disk } of stage.replicas) disk.stall(60_000);
  const publication = stage.send(leader);
  stage.run(10).copyOnly(leader);
  override(leader.disk, 'snapshot', (snapshot) => () => snapshot(true));
  t.equal(stage.backUp(leader), true);
  t.equal(stage.isAcknowledged(publication), false);
  stage.crash(...stage.replicas);
  for (const { disk } of stage.replicas) disk.resume();
  t.strictSame(stage.restore().read(leader), [0, 1]);
  t.strictSame(stage.end(), []);
});

t.test('Cluster backup: a node that was absent or away starts empty and receives its replicas', async (t) => {
  for (const [nodes, stores, hasAway] of [
    [3, 'one store', false],
    [5, 'several stores', true],
  ] as const) {
    const stage = new BackupStage({ nodes, restartGraceMs: 600_000 });
    const [absent, site] = stage.replicas;
    stage.publishAndSave(site);
    stage.crash(absent).settle().publishAndSave(site);
    t.equal(stage.cluster.rosters.newestSettled()!.members.some(isAway), hasAway);
    t.equal(stage.backUp(site), true);
    t.equal(stage.count(`cluster backups of ${stores}`), 1);
    stage.boot(absent).settle().publishAndSave(site);
    stage.backups.restore(() => {});
    t.equal(absent.disk.nodeRecord, null);
    t.strictSame(stage.run(500).settle().stored(absent), [0, 1]);
    t.strictSame(stage.end(), []);
  }
});

t.test('Cluster backup: the restored nodes store replicas although the copied disk was too full', async (t) => {
  const stage = new BackupStage({ spare: 1 });
  const [full, other, absent] = stage.replicas;
  stage.publish(other);
  stage.crash(absent).settle();
  full.disk.isNearlyFull = true;
  stage.run(2000).sim.time.skip(600_000);
  stage.run().copyOnly(full);
  t.equal(full.disk.nodeRecord!.isRetired, true);
  t.equal(stage.backUp(other), true);
  full.disk.isNearlyFull = false;
  stage.backups.restore(() => {});
  stage.boot(stage.cluster.sites[3]).run();
  t.equal(statusOf(other.node!).members.length, 4);
  t.strictSame(stage.end(), []);
});

t.test('Cluster backup: five nodes need all stores, because one lacks some channels', async (t) => {
  for (const isControl of [false, true]) {
    const stage = new BackupStage({ nodes: 5 });
    const [site] = stage.replicas;
    stage.publishAndSave(site);
    if (isControl) stage.copyOnly(stage.cluster.sites.find((one) => !stage.replicas.includes(one))!);
    t.equal(stage.backUp(site), true);
    t.match(stage.restore().end().slice(0, 1), isControl ? [LOSS] : []);
  }
});

t.test('Cluster backup: it is refused if the others have continued without the copied node', async (t) => {
  for (const isControl of [false, true]) {
    const stage = new BackupStage();
    const [site, , outdated] = stage.replicas;
    stage.publishAndSave(site);
    stage.cluster.split([outdated]);
    t.equal(stage.run().publishAndSave(site), 1);
    stage.copyOnly(outdated);
    if (isControl) stage.backups.command.membersToAsk = () => [];
    t.equal(stage.backUp(outdated), isControl);
    stage.cluster.heal();
    t.match(stage.restore().end().slice(0, 1), isControl ? [LOSS] : []);
  }
});

t.test('Cluster backup: it is refused if a channel has moved to new nodes between the snapshots', async (t) => {
  for (const isControl of [false, true]) {
    const stage = new BackupStage({ nodes: 4, spare: 3 });
    const { backups, cluster, replicas } = stage;
    stage.publishAndSave(replicas[0]);
    const snapshots: (() => void)[] = [];
    const results: boolean[] = [];
    // The only member without the channel is copied first.
    const rank = ({ nodeId }): number => replicas.findIndex((site) => site.nodeId === nodeId);
    backups.command.membersToCopy = (roster) => storingMembers(roster).sort((a, b) => rank(a) - rank(b));
    backups.command.timers = { later: (_ms, act) => snapshots.push(act) };
    if (isControl) backups.command.isSameTerm = () => true;
    backups.takeClusterBackup(replicas[0], (isTaken) => results.push(isTaken));
    snapshots.shift()!();
    stage.boot(...cluster.sites).settle();
    while (snapshots.length > 0) snapshots.shift()!();
    t.strictSame(results, [isControl]);
    t.match(stage.restore().end().slice(0, 1), isControl ? [/^convergence: .* is degraded/] : []);
  }
});
