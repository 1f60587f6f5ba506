/** Links, through which a start gets a working copy of the database without copying it. */
import { linkSync } from 'node:fs';
import { copyFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hasSymbolicLinks } from '../../runtime/platform.js';
import { removeTree } from './files.js';

/** The errors with which a file system refuses a link where it would accept a copy. */
const REFUSALS = ['EPERM', 'EACCES', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL', 'EXDEV', 'EMLINK'];

/** Returns false if the file system refuses the link. A large store has too many files to link asynchronously. */
function link(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch (error) {
    if (REFUSALS.includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

export async function linkOrCopy(from: string, to: string): Promise<void> {
  if (!link(from, to)) await copyFile(from, to);
}

/** Makes a file readable in a scratch directory, which may be on another file system. */
export const linkIntoScratch = (from: string, to: string): Promise<void> =>
  hasSymbolicLinks ? symlink(from, to) : linkOrCopy(from, to);

/** The caller must hold the directory's lock. */
export async function supportsHardLinks(directory: string): Promise<boolean> {
  const [file, name] = [join(directory, '.link-test'), join(directory, '.link-test.2')];
  try {
    await removeTree(name);
    await writeFile(file, '');
    return link(file, name);
  } finally {
    await Promise.all([removeTree(file), removeTree(name)]);
  }
}
