/** Restores three nodes from one copy. test/slow/sim/cluster-backup.test.ts has the other cases and the controls. */
import t from 'tap';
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
