/** Helpers for testing stores: sample records, a store in a temporary directory, and a model of its contents. */
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import type {
  EntryRecord,
  IdentifiedRecord,
  Store,
  StoreBatch,
  StoreRecord,
} from '../../src/core/history/durable/store.js';
import type { Log, LogFields } from '../../src/core/ports.js';
import type { LevelStore, StoreOptions } from '../../src/storage/level-store.js';
import { openStore } from '../../src/storage/open-store.js';

export function temporaryDirectory(t: Test): string {
  const directory = mkdtempSync(join(tmpdir(), 'lumesh-storage-'));
  t.teardown(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export function entry(offset: number, data: string | Uint8Array = `message ${offset}`): EntryRecord {
  const binary = typeof data !== 'string';
  const bytes = binary ? data : new TextEncoder().encode(data);
  const time = 1_800_000_000_000 + offset;
  return {
    kind: 'entry',
    channel: 'orders',
    offset,
    key: '',
    by: 7,
    seq: offset,
    binary,
    data: bytes,
    headers: '',
    time,
  };
}

export interface LogLine extends LogFields {
  readonly level: string;
  readonly message: string;
}

export function logTo(lines: LogLine[]): Log {
  const at = (level: string) => (message: string, fields?: LogFields) => void lines.push({ ...fields, level, message });
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** Opens a real store. Its log lines are appended to `lines`. */
export function open(
  directory: string,
  lines: LogLine[] = [],
  settings: Partial<Pick<StoreOptions, 'minFreeBytes' | 'eraseSeconds'>> = {},
): Promise<LevelStore> {
  const meter = { count: () => undefined, observe: () => undefined };
  return openStore({ directory, minFreeBytes: 1, eraseSeconds: 600, ...settings, log: logTo(lines), meter });
}

/** Opens a store, reads it and closes it. */
export async function reopen(directory: string, lines: LogLine[] = []) {
  const store = await open(directory, lines);
  const { wasDamaged, records } = store.load();
  const contents = { wasDamaged, records: [...records] };
  await store.close();
  return contents;
}

export const write = (store: Store, batch: Partial<StoreBatch>): Promise<void> =>
  new Promise((resolve) => store.write({ added: [], removed: [], setAside: [], ...batch }, resolve));

/** Assigns IDs, and tracks the records that a store must hold. */
export class Model {
  readonly records = new Map<number, StoreRecord>();
  private lastId = 0;

  /** Returns a batch that adds the records and removes the `oldest` ones, and applies it to the model. */
  batch(records: readonly StoreRecord[], oldest = 0): StoreBatch {
    const added = records.map((record) => ({ id: ++this.lastId, record }));
    for (const { id, record } of added) this.records.set(id, record);
    const removed: number[] = [];
    for (const id of this.records.keys()) {
      if (removed.length === oldest) break;
      removed.push(id);
    }
    for (const id of removed) this.records.delete(id);
    return { added, removed, setAside: [] };
  }

  get contents(): IdentifiedRecord[] {
    return [...this.records].map(([id, record]) => ({ id, record }));
  }
}

/** Returns the relative paths of all files in a directory tree. */
export function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .sort();
}

/** Returns a hash of each file. Lock files are not opened, because closing one would release this process's lock. */
export function fingerprint(directory: string, isIncluded = (_name: string) => true): Record<string, string> {
  const hash = (name: string) =>
    name.endsWith('LOCK')
      ? ''
      : createHash('sha1')
          .update(readFileSync(join(directory, name)))
          .digest('hex');
  return Object.fromEntries(filesIn(directory).flatMap((name) => (isIncluded(name) ? [[name, hash(name)]] : [])));
}
