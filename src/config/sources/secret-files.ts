/** Fills each setting from the file that its `…File` companion names. */
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { isObject, schemaAt } from '../reference/introspection.js';
import type { Tree } from './normalize.js';
import { decodeSecret } from './text-file.js';

export interface SecretFileContext {
  /** The base directory for relative paths. */
  readonly folder: string;
  watch(file: string): void;
  report(path: readonly string[], text: string): void;
}

export function readSecretFiles(value: unknown, path: readonly string[], context: SecretFileContext): void {
  const { node, unknown } = schemaAt(path);
  if (value === null || typeof value !== 'object' || unknown !== null) return;
  const group = value as Tree;
  for (const [key, child] of Object.entries(group)) {
    const name = /^(.+)File$/.exec(key)?.[1] ?? '';
    if (!isObject(node) || !Object.hasOwn(node.shape, name)) readSecretFiles(child, [...path, key], context);
    else if (typeof child === 'string' && child !== '') {
      const file = resolve(context.folder, child);
      context.watch(file);
      if (group[name] !== undefined && group[name] !== '') {
        context.report([...path, key], `set either this or ${name}, not both`);
        continue;
      }
      try {
        const bytes = readFileSync(file);
        group[name] = path.join('.') === 'cluster' ? decodeClusterSecret(bytes) : decodeSecret(bytes);
        // An empty file usually means that the secret has not been written yet.
        if (group[name] === '' && !name.startsWith('previous')) throw new Error('it is empty');
      } catch (error) {
        context.report(
          [...path, key],
          `${existsSync(file) ? child : describeFile(child)} cannot be read: ${causeOf(error)}`,
        );
        // The placeholder prevents a second error about the missing secret.
        group[name] = '?';
      }
    }
  }
}

/** A file of random bytes is also a valid cluster secret. All nodes decode it to the same text. */
function decodeClusterSecret(bytes: Buffer): string {
  try {
    return decodeSecret(bytes);
  } catch {
    return new TextDecoder().decode(bytes).replace(/\r?\n$/, '');
  }
}

/** The secret itself is sometimes written where its file name belongs, so only text that looks like a path is shown. */
function describeFile(name: string): string {
  const isPath = /^(\.{0,2}\/|[a-z]:\\)|\.\w{1,6}$/i.test(name) && !/[+=\n]/.test(name);
  return isPath ? name : 'the file';
}

/** Node.js appends the system call and the path to its message. */
function causeOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  return code === undefined ? message : (/^E[A-Z]+: ([^,]+)/.exec(message)?.[1] ?? code);
}
