/**
 * Holds the files of a running store in one consistent state, like that of a disk after a power loss. It uses no LevelDB
 * snapshot and needs no copy or link. See "The snapshot of a store" in docs/internals/backups.md.
 */
import { fstatSync } from 'node:fs';
import { type FileHandle, open, readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Database } from '../files/database.js';
import { StorageError } from '../files/errors.js';
import { namesIn, readInto, unlessMissing } from '../files/files.js';
import { isPermanentName, NAMES } from '../files/layout.js';
import type { RecordIterator } from '../files/level.js';
import { readLogFile, startOfBlock } from '../files/leveldb/log-file.js';
import { tablesOfChange } from '../files/leveldb/manifest.js';

export interface SnapshotFile {
  /** The path within the data directory. */
  readonly path: string;
  /** The size at the time of the snapshot. The file may grow afterwards. */
  readonly bytes: number;
}

/** The end of the manifest that is searched for its last change. */
const TAIL_BYTES = 1_048_576;
const MAX_ATTEMPTS = 5;
const TABLE_PATH = /^db\/\d+\.ldb$/;

export class FileSnapshot {
  /** All files except the tables, which the manifest lists. */
  readonly files: SnapshotFile[] = [];
  /** An open file stays readable after it has been deleted or replaced. */
  private readonly handles = new Map<string, FileHandle>();
  /** LevelDB keeps the tables that were current when an iterator was opened. */
  private iterator: RecordIterator | null = null;

  private constructor(private readonly directory: string) {}

  /** Without a database, the snapshot has only the messages that were set aside. */
  static async take(directory: string, database: Database | null): Promise<FileSnapshot> {
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const snapshot = new FileSnapshot(directory);
      let isComplete = false;
      try {
        if (database !== null && !(await snapshot.addDatabase(database))) continue;
        if (database !== null) await snapshot.addPermanentFiles();
        await snapshot.addSetAsideFiles();
        isComplete = true;
        return snapshot;
      } finally {
        if (!isComplete) await snapshot.close();
      }
    }
    throw new StorageError('a table that its manifest lists is missing');
  }

  /** Fills the buffer from a file, and returns the filled part. Rejects with a StorageError if the file is not included. */
  async read(path: string, offset: number, buffer: Buffer): Promise<Buffer> {
    const isTable = this.iterator !== null && TABLE_PATH.test(path);
    const bytes = isTable ? Number.POSITIVE_INFINITY : this.files.find((file) => file.path === path)?.bytes;
    if (bytes === undefined) throw new StorageError(`the snapshot has no file ${JSON.stringify(path)}`);
    const target = buffer.subarray(0, Math.max(0, bytes - offset));
    const handle = this.handles.get(path);
    if (handle !== undefined) return readInto(handle, target, offset);
    const file = await open(join(this.directory, path));
    return readInto(file, target, offset).finally(() => file.close());
  }

  async close(): Promise<void> {
    await Promise.all([this.iterator?.close(), ...[...this.handles.values()].map((handle) => handle.close())]);
  }

  /** Returns false if LevelDB has deleted a table too early or has replaced the manifest, so that the snapshot must be taken again. */
  private async addDatabase(database: Database): Promise<boolean> {
    // LevelDB deletes a log only after the manifest has listed its table, so the logs must be opened first.
    for (const name of await namesIn(database.location))
      if (name.endsWith('.log')) await this.add(`${NAMES.database}/${name}`);
    const path = `${NAMES.database}/${(await readFile(join(database.location, 'CURRENT'), 'latin1')).trimEnd()}`;
    const manifest = await open(join(this.directory, path));
    this.handles.set(path, manifest);
    const bytes = fstatSync(manifest.fd).size;
    this.iterator = database.openIterator({ limit: 0 });
    if (fstatSync(manifest.fd).size !== bytes) return false;
    // The patched LevelDB replaces a large manifest, and the old file lacks the later changes.
    const [held, current] = await Promise.all([
      manifest.stat({ bigint: true }),
      stat(join(this.directory, path), { bigint: true }),
    ]);
    if (held.ino !== current.ino) return false;
    this.files.push({ path, bytes });
    // LevelDB writes a change to the manifest before it applies it, so the iterator may lack the tables of the last change.
    const start = startOfBlock(Math.max(0, bytes - TAIL_BYTES));
    const { records } = readLogFile(await readInto(manifest, Buffer.alloc(bytes - start), start));
    for (const { name } of tablesOfChange(records.at(-1) ?? Buffer.alloc(0)).values())
      if ((await this.hold(`${NAMES.database}/${name}`)) === null) return false;
    return true;
  }

  /** Other folders, such as damaged/, can be several times as large as the store, and no purge reaches them. */
  private async addPermanentFiles(): Promise<void> {
    for (const entry of await readdir(this.directory, { withFileTypes: true }))
      if (entry.isFile() && isPermanentName(entry.name)) await this.add(entry.name);
  }

  /** The node only appends to these files, and there can be too many to keep them open. */
  private async addSetAsideFiles(): Promise<void> {
    for (const name of await namesIn(join(this.directory, NAMES.setAside))) {
      const path = `${NAMES.setAside}/${name}`;
      const found = await stat(join(this.directory, path));
      if (found.isFile()) this.files.push({ path, bytes: found.size });
    }
  }

  private async add(path: string): Promise<void> {
    const handle = await this.hold(path);
    if (handle !== null) this.files.push({ path, bytes: (await handle.stat()).size });
  }

  private async hold(path: string): Promise<FileHandle | null> {
    const handle = await unlessMissing(open(join(this.directory, path)));
    if (handle !== null) this.handles.set(path, handle);
    return handle;
  }
}
