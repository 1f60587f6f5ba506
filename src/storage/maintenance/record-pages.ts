/**
 * The pages of `storage.backup`: the records of a store, followed by the other files of its data directory. Only the
 * command of 0.16.0 reads them, during an upgrade.
 */
import { type FileHandle, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { throwStorageError } from '../files/errors.js';
import { unlessMissing } from '../files/files.js';
import { isPermanentName, readFormat } from '../files/layout.js';
import { ByteWriter } from '../records/bytes.js';
import type { StoredRecord } from '../records/records.js';

export interface BackupSource {
  readonly totalBytes: number;
  /** Resolves with the next records in the form of `encodePage`. It is empty after the last ones. */
  next(): Promise<Buffer>;
  close(): Promise<void>;
}

/** A piece of a file. The last part of a backup has an empty path, and holds the format of the store. */
interface FilePart {
  /** The path within the data directory. */
  readonly path: string;
  readonly offset: number;
  readonly data: Uint8Array;
}

const PART_BYTES = 262_144;

export function encodePage(records: readonly StoredRecord[], part: FilePart | null): Buffer {
  const writer = new ByteWriter();
  if (records.length > 0 || part !== null) writer.number(records.length);
  for (const [key, value] of records) writer.bytes(key).bytes(value);
  if (part !== null)
    writer.text(part.path).number(part.offset).bytes(part.data).number(checksumOf(part.path, part.data));
  return writer.view();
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
    for (let offset = 0; ;) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(PART_BYTES), 0, PART_BYTES, offset);
      if (bytesRead > 0 || offset === 0) yield { path, offset, data: buffer.subarray(0, bytesRead) };
      if (bytesRead === 0) return;
      offset += bytesRead;
    }
  } finally {
    await file.close();
  }
}
