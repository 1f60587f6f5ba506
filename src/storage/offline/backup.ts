/** Copies the records of a running store, as of one batch, and its other files into a new data directory. */
import { join } from 'node:path';
import type { Database } from '../files/database.js';
import { StorageError, throwStorageError } from '../files/errors.js';
import { createDirectory, namesIn, removeTree, renameSynced, writeSynced } from '../files/files.js';
import { formatFileText, NAMES, writeMarker } from '../files/layout.js';
import { ByteReader, ByteWriter } from '../records/bytes.js';
import type { StoredRecord } from '../records/records.js';
import { BackupFileWriter, type FilePart, readPart, writePart } from './backup-files.js';
import { buildDatabase, checkRoomForCopy } from './new-database.js';
import { Progress, type ProgressReport, type VerificationListener } from './progress.js';
import { checkAndCount } from './verify.js';
import { checkEmpty, moveResult, UNFINISHED_BACKUP, withWorkspace } from './workspace.js';

/** A snapshot of a store, in this process or on another machine. */
export interface BackupSource {
  readonly totalBytes: number;
  /** Resolves with the next records in the form of `encodePage`. It is empty after the last ones. */
  next(): Promise<Buffer>;
  close(): Promise<void>;
}

export interface BackupSummary {
  readonly channels: number;
  readonly messages: number;
  readonly mapEntries: number;
  readonly bytes: number;
  /** False if the node runs a release before 0.6.0, which sends only its store. */
  readonly hasOtherFiles: boolean;
}

const UNFINISHED_FILES = 'unfinished-backup-files';
const EMPTY_REMEDY = 'use a new or empty directory';

/** The part of a file follows the list of records, where the command of a release before 0.6.0 ignores it. */
export function encodePage(records: readonly StoredRecord[], part: FilePart | null): Buffer {
  const writer = new ByteWriter();
  if (records.length > 0 || part !== null) writer.number(records.length);
  for (const [key, value] of records) writer.bytes(key).bytes(value);
  if (part !== null) writePart(writer, part);
  return writer.view();
}

const toBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

const failBackup = (directory: string, error: unknown): never =>
  throwStorageError(`cannot write a backup to ${directory}`, directory, error);

/** Lets `write` put one or more backups into a temporary directory, and moves them to `directory` only if all succeed. */
export async function writeBackupGroup<T>(directory: string, write: (result: string) => Promise<T>): Promise<T> {
  try {
    await checkEmpty(directory, [UNFINISHED_BACKUP, UNFINISHED_FILES], EMPTY_REMEDY);
    return await withWorkspace(directory, UNFINISHED_BACKUP, async (workspace) => {
      // A command of an earlier release may have left this folder.
      await removeTree(join(directory, UNFINISHED_FILES));
      const result = join(workspace, 'result');
      const written = await write(result);
      await moveResult(workspace, result);
      return written;
    });
  } catch (error) {
    // The error of a single backup already names its temporary directory.
    const isWrapped = error instanceof StorageError && error.cause !== undefined;
    return failBackup(directory, isWrapped ? error.cause : error);
  }
}

/** Writes and verifies a backup in a new or empty directory. Rejects with a StorageError. */
export async function writeBackup(
  directory: string,
  openSource: () => BackupSource | Promise<BackupSource>,
  onProgress: (progress: ProgressReport) => void,
  onVerified?: VerificationListener,
): Promise<BackupSummary> {
  try {
    await checkEmpty(directory, [], EMPTY_REMEDY);
    await createDirectory(directory);
    const source = await openSource();
    return await copy(source, directory, onProgress, onVerified)
      .finally(() => source.close())
      .finally(() => removeTree(join(directory, UNFINISHED_FILES)));
  } catch (error) {
    return failBackup(directory, error);
  }
}

async function copy(
  source: BackupSource,
  directory: string,
  onProgress: (progress: ProgressReport) => void,
  onVerified?: VerificationListener,
): Promise<BackupSummary> {
  await checkRoomForCopy(directory, source.totalBytes, 'the backup');
  const progress = new Progress(source.totalBytes, onProgress);
  const unfinished = join(directory, UNFINISHED_BACKUP);
  const files = new BackupFileWriter(join(directory, UNFINISHED_FILES));
  const fill = async (database: Database) => {
    for (let page = await source.next(); page.length > 0; page = await source.next()) {
      const reader = new ByteReader(page);
      const records = reader.list(() => [toBuffer(reader.bytes()), toBuffer(reader.bytes())]);
      // A chained batch costs less CPU time than an array of operations.
      const batch = database.batch();
      for (const [key, value] of records) batch.put(key, value);
      await batch.write();
      if (records.length === 0 && !reader.isAtEnd) await files.add(readPart(reader));
      progress.advance(page.length);
    }
    return () => checkAndCount(database, 0, onVerified);
  };
  const { totals, messages, mapEntries } = await buildDatabase(unfinished, fill, onVerified);
  for (const name of await namesIn(join(directory, UNFINISHED_FILES)))
    await renameSynced(join(directory, UNFINISHED_FILES, name), join(directory, name));
  await renameSynced(unfinished, join(directory, NAMES.database));
  // Until the marker exists, the directory is refused or counts as damaged. It never looks like an empty store.
  await writeSynced(join(directory, NAMES.format), formatFileText(files.format ?? 2));
  await writeMarker(directory, totals.batch);
  return {
    channels: totals.channels,
    messages,
    mapEntries,
    bytes: totals.recordBytes,
    hasOtherFiles: files.format !== null,
  };
}
