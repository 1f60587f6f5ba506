/** Reads the store with which a node continued after it had moved a damaged one aside. */
import type { NodeRecord } from '../../../core/history/durable/model/store.js';
import type { Database } from '../../files/database.js';
import { StorageError, StoreDamage } from '../../files/errors.js';
import { removeTree } from '../../files/files.js';
import { currentDatabase } from '../../files/layout.js';
import { linkIntoScratch } from '../../files/links.js';
import { checkBatches } from '../../records/checks.js';
import { Chunk } from '../../records/chunk.js';
import { decodeHead } from '../../records/head-record.js';
import { channelOf, chunksFrom, rangeOf } from '../../records/keys.js';
import { readNode } from '../../records/node-record.js';
import { type RecordCheck, recover } from '../recovery.js';
import { type Catalog, recordsIn } from './catalog.js';
import type { SavedMessages } from './saved-messages.js';

/** Resolves with null if the store is damaged. */
async function unlessDamaged<T>(directory: string, workingCopy: string, read: RecordCheck<T>): Promise<T | null> {
  try {
    return await recover(directory, { workingCopy, link: linkIntoScratch }, read);
  } catch (error) {
    if (error instanceof StoreDamage) return null;
    throw error;
  } finally {
    await removeTree(workingCopy);
  }
}

/** Returns true if the store in a data directory is intact and has no channels, or has not been created yet. */
export async function isEmptyStore(directory: string, workingCopy: string): Promise<boolean> {
  if ((await currentDatabase(directory)) === null) return true;
  const totals = await unlessDamaged(directory, workingCopy, async (database, marker, format) =>
    format === 1 ? null : checkBatches(database, marker),
  );
  return totals?.channels === 0;
}

/**
 * Saves the messages of the store in a data directory, and notes their channels in the catalog. Their offsets overlap those
 * of the damaged store, so one history cannot hold both. Resolves with a sentence for the report, if there is one.
 */
export async function saveSuccessor(
  directory: string,
  workingCopy: string,
  { node, catalog }: { readonly node: NodeRecord | null; readonly catalog: Catalog },
  saved: SavedMessages,
): Promise<string[]> {
  const count = await unlessDamaged(directory, workingCopy, async (database) => {
    const rosters = readNode(database)?.rosters;
    if (rosters && rosters.clusterId === node?.rosters?.clusterId)
      throw new StorageError(
        `${directory} has received its data again, from other nodes or from a backup, so it needs no repair; to read the damaged store anyway, copy it to another place and repair the copy`,
      );
    await saveChannels(database, catalog, saved);
    return saved.count;
  });
  await catalog.flush();
  if (count === null)
    return [`The newer store in ${directory} is damaged too, so its messages may be missing from the result.`];
  return count === 0
    ? []
    : [`The node accepted ${count} more messages after the damage. They were saved in set-aside/.`];
}

async function saveChannels(database: Database, catalog: Catalog, saved: SavedMessages): Promise<void> {
  for await (const [key, value] of recordsIn(database, rangeOf('head'))) {
    const { head, logId } = decodeHead(value);
    const channel = channelOf(key);
    if (head.lastOffset === 0) continue;
    catalog.putNote('successor', channel, head.marks?.purgedBefore ? 'purged' : 'written');
    if (catalog.isFull) await catalog.flush();
    for await (const record of recordsIn(database, chunksFrom(logId, head.firstOffset))) {
      const chunk = new Chunk(record);
      const from = Math.max(chunk.from, head.firstOffset);
      await saved.add(channel, from, chunk.decode().slice(from - chunk.from));
    }
  }
}
