/** Copies a snapshot of a store in this process, as a cluster backup does through the API. */
import type { SnapshotSession } from '../../src/storage/maintenance/snapshot-session.js';
import { completeStore, download } from '../../src/storage/offline/cluster-backup/download.js';

/** Takes the snapshot unless it has been taken, writes it to `folder`, and closes the session. */
export async function copySnapshot(session: SnapshotSession, folder: string): Promise<void> {
  try {
    const contents = await session.take();
    const read = (path: string, offset: number) => session.read(path, offset, Buffer.allocUnsafe(300_000));
    await download({ ...contents, read }, folder);
    await completeStore(contents, folder);
  } finally {
    await session.close();
  }
}
