/**
 * The files of one script: the entry and the modules it required, all under the folder of the entry, whatever a name or a
 * symbolic link says; or, where it has no file of that name, the modules that ship with lumesh (lua/). Reading is synchronous: it happens at start, at a swap, and at a module's first `require`.
 */
import { createHash } from 'node:crypto';
import { readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { isEmpty, stampOf } from '../config/file-poller.js';
import { packagePath } from '../runtime/package-path.js';

/** lua/ of the repository or package. */
const SHIPPED = packagePath('lua');
const MAX_SCRIPT_BYTES = 4 * 1024 * 1024;
const MAX_NAME_BYTES = 200;
/** Files of one script, those included that were asked for and not there: each is looked at for changes. */
const MAX_FILES = 1000;

export interface ReadScript {
  /** Relative to the script folder: what errors call it. */
  readonly name: string;
  readonly text: Buffer;
}

export type FoundModule = { readonly path: string } | { readonly problem: string };

export class ScriptFiles {
  readonly folder: string;
  /** Path → stamp of what was read, or asked for and not there: what a reload watches. */
  readonly seen = new Map<string, string>();
  /** Source text by file name, in the order in which the files were read. */
  readonly sources = new Map<string, string>();
  /** Paths of the files that had a text. */
  private readonly filled = new Set<string>();
  /** Name → hash of the text that was read. */
  private readonly texts = new Map<string, string>();

  constructor(private readonly entryPath: string) {
    this.folder = dirname(entryPath);
  }

  /** The entry file, or why it cannot be read. */
  entry(): ReadScript | string {
    return this.read(this.entryPath);
  }

  /** Where `require(name)` finds its file: "a.b" and "a/b" are a/b.lua under the folder. */
  find(name: string): FoundModule {
    if (!/^[^./\\\0]+([./][^./\\\0]+)*$/.test(name)) {
      return { problem: `module '${name}' refused: names are "a.b" or "a/b", inside of the script folder` };
    }
    if (Buffer.byteLength(name) > MAX_NAME_BYTES)
      return { problem: `module '${name.slice(0, 32)}…' refused: a name of over ${MAX_NAME_BYTES} bytes` };
    const relative = `${name.replaceAll('.', '/')}.lua`;
    const path = join(this.folder, relative);
    if (!this.seen.has(path) && this.seen.size >= MAX_FILES)
      return { problem: `module '${name}' refused: the script has asked for ${MAX_FILES} files already` };
    if (isWithin(path, this.folder)) return { path };
    this.seen.set(path, stampOf(path));
    if (this.seen.get(path) !== '')
      return { problem: `module '${name}' refused: ${relative} leads out of the script folder` };
    const shipped = join(SHIPPED, relative);
    if (isWithin(shipped, SHIPPED)) return { path: shipped };
    return {
      problem: `module '${name}' not found: no file ${relative} in the script folder, and none that ships with lumesh`,
    };
  }

  /** A file's text, or why it cannot be read. */
  read(path: string): ReadScript | string {
    const name = path === this.entryPath ? basename(path) : this.nameOf(path);
    const stamp = stampOf(path);
    this.seen.set(path, stamp);
    try {
      const text = readFileSync(path);
      if (text.length > MAX_SCRIPT_BYTES) return `${path}: larger than ${MAX_SCRIPT_BYTES} bytes`;
      if (text.length > 0) this.filled.add(path);
      this.texts.set(name, createHash('sha256').update(text).digest('hex'));
      this.sources.set(name, text.toString());
      return { name, text: withoutOpening(text) };
    } catch (error) {
      return `${path}: ${(error as NodeJS.ErrnoException).code === 'ENOENT' ? 'no such file' : (error as Error).message}`;
    }
  }

  /** Eight digits that stand for what was read, whatever folder it came from. */
  digest(): string {
    const all = [...this.texts].map((one) => one.join(' ')).sort();
    return createHash('sha256').update(all.join('\n')).digest('hex').slice(0, 8);
  }

  private nameOf(path: string): string {
    const own = withSlash(this.folder);
    return path.startsWith(own) ? path.slice(own.length) : path.slice(SHIPPED.length + 1);
  }

  /** A file that had a text and has none now: what a full disk or an interrupted program leaves, and no new version. */
  emptied(): string | undefined {
    return [...this.filled].find(isEmpty);
  }
}

const BYTE_ORDER_MARK = Buffer.from('\ufeff');

/** As Lua itself reads files: a byte order mark is passed over, and a first line that begins with # (`#!/usr/bin/lua`) is a comment. */
function withoutOpening(text: Buffer): Buffer {
  const rest = text.indexOf(BYTE_ORDER_MARK) === 0 ? text.subarray(BYTE_ORDER_MARK.length) : text;
  return rest[0] === '#'.charCodeAt(0) ? Buffer.concat([Buffer.from('--'), rest]) : rest;
}

/** Whether the file is there, and in that folder also when links are followed. */
function isWithin(path: string, folder: string): boolean {
  try {
    return realpathSync(path).startsWith(withSlash(realpathSync(folder)));
  } catch {
    return false;
  }
}

/** The root folder has one, the others do not. */
function withSlash(folder: string): string {
  return folder.endsWith(sep) ? folder : folder + sep;
}
