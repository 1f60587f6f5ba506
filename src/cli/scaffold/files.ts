/** Creates the files of `lumesh init` and `lumesh compose`. No function here changes a file that exists. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packagePath } from '../../runtime/package-path.js';
import { hasFileModes } from '../../runtime/platform.js';
import { CommandError, EXIT } from '../exit.js';

export type Files = (readonly [name: string, content: string, mode?: number])[];
export type Print = (text: string) => void;

/** A directory with this .gitignore excludes itself, whatever the repository's own .gitignore says. */
export const IGNORE_ALL = '*\n';
/** Compose mounts a secret for another user ID, so the file must be readable. Its directory keeps other users out. */
export const SECRET_MODE = 0o644;

export function createFiles(directory: string, files: Files, print: Print): void {
  for (const [name, content, mode] of files) {
    const path = join(directory, name);
    print(`${create(path, content, mode) ? 'created' : 'kept   '} ${path}`);
  }
}

/** Creates random secrets in the subdirectory `secrets`. */
export function createSecrets(directory: string, names: readonly string[], print: Print): void {
  const secrets = join(directory, 'secrets');
  mkdirSync(secrets, { recursive: true, mode: 0o700 });
  // The mode of an existing directory is kept, because other programs may read their own files in it.
  const mode = isOpenToOthers(secrets) ? 0o600 : SECRET_MODE;
  const files: Files = [...new Set(names)].map((name) => [name, `${randomBytes(32).toString('hex')}\n`, mode]);
  createFiles(secrets, [['.gitignore', IGNORE_ALL], ...files], print);
  if (mode === SECRET_MODE) return;
  print(`Other users can access ${secrets}, so only you can read new secrets in it.`);
  print('Before you mount them in a container, give the directory mode 700, and then give the secrets mode 644.');
  for (const path of names.map((name) => join(secrets, name)).filter(isOpenToOthers))
    print(`warning: other users can read ${path}; to replace it, delete it and run this command again`);
}

/** Returns whether the path exists and grants any permission to its group or to other users. */
export function isOpenToOthers(path: string): boolean {
  return hasFileModes && ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & 0o077) !== 0;
}

/** Runs `write`, and converts an error of the file system to a CommandError that begins with `failure`. */
export function reportingFileErrors(failure: string, write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new CommandError(EXIT.refused, `${failure}: ${error.message}`);
  }
}

/** Reads a directory of the package. The names in the result begin with `target`. */
export function readDirectory(source: string, target = ''): Files {
  const root = packagePath(source);
  return readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(root, name)).isFile())
    .sort()
    .map((name) => [join(target, name), readFileSync(join(root, name), 'utf8')]);
}

/** Returns false if the path exists. */
export function create(path: string, content: string, mode?: number): boolean {
  mkdirSync(dirname(path), { recursive: true });
  try {
    writeFileSync(path, content, { flag: 'wx', mode });
    // Override the umask.
    if (mode !== undefined) chmodSync(path, mode);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}
