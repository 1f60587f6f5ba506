/** File operations that survive a power loss, and small text files with a checksum. */
import { unlinkSync } from 'node:fs';
import {
  type FileHandle,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  stat,
  statfs,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { sync, syncHandle } from '../../runtime/platform.js';
import { orIfFailed, StorageError, StoreDamage } from './errors.js';

export { sync };

/** The number of files that are synced at a time. */
const CONCURRENT_SYNCS = 4;

/** Syncs a directory and everything directly in it. */
export async function syncFiles(directory: string, isIncluded = (_name: string) => true): Promise<void> {
  const names = (await namesIn(directory)).filter(isIncluded);
  const syncRemaining = async (): Promise<void> => {
    for (let name = names.pop(); name !== undefined; name = names.pop()) await sync(join(directory, name));
  };
  const results = await Promise.allSettled(Array.from({ length: CONCURRENT_SYNCS }, syncRemaining));
  for (const result of results) if (result.status === 'rejected') throw result.reason;
  await sync(directory);
}

/** Returns the size of the files in a directory. It stops counting once that exceeds `limit`. */
export async function sizeOfFiles(directory: string, limit = Number.POSITIVE_INFINITY): Promise<number> {
  let bytes = 0;
  for (const name of await namesIn(directory)) if (bytes <= limit) bytes += (await stat(join(directory, name))).size;
  return bytes;
}

/** Returns the free bytes of a directory's file system, or null if it reports no size, as some network file systems do. */
export async function freeBytesIn(directory: string): Promise<number | null> {
  const disk = await statfs(directory);
  // Blocks are counted in `frsize`, which Node.js 26.0 lacks. `bsize` is the preferred size of a transfer, and is 256 times
  // larger on Docker Desktop's bind mounts.
  return disk.blocks > 0 ? disk.bavail * (disk.frsize || disk.bsize) : null;
}

/** Throws a StorageError if the file system of a directory has less than `bytes` free. */
export async function checkRoom(directory: string, bytes: number, purpose: string): Promise<void> {
  const freeBytes = await freeBytesIn(directory);
  const mebibytes = (count: number): string => `${Math.ceil(count / 1_048_576)} MiB`;
  if (freeBytes !== null && freeBytes < bytes)
    throw new StorageError(
      `No space left for ${purpose}, which needs ${mebibytes(bytes)} while ${mebibytes(freeBytes)} are free`,
    );
}

/** Creates a directory and its missing parents, accessible only to this user, and syncs their entries. */
export async function createDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true, mode: 0o700 }).catch(async (error: NodeJS.ErrnoException) => {
    // A recursive mkdir reports EROFS and ENOSPC as ENOENT. A plain one reports the real cause.
    if (error.code === 'ENOENT' && error.path !== undefined) await mkdir(error.path, { mode: 0o700 });
    throw error;
  });
  if (first === undefined) return;
  for (let created = path; created.length >= first.length; created = dirname(created)) await sync(dirname(created));
}

/** Creates a temporary directory outside the data directory. A container with a read-only root can still use /dev/shm. */
export async function createScratchDirectory(): Promise<string> {
  return (await orIfFailed(mkdtemp(join(tmpdir(), 'lumesh-')), null)) ?? mkdtemp('/dev/shm/lumesh-');
}

export const removeTree = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

/** Removes a database that consists of links. It can have thousands of tables, which `removeTree` removes slowly. */
export async function removeDatabase(path: string): Promise<void> {
  for (const name of await namesIn(path)) if (name.endsWith('.ldb')) unlinkSync(join(path, name));
  await removeTree(path);
}

/** Resolves with null if the operation fails because its file does not exist. */
export function unlessMissing<T>(operation: Promise<T>): Promise<T | null> {
  return operation.catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? null : Promise.reject(error)));
}

/** Returns the real path of a directory and those of its parents, innermost first. It omits those that do not exist. */
export async function enclosingDirectories(path: string): Promise<string[]> {
  const real = await unlessMissing(realpath(path));
  const parent = dirname(real ?? path);
  const parents = parent === (real ?? path) ? [] : await enclosingDirectories(parent);
  return real === null ? parents : [real, ...parents];
}

/** Returns the sorted names in a directory, or an empty list if it does not exist. */
export async function namesIn(path: string): Promise<string[]> {
  return ((await unlessMissing(readdir(path))) ?? []).sort();
}

/** Reads from `start` until the buffer is full or the file ends, and returns the filled part of the buffer. */
export async function readInto(file: FileHandle, buffer: Buffer, start = 0): Promise<Buffer> {
  let length = 0;
  for (let bytesRead = -1; bytesRead !== 0 && length < buffer.length; length += bytesRead)
    ({ bytesRead } = await file.read(buffer, length, buffer.length - length, start + length));
  return buffer.subarray(0, length);
}

/** Writes a file, or appends to it if `flag` is `a`, and syncs its contents but not its directory entry. */
export async function writeSynced(path: string, contents: string | Uint8Array, flag: 'w' | 'a' = 'w'): Promise<void> {
  const handle = await open(path, flag);
  try {
    await handle.writeFile(contents);
    await syncHandle(handle);
  } finally {
    await handle.close();
  }
}

export async function renameSynced(from: string, to: string): Promise<void> {
  await rename(from, to);
  await sync(dirname(to));
  if (dirname(from) !== dirname(to)) await sync(dirname(from));
}

/** Returns the text of a file that holds one number: a line with the label and the number, and a line with its CRC-32. */
export function numberFileText(label: string, value: number): string {
  const line = `${label} ${value}\n`;
  return `${line}crc32 ${crc32(line).toString(16).padStart(8, '0')}\n`;
}

/** Reads a file with the text of `numberFileText`. Throws StoreDamage if it is missing or altered. */
export async function readNumberFile(path: string, label: string): Promise<number> {
  const text = await unlessMissing(readFile(path, 'latin1'));
  if (text === null) throw new StoreDamage(`${basename(path)} is missing`);
  const value = Number(/^.* (\d+)\n/.exec(text)?.[1]);
  if (text !== numberFileText(label, value)) throw new StoreDamage(`${basename(path)} has a bad checksum`);
  return value;
}

/** Returns the current UTC time in a form that sorts correctly and is valid in a file name. */
export const timestampName = (): string => new Date().toISOString().replace(/[-:]/g, '');
