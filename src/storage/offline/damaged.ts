/** Moves a damaged store into a subdirectory, where the operator can inspect it. The data directory may be a mount point. */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Log } from '../../core/ports.js';
import {
  createDirectory,
  namesIn,
  removeTree,
  renameSynced,
  timestampName,
  unlessMissing,
  writeSynced,
} from '../files/files.js';
import { currentDatabase, NAMES } from '../files/layout.js';

/** The number of damaged stores to keep. They are the oldest, which is the most likely to be complete, and the newest. */
const MAX_DAMAGED_STORES = 4;

/**
 * Moves the database away and leaves the marker behind. If this is interrupted, or the creation of the new store is,
 * the next start therefore finds damage again.
 */
export async function moveDamagedStore(directory: string, reason: string, log: Log): Promise<void> {
  const parent = join(directory, NAMES.damaged);
  await createDirectory(parent);
  const database = await currentDatabase(directory);
  const movedTo = database === null ? null : await move(directory, database, reason);
  const advice = 'if no other node has replicas, stop it and run lumesh storage repair';
  log.error(
    `the store is damaged; this node continues with an empty one and needs other nodes to restore its data; ${advice}`,
    {
      event: 'storage_damaged',
      directory,
      reason,
      ...(movedTo === null ? {} : { movedTo }),
    },
  );
  const stores = await damagedStoresIn(directory);
  // The store that was just moved is not the last by name if the clock was set back.
  for (const path of stores.filter((one) => one !== movedTo).slice(1, 2 - MAX_DAMAGED_STORES)) {
    log.error(`deleting an earlier damaged store, because only ${MAX_DAMAGED_STORES} are kept; replace this disk`, {
      event: 'storage_damaged',
      deleted: path,
    });
    await removeTree(path);
  }
}

/** Returns the paths of the stores that were moved aside in a data directory, oldest first. */
export async function damagedStoresIn(directory: string): Promise<string[]> {
  const parent = join(directory, NAMES.damaged);
  const stores: string[] = [];
  for (const name of (await namesIn(parent)).filter((one) => /^\d{8}T[\d.]+Z$/.test(one)))
    if ((await namesIn(join(parent, name))).includes(NAMES.database)) stores.push(join(parent, name));
  return stores;
}

async function move(directory: string, database: string, reason: string): Promise<string> {
  const target = join(directory, NAMES.damaged, timestampName());
  await createDirectory(target);
  await writeSynced(join(target, 'reason.txt'), `${reason}\n`);
  for (const name of [NAMES.format, NAMES.marker])
    await unlessMissing(copyFile(join(directory, name), join(target, name)));
  // If the format file is damaged, a conversion may have left two databases.
  const converted = join(directory, NAMES.format2Database);
  if (converted !== database) await unlessMissing(renameSynced(converted, join(target, NAMES.format2Database)));
  await renameSynced(database, join(target, NAMES.database));
  return target;
}
