/** Restores three nodes from one copy. test/slow/sim/cluster-backup.test.ts has the other cases and the controls. */
import t from 'tap';
import { Device } from '../../src/sim/durable/workloads/devices.js';
import { BackupStage } from './stages/backup-stage.js';

t.test('Cluster backup: any one store restores three nodes twice, and only its positions stay valid', async (t) => {
  for (const rank of [0, 1, 2]) {
    const stage = new BackupStage();
    const { replicas } = stage;
    const [site] = replicas;
    stage.publishAndSave(site);
    stage.publishAndSave(site);
    stage.copyOnly(replicas[rank]);
    t.equal(stage.backUp(site), true);
    stage.publishAndSave(site);
    t.strictSame(stage.restore().read(site), [0, 1]);
    // This message has the offset of the lost one.
    stage.publishAndSave(site);
    t.strictSame(stage.restore().read(site), [0, 1]);
    t.strictSame(
      ['restored positions recovered', 'restored positions refused', 'lost positions refused'].map((name) =>
        stage.count(name),
      ),
      [2 + 2, 0, 1 + 2],
    );
    t.strictSame(stage.end(), []);
  }
});

t.test('Cluster backup: a new job can start after the previous one has finished', async (t) => {
  const stage = new BackupStage({ nodes: 1 });
  for (const round of [1, 2]) {
    stage.backups.startJob();
    t.equal(stage.run(2500).count('cluster backups of one store'), round);
  }
});

t.test('Cluster backup: a node stays stopped after the absence fault', async (t) => {
  const { sim, cluster } = new BackupStage();
  // Crashed nodes restart only in scenarios with faults.
  Object.assign(sim.scenario, { faults: [{ kind: 'absence' }] });
  for (const site of cluster.sites) sim.nemesis.actions.absence(site);
  sim.runFor(5000);
  t.equal(cluster.nodes.length, 0);
});

t.test('Cluster backup: a restore ends disk faults and starts a node that was retired after the backup', async (t) => {
  const stage = new BackupStage();
  const [site, stalled, retired] = stage.replicas;
  stage.backUp(site);
  stalled.disk.stall(600_000);
  stage.crash(retired).cluster.loseDisk(retired, 'retire');
  stage.sim.nemesis.procedures.restore(() => {});
  t.equal(stage.run().cluster.nodes.length, 3);
  t.strictSame(stage.settle().end(), []);
});

t.test('Cluster backup: a device with a saved position unsubscribes after its recovery', async (t) => {
  const stage = new BackupStage({ nodes: 1 });
  const [site] = stage.replicas;
  stage.publishAndSave(site);
  stage.backUp(site);
  stage.restore();
  t.equal(stage.count('restored positions recovered'), 1);
  t.equal(site.node!.mesh.subscriptions.subscribersOf(stage.model.channel.name), 0);
});

t.test('Cluster backup: a consumer uses its position from before a restore until one subscribe succeeds', async (t) => {
  const stage = new BackupStage({ nodes: 1 });
  const [site] = stage.replicas;
  const { consumers } = stage.sim;
  const device = new Device(consumers.clients, consumers.addModel('phone', stage.model), false);
  const subscribe = (): number => {
    stage.turn(site, () => device.subscribe(site.node!));
    return stage.run(300).count('consumers recovered after a restore');
  };
  subscribe();
  stage.publish(site);
  stage.run(300);
  device.restored();
  t.strictSame([subscribe(), subscribe()], [1, 1]);
});
