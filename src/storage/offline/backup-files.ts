/** Copies the files of a data directory that are not part of the store, such as the token revocations, into a backup. */
import { type FileHandle, open, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { StorageError, throwStorageError } from '../files/errors.js';
import { createDirectory, sync, unlessMissing, writeSynced } from '../files/files.js';
import { checkSentPath, isPermanentName, readFormat } from '../files/layout.js';
import type { ByteReader, ByteWriter } from '../records/bytes.js';
import { UNFINISHED_BACKUP } from './workspace.js';

/** A piece of a file. The last part of a backup has an empty path, and holds the format of the store. */
export interface FilePart {
  /** The path within the data directory. */
  readonly path: string;
  readonly offset: number;
  readonly data: Uint8Array;
}

const PART_BYTES = 262_144;

export function writePart(writer: ByteWriter, { path, offset, data }: FilePart): void {
  writer.text(path).number(offset).bytes(data).number(checksumOf(path, data));
}

export function readPart(reader: ByteReader): FilePart {
  const part = { path: reader.text(), offset: reader.number(), data: reader.bytes() };
  if (reader.number() !== checksumOf(part.path, part.data))
    throw new StorageError(`${JSON.stringify(part.path)} was altered on its way`);
  return part;
}

const checksumOf = (path: string, data: Uint8Array): number => crc32(Buffer.concat([Buffer.from(path), data]));

export class BackupFileReader {
  private readonly parts: AsyncGenerator<FilePart, void>;

  constructor(private readonly directory: string) {
    this.parts = this.allParts();
  }

  /** Resolves with null after the last part. Rejects with a StorageError. */
  async next(): Promise<FilePart | null> {
    try {
      return (await this.parts.next()).value ?? null;
    } catch (error) {
      return throwStorageError(`cannot read a file in ${this.directory}`, this.directory, error);
    }
  }

  async close(): Promise<void> {
    await this.parts.return();
  }

  private async *allParts(): AsyncGenerator<FilePart, void> {
    yield* this.partsIn('');
    yield { path: '', offset: 0, data: Uint8Array.of(await readFormat(this.directory)) };
  }

  private async *partsIn(folder: string): AsyncGenerator<FilePart, void> {
    for (const entry of (await unlessMissing(readdir(join(this.directory, folder), { withFileTypes: true }))) ?? []) {
      if (folder === '' && !isPermanentName(entry.name)) continue;
      const path = folder === '' ? entry.name : `${folder}/${entry.name}`;
      if (entry.isDirectory()) yield* this.partsIn(path);
      // All parts come from one open file, so a file that is replaced meanwhile stays consistent.
      const file = entry.isFile() ? await unlessMissing(open(join(this.directory, path))) : null;
      if (file !== null) yield* partsOf(path, file);
    }
  }
}

async function* partsOf(path: string, file: FileHandle): AsyncGenerator<FilePart, void> {
  try {
    for (let offset = 0; ; ) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(PART_BYTES), 0, PART_BYTES, offset);
      if (bytesRead > 0 || offset === 0) yield { path, offset, data: buffer.subarray(0, bytesRead) };
      if (bytesRead === 0) return;
      offset += bytesRead;
    }
  } finally {
    await file.close();
  }
}

export class BackupFileWriter {
  /** The format of the store. It is null until the last part, which a release before 0.6.0 does not send. */
  format: number | null = null;
  private last = { path: '', end: 0 };

  constructor(private readonly directory: string) {}

  async add({ path, offset, data }: FilePart): Promise<void> {
    if (path === '') {
      [this.format] = data;
      return;
    }
    checkSentPath(path);
    // If the backup is inside the data directory, the node also sends the output of this command, which would never end.
    if (path.split('/').includes(UNFINISHED_BACKUP)) return;
    if (offset !== (path === this.last.path ? this.last.end : 0))
      throw new StorageError(`a part of ${JSON.stringify(path)} was lost on its way`);
    this.last = { path, end: offset + data.length };
    const target = join(this.directory, path);
    await createDirectory(dirname(target));
    await writeSynced(target, data, 'a');
    if (offset === 0) await sync(dirname(target));
  }
}
