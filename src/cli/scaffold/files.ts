/** Creates the files of `lumesh init` and `lumesh compose`. No function here changes a file that exists. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packagePath } from '../../runtime/package-path.js';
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
  const files: Files = names.map((name) => [name, `${randomBytes(32).toString('hex')}\n`, SECRET_MODE]);
  createFiles(secrets, [['.gitignore', IGNORE_ALL], ...files], print);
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
    // Override the umask, unless the directory would then let other users read the file.
    if (mode !== undefined && (statSync(dirname(path)).mode & 0o077) === 0) chmodSync(path, mode);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}
