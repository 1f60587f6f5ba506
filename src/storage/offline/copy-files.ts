/** Copies the files of a data directory that are not part of its store, for a repair or a restore. */
import { chmod, copyFile, lchown, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { orIfFailed, StorageError } from '../files/errors.js';
import { createDirectory, sync, unlessMissing } from '../files/files.js';
import { isPermanentName } from '../files/layout.js';

/** Following a link would let root copy any file and give it to the node's user. Skipping it could lose the revocations. */
const refusedLink = (path: string): StorageError =>
  new StorageError(`${path} is a symbolic link; replace it with a copy of its target`);

/** Rejects with a StorageError if a restore would refuse a symbolic link in this copy of a data directory. */
export async function checkNoLinks(directory: string, isIncluded = isPermanentName): Promise<void> {
  for (const entry of (await unlessMissing(readdir(directory, { withFileTypes: true }))) ?? []) {
    if (!isIncluded(entry.name)) continue;
    const path = join(directory, entry.name);
    if (entry.isSymbolicLink()) throw refusedLink(path);
    if (entry.isDirectory()) await checkNoLinks(path, () => true);
  }
}

/** Copies the files and folders in `from` whose names match, with all their contents, and syncs them. */
export async function copyFiles(from: string, to: string, isIncluded = (_name: string) => true): Promise<void> {
  for (const entry of await readdir(from, { withFileTypes: true })) {
    if (!isIncluded(entry.name)) continue;
    const [original, copy] = [join(from, entry.name), join(to, entry.name)];
    if (entry.isSymbolicLink()) throw refusedLink(original);
    if (entry.isDirectory()) await createDirectory(copy).then(() => copyFiles(original, copy));
    else if (entry.isFile()) await copyWritable(original, copy);
  }
  await sync(to);
}

/** A copy has the mode of its original, which may be read-only. */
async function copyWritable(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await chmod(to, (await stat(to)).mode | 0o600);
  await sync(to);
}

/** If this process is root, gives `target` and the contents of `result` the owner of `model`, so that a node can use them. */
export async function copyOwner(model: string, target: string, result: string): Promise<void> {
  const { uid, gid } = await stat(model);
  if (process.geteuid?.() !== 0 || uid === 0) return;
  const paths = (await readdir(result, { recursive: true })).map((name) => join(result, name));
  // Some file systems refuse the change. The node then names the command that corrects the owner.
  for (const path of [target, ...paths]) await orIfFailed(lchown(path, uid, gid), undefined);
}
