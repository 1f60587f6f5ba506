/** The two kinds of storage failures. Only damage lets a node discard its store. Any other exception is a bug. */
import { isError } from '../../errors.js';
import { ownerRemedy } from './owner.js';

/** The data directory cannot be used, for a reason that says nothing about its contents. The message is for operators. */
export class StorageError extends Error {
  override readonly name = 'StorageError';
}

export class DirectoryInUse extends StorageError {
  constructor() {
    super('it is in use by a running node; stop that node, or give each node its own directory');
  }
}

/** The files were read successfully, and they are not what the node wrote. The message describes the difference. */
export class StoreDamage extends Error {
  override readonly name = 'StoreDamage';
}

const ACCESS_DENIED = /EACCES|EPERM|Permission denied|Operation not permitted/;
const OUT_OF_SPACE = /ENOSPC|EDQUOT|No space left|quota exceeded/;
const OUT_OF_DESCRIPTORS = /E[MN]FILE|Too many open files/;
const LEVEL_FAILURES = ['LEVEL_IO_ERROR', 'LEVEL_CORRUPTION', 'LEVEL_LOCKED'];
const LEVEL_STATUS = /^(IO error|Corruption|NotFound|Invalid argument): /;

export const isOutOfSpace = (error: unknown): boolean => OUT_OF_SPACE.test(rootCause(error).message);
export const isOutOfDescriptors = (error: unknown): boolean => OUT_OF_DESCRIPTORS.test(rootCause(error).message);

/** Returns true for an error of the operating system or of LevelDB's files. */
export function isSystemError(error: unknown): boolean {
  if (!isError(error)) return false;
  const { code = '', syscall, message } = rootCause(error);
  return syscall !== undefined || LEVEL_FAILURES.includes(code) || LEVEL_STATUS.test(message);
}

/** Returns true if a read failed because its database, snapshot or scan had been closed. */
export const isClosed = (error: unknown): boolean => /^LEVEL_\w+_NOT_OPEN$/.test(rootCause(error).code ?? '');

/** Returns false if only a bug in lumesh can have caused the error. */
export const isExpected = (error: unknown): boolean =>
  error instanceof StorageError || error instanceof StoreDamage || isSystemError(error);

/** Resolves with `fallback` if an optional file operation fails with a system error. */
export function orIfFailed<T, Fallback>(operation: Promise<T>, fallback: Fallback): Promise<T | Fallback> {
  return operation.catch((error) => (isSystemError(error) ? fallback : Promise.reject(error)));
}

/** Returns the damage that an error reports, or null if the error does not concern the contents of the store. */
export function damageOf(error: unknown): StoreDamage | null {
  if (error instanceof StoreDamage) return error;
  const { code, message } = rootCause(error);
  const isCorruption = code === 'LEVEL_CORRUPTION' || message.startsWith('Corruption: ');
  return isCorruption ? new StoreDamage(`LevelDB reports: ${message}`) : null;
}

/** Patterns of system errors, as Node.js and LevelDB report them, each with its remedy. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [ACCESS_DENIED, 'give this user read and write access to the directory and its files'],
  [/EROFS|Read-only file system/, 'mount the file system as writable'],
  [OUT_OF_SPACE, 'free some space or enlarge the disk'],
  [/EFBIG|File too large/, 'raise the file size limit with ulimit -f'],
  [OUT_OF_DESCRIPTORS, 'raise the open-file limit with ulimit -n'],
];

/** Returns a StorageError that names the failed operation, its cause and, if one is known, the remedy. */
export function storageError(operation: string, directory: string, error: unknown): StorageError {
  const { message, path = /^IO error: (?:lock )?(.*): /.exec(message)?.[1] } = rootCause(error);
  const remedy =
    (ACCESS_DENIED.test(message) ? ownerRemedy(path ?? directory, directory) : undefined) ??
    REMEDIES.find(([pattern]) => pattern.test(message))?.[1];
  return new StorageError(`${operation}: ${message}${remedy === undefined ? '' : `; ${remedy}`}`, { cause: error });
}

/** Throws the result of `storageError`. A bug is thrown unchanged, so that its stack is reported. */
export function throwStorageError(operation: string, directory: string, error: unknown): never {
  throw isExpected(error) ? storageError(operation, directory, error) : error;
}

/** Returns the system or LevelDB error, which classic-level wraps if a database fails to open. */
export function rootCause(error: unknown): NodeJS.ErrnoException {
  const outer = error as NodeJS.ErrnoException;
  return outer.code === 'LEVEL_DATABASE_NOT_OPEN' && isError(outer.cause) ? outer.cause : outer;
}
