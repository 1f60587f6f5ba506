/** The lifetime of the snapshot that a node keeps for a cluster backup. */
import t, { type Test } from 'tap';
import { LocalSnapshots } from '../../../src/node/admin/local-snapshots.js';
import { SNAPSHOT_IDLE_SECONDS } from '../../../src/storage/maintenance/snapshot-transfer.js';
import { testClock } from '../../core/test-clock.js';
import { open } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

const IDLE_MS = SNAPSHOT_IDLE_SECONDS * 1000;

async function start(t: Test) {
  const store = await open(temporaryDirectory(t));
  t.teardown(() => store.close());
  const { clock, pass } = testClock();
  const snapshots = new LocalSnapshots({ store, clock, clusterName: 'shop', workers: [], partBytes: 100 });
  /** Takes a snapshot, and returns the parameters of a read from it. */
  const take = async () => {
    const { id } = await snapshots.prepare({ database: true });
    const { files } = await snapshots.take({ id });
    return { id, path: files[0].path, offset: 0 };
  };
  return { maintenance: store.maintenance, snapshots, pass, take };
}

t.test('LocalSnapshots: each use extends the life of a snapshot', async (t) => {
  const { snapshots, pass, take } = await start(t);
  const part = await take();
  for (let i = 0; i < 6; i++) {
    pass(IDLE_MS - 1000);
    t.type(await snapshots.read(part), Buffer);
  }
});

t.test('LocalSnapshots: a release, a timeout, another backup and a full disk each end a snapshot', async (t) => {
  const { maintenance, snapshots, pass, take } = await start(t);
  for (const end of [
    ({ id }) => snapshots.release({ id }),
    () => pass(IDLE_MS + 1000),
    () => snapshots.prepare({}),
    (part) => {
      t.intercept(maintenance.space, 'isLow', { value: true });
      return t.rejects(snapshots.read(part), /its disk is running out of space/);
    },
  ]) {
    const part = await take();
    t.equal(maintenance.snapshots.size, 1);
    await end(part);
    await t.rejects(snapshots.read(part), /its snapshot has ended/);
    await until(() => maintenance.snapshots.size === 0, 'the store can erase messages again');
  }
});
