/**
 * Resolves and reads a script's entry file and modules. A module must be inside the entry's folder, even after
 * following symbolic links. Otherwise `require` falls back to the bundled modules in lua/. Reads are synchronous,
 * because they happen only on a load or a module's first `require`.
 */

import { createHash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { isEmpty, stampOf } from '../../config/reload/file-poller.js';
import { packagePath } from '../../runtime/package-path.js';
import { encodingOf } from '../../runtime/text-encoding.js';
import { encodingWarning } from './encoding.js';

/** The folder of bundled modules. */
const BUNDLED_FOLDER = packagePath('lua');
const MAX_SCRIPT_BYTES = 4 * 1024 * 1024;
const MAX_NAME_BYTES = 200;
/** Maximum number of files per script. Missing files count too, because they are also polled for changes. */
const MAX_FILES = 4000;
const DEFAULT_TEMPLATES = ['?.lua', '?/init.lua'];

export interface SourceFile {
  /** The path relative to the script folder, as shown in error messages. */
  readonly name: string;
  readonly text: Buffer;
}

export type FoundModule = { readonly path: string } | { readonly problem: string };

export class ScriptFiles {
  readonly folder: string;
  /** The change stamp of every file that was read or looked up, by path. The reloader watches these files. */
  readonly seen = new Map<string, string>();
  /** Source text by file name, in the order in which the files were read. */
  readonly sources = new Map<string, string>();
  /** Paths of the files that were not empty when read. */
  private readonly nonEmpty = new Set<string>();
  /** Content hashes by file name. */
  private readonly hashes = new Map<string, string>();

  constructor(
    private readonly entryPath: string,
    private readonly warn: (message: string) => void = () => {},
  ) {
    this.folder = resolve(dirname(entryPath));
  }

  /** True for a bundled entry script. The file name is checked too, because users of Compose add scripts to the same folder. */
  get isBundled(): boolean {
    return this.folder === BUNDLED_FOLDER && basename(this.entryPath).startsWith('entry.');
  }

  /** Returns the entry file or an error message. */
  entry(): SourceFile | string {
    return this.read(this.entryPath);
  }

  /**
   * Resolves a module name with the templates of `package.path`, and then with the default ones. Both "a.b" and "a/b"
   * refer to a/b.lua or a/b/init.lua in the script folder.
   */
  find(name: string, templates = ''): FoundModule {
    if (!/^(\.\/)?[^./\\\0]+([./][^./\\\0]+)*$/.test(name)) {
      return { problem: `module '${name}' refused: expected a name such as "a.b" or "a/b" inside the script folder` };
    }
    if (Buffer.byteLength(name) > MAX_NAME_BYTES)
      return { problem: `module '${name.slice(0, 32)}…' refused: the name exceeds ${MAX_NAME_BYTES} bytes` };
    const stem = name.replace('./', '').replaceAll('.', '/');
    const paths = this.candidates(stem, templates);
    for (const path of paths) {
      if (!this.seen.has(path) && this.seen.size >= MAX_FILES)
        return { problem: `module '${name}' refused: the script has already requested ${MAX_FILES} files` };
      if (isWithin(path, this.folder)) return { path };
      this.seen.set(path, stampOf(path));
      if (existsSync(path))
        return { problem: `module '${name}' refused: ${this.nameOf(path)} resolves outside the script folder` };
    }
    const bundled = join(BUNDLED_FOLDER, `${stem}.lua`);
    if (isWithin(bundled, BUNDLED_FOLDER)) return { path: bundled };
    const tried = paths.map((path) => this.nameOf(path)).join(' or ');
    return {
      problem: `module '${name}' not found: no file ${tried} in the script folder or among the bundled modules`,
    };
  }

  /** Skips the templates that do not name a Lua file inside the script folder, so a script cannot probe other files. */
  private candidates(stem: string, templates: string): string[] {
    const usable = templates.split(';').filter((template) => /^[^\0]{0,500}\.lua$/.test(template));
    const paths = [...usable, ...DEFAULT_TEMPLATES].map((template) =>
      resolve(this.folder, template.split('?').join(stem)),
    );
    return [...new Set(paths)].filter((path) => path.startsWith(withSlash(this.folder)));
  }

  /** Returns a file's contents or an error message. */
  read(path: string): SourceFile | string {
    const name = path === this.entryPath ? basename(path) : this.nameOf(path);
    const stamp = stampOf(path);
    this.seen.set(path, stamp);
    try {
      const text = readFileSync(path);
      if (text.length > MAX_SCRIPT_BYTES) return `${path}: larger than ${MAX_SCRIPT_BYTES} bytes`;
      if (encodingOf(text) !== 'utf-8') return `${path}: the file is encoded as UTF-16; save it as UTF-8`;
      const warning = this.hashes.has(name) ? null : encodingWarning(name, text);
      if (warning !== null) this.warn(warning);
      if (text.length > 0) this.nonEmpty.add(path);
      this.hashes.set(name, createHash('sha256').update(text).digest('hex'));
      this.sources.set(name, text.toString());
      return { name, text: withoutPreamble(text) };
    } catch (error) {
      return `${path}: ${(error as NodeJS.ErrnoException).code === 'ENOENT' ? 'no such file' : (error as Error).message}`;
    }
  }

  /** Returns an 8-digit hash of the files that were read. It does not depend on their folder. */
  digest(): string {
    const all = [...this.hashes].map((one) => one.join(' ')).sort();
    return createHash('sha256').update(all.join('\n')).digest('hex').slice(0, 8);
  }

  private nameOf(path: string): string {
    const own = withSlash(this.folder);
    return path.startsWith(own) ? path.slice(own.length) : path.slice(BUNDLED_FOLDER.length + 1);
  }

  /**
   * Returns the path of a file that has become empty since it was read, if any. An emptied file suggests a full disk or
   * an interrupted write rather than a new version.
   */
  emptied(): string | undefined {
    return [...this.nonEmpty].find(isEmpty);
  }
}

const BYTE_ORDER_MARK = Buffer.from('\ufeff');

/** Skips a byte order mark and turns a leading `#` line into a comment, as Lua's own file loader does. */
function withoutPreamble(text: Buffer): Buffer {
  const rest = text.indexOf(BYTE_ORDER_MARK) === 0 ? text.subarray(BYTE_ORDER_MARK.length) : text;
  return rest[0] === '#'.charCodeAt(0) ? Buffer.concat([Buffer.from('--'), rest]) : rest;
}

/** Returns true if the file exists and is inside the folder after resolving symbolic links. */
function isWithin(path: string, folder: string): boolean {
  try {
    return realpathSync(path).startsWith(withSlash(realpathSync(folder)));
  } catch {
    return false;
  }
}

/** Adds a trailing separator unless the path has one, as the root directory does. */
function withSlash(folder: string): string {
  return folder.endsWith(sep) ? folder : folder + sep;
}
