/** Compares the contents of a cluster backup with its manifest. */
import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { throwStorageError } from '../../files/errors.js';
import { namesIn, unlessMissing } from '../../files/files.js';
import { NAMES } from '../../files/layout.js';
import { checkNoLinks } from '../copy-files.js';
import type { VerificationListener } from '../progress.js';
import { type StoreSummary, type Verification, verifyStore } from '../verify.js';
import type { ClusterBackup, Manifest } from './manifest.js';

/** Returns the advice for restoring a cluster from a backup with a damaged store. */
export function lastResort({ path, manifest: { stores } }: ClusterBackup): string {
  const steps =
    stores.length === 1
      ? `run lumesh storage repair ${join(path, stores[0].folder)} TARGET --replicas-lost, restore ${stores[0].node} from TARGET, and forget the other nodes`
      : 'restore the nodes whose stores are intact, and start the others with empty directories';
  return `if there is no intact backup, ${steps} (see "The only backup is damaged" in docs/storage-recovery.md)`;
}

/** Runs all checks of a restore. `damage` is the first problem, or null. Rejects with a StorageError if it cannot read. */
export async function checkBackup(
  backup: ClusterBackup,
  onProgress?: VerificationListener,
): Promise<{ damage: string | null; stores: Verification[] }> {
  const { path, manifest } = backup;
  const fail = (error: unknown): never => throwStorageError(`cannot verify ${path}`, path, error);
  for (const { member } of manifest.nodes)
    if (member !== null) await checkNoLinks(join(path, member.folder)).catch(fail);
  let damage = await damageOfFiles(backup).catch(fail);
  const stores: Verification[] = [];
  for (const { folder } of manifest.stores) {
    const isPresent = (await namesIn(join(path, folder))).includes(NAMES.format);
    const store = isPresent ? await verifyStore(join(path, folder), onProgress) : null;
    if (store !== null) stores.push(store);
    const problem = store?.summary
      ? mismatchOf(manifest, folder, store.summary)
      : (store?.damage ?? 'it is incomplete');
    if (problem !== null) damage ??= `${folder}: ${problem}`;
  }
  return { damage, stores };
}

/** Returns the damage of the first listed file that is missing or altered, or null. */
export async function damageOfFiles({ path: directory, manifest }: ClusterBackup): Promise<string | null> {
  for (const { path, bytes, crc32: checksum } of manifest.files) {
    const found = await unlessMissing(measure(join(directory, path)));
    if (found === null) return `${path} is missing`;
    if (found.bytes !== bytes || found.checksum !== checksum) return `${path} has a bad checksum`;
  }
  return null;
}

async function measure(path: string): Promise<{ bytes: number; checksum: number }> {
  const found = { bytes: 0, checksum: 0 };
  for await (const part of createReadStream(path)) {
    found.bytes += part.length;
    found.checksum = crc32(part, found.checksum);
  }
  return found;
}

/** Returns the damage if an intact store is not the one that the manifest lists, or null. */
export function mismatchOf({ clusterId, stores }: Manifest, folder: string, found: StoreSummary): string | null {
  const listed = stores.find((store) => store.folder === folder);
  if (listed?.node === found.nodeId && listed.batch === found.batches && clusterId === found.clusterId) return null;
  return 'it is not the store that the backup wrote, because a node has used it or it is from another backup';
}
