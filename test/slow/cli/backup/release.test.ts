/** A cluster backup releases each snapshot as early as it can, because a node erases nothing while it holds one. */
import t from 'tap';
import { backUpCluster } from '../../../../src/cli/storage/cluster-backup.js';
import { NodeSnapshot } from '../../../../src/cli/storage/remote-snapshot.js';
import { LocalSnapshots } from '../../../../src/node/admin/local-snapshots.js';
import { SnapshotSession } from '../../../../src/storage/maintenance/snapshot-session.js';
import { Nodes } from '../../../node/last-backup/nodes.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

const quiet = () => undefined;

t.test('Cluster backup: releases the finished nodes during a download, and the last one after a failure', async (t) => {
  const nodes = await Nodes.start(t, 'a', 'b', 'c');
  const { calls: releases } = t.capture(LocalSnapshots.prototype, 'release', LocalSnapshots.prototype.release);
  // Only the node whose database is copied has files to read.
  t.capture(SnapshotSession.prototype, 'read', async (_path, _offset, buffer) => {
    await until(() => releases.length >= 2, 'the other two snapshots are released');
    return buffer.subarray(0, 0);
  });
  await t.rejects(backUpCluster({ api: nodes.apiOf('a') }, temporaryDirectory(t), quiet, quiet), /has 0 bytes instead/);
  t.equal(releases.length, 3);
});

t.test('Cluster backup: stops its requests to the other nodes once one node has failed', async (t) => {
  const nodes = await Nodes.start(t, 'a', 'b', 'c');
  const { take } = NodeSnapshot.prototype;
  t.capture(NodeSnapshot.prototype, 'take', async function (this: NodeSnapshot) {
    if (this.node === 'b') throw new Error('b has failed');
    const isRefused = () =>
      take.call(this).then(
        () => false,
        () => true,
      );
    await until(isRefused, 'the command sends no further request');
    return take.call(this);
  });
  await t.rejects(backUpCluster({ api: nodes.apiOf('a') }, temporaryDirectory(t), quiet, quiet), /b has failed/);
});
