/** The file in a data directory that holds the time of the cluster's last backup. It is not part of the store. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import * as z from 'zod';
import { parseJsonOrNull } from '../../core/util/json.js';
import { StoreDamage } from './errors.js';
import { renameSynced, unlessMissing, writeSynced } from './files.js';

/** All releases ignore a name that begins with a dot, and leave the file out of backups. */
const NAME = '.lumesh.last-backup';

export const backupRecord = z.object({
  /** A higher generation replaces a lower one, so that a node that missed a clear cannot undo it. */
  generation: z.int(),
  /** The Unix time of the backup in milliseconds, or null after a clear. */
  time: z.int().nullable(),
});

export type BackupRecord = Readonly<z.output<typeof backupRecord>>;

function textOf({ generation, time }: BackupRecord): string {
  const line = `${JSON.stringify({ generation, time })}\n`;
  return `${line}crc32 ${crc32(line).toString(16).padStart(8, '0')}\n`;
}

/** Resolves with null if there is no file. Rejects with StoreDamage if it is altered. */
export async function readBackupRecord(directory: string): Promise<BackupRecord | null> {
  const text = await unlessMissing(readFile(join(directory, NAME), 'latin1'));
  if (text === null) return null;
  const { data: record } = backupRecord.safeParse(parseJsonOrNull(text.split('\n', 1)[0]));
  if (record === undefined || text !== textOf(record)) throw new StoreDamage(`${NAME} has a bad checksum`);
  return record;
}

/** Replaces the file atomically. */
export async function writeBackupRecord(directory: string, record: BackupRecord): Promise<void> {
  const path = join(directory, NAME);
  await writeSynced(`${path}.new`, textOf(record));
  await renameSynced(`${path}.new`, path);
}
