/** Helpers for testing stores: sample entries, and a store in a temporary directory. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { EntryRecord, NodeRecord, Store, StoreBatch } from '../../src/core/history/durable/model/store.js';
import type { Log, LogFields } from '../../src/core/ports.js';
import type { LevelStore } from '../../src/storage/level-store.js';
import { type OpenOptions, openStore } from '../../src/storage/open-store.js';
import { contentsOf } from './model.js';

export const NODE_RECORD: NodeRecord = {
  nodeId: 'node-1',
  diskId: 'd1',
  replacesDamaged: false,
  rosters: null,
  ancestry: null,
  clock: null,
  isRetired: false,
  isRestored: false,
  wasBypassed: false,
};

export function entry(offset: number, data: string | Uint8Array = `message ${offset}`): EntryRecord {
  const binary = typeof data !== 'string';
  const bytes = binary ? data : new TextEncoder().encode(data);
  const time = 1_800_000_000_000 + offset;
  return { key: '', by: 7, seq: offset, binary, data: bytes, headers: '', time };
}

export interface LogLine extends LogFields {
  readonly level: string;
  readonly message: string;
}

export function logTo(lines: LogLine[]): Log {
  const at = (level: string) => (message: string, fields?: LogFields) => void lines.push({ ...fields, level, message });
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

type Settings = Partial<OpenOptions>;

/** Opens a real store without a timer, so the test decides when it ticks. Its log lines are appended to `lines`. */
export function open(directory: string, lines: LogLine[] = [], settings: Settings = {}): Promise<LevelStore> {
  const meter = { count: () => undefined, observe: () => undefined };
  return openStore({
    directory,
    minFreeBytes: 1,
    eraseSeconds: 600,
    headCacheBytes: 1024,
    retryKeys: { windowSeconds: 300, filterBytes: 1_048_576 },
    schedule: () => () => undefined,
    ...settings,
    log: logTo(lines),
    meter,
  });
}

/** Opens a store, reads it and closes it. */
export async function reopen(directory: string, lines: LogLine[] = [], settings: Settings = {}) {
  const store = await open(directory, lines, settings);
  const contents = { wasDamaged: store.wasDamaged, channels: await contentsOf(store) };
  await store.close();
  return contents;
}

export const write = (store: Store, batch: Partial<StoreBatch>): Promise<void> =>
  new Promise((resolve) => store.write({ node: null, changes: [], ...batch }, resolve));

/** Runs the maintenance that is due. The first tick may only join the work that an earlier one began. */
export async function maintain(store: LevelStore): Promise<void> {
  await store.tick();
  await store.tick();
}

/** Returns true if a file has this text. Lock files are not read, because closing one would release this process's lock. */
export const holdsText = (directory: string, text: string): boolean =>
  filesIn(directory).some((name) => !name.endsWith('LOCK') && readFileSync(join(directory, name)).includes(text));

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
