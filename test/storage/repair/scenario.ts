/** Writes a real store as a single node does, remembers every version of its records, and damages it. */
import { deepStrictEqual, strictEqual } from 'node:assert';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { Pending } from '../../../src/core/history/consumers/pools/pending.js';
import { encodeRecord } from '../../../src/core/history/consumers/record.js';
import { NO_MARKS } from '../../../src/core/history/durable/model/deletions.js';
import type { EntryRecord, Head, LogOperation, NodeRecord } from '../../../src/core/history/durable/model/store.js';
import { isTombstone, withTargets } from '../../../src/core/message/erasure.js';
import { type Database, openDatabase } from '../../../src/storage/files/database.js';
import type { LevelStore } from '../../../src/storage/level-store.js';
import { repairDirectory } from '../../../src/storage/offline/repair/repair-directory.js';
import type { RepairOptions } from '../../../src/storage/offline/repair/report.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { FIRST_KEY, LAST_KEY } from '../../../src/storage/records/keys.js';
import { temporaryDirectory } from '../../support/directories.js';
import { type ChannelContents, contentsOf, Model } from '../model.js';
import { entry, filesIn, fingerprint, NODE_RECORD, open, write } from '../stores.js';

/** All records of a database, by their keys in hexadecimal. */
export type Records = ReadonlyMap<string, Buffer>;

export function nodeWith(nodeIds: readonly string[], number = 5): NodeRecord {
  const voters = nodeIds.map((nodeId, i) => ({ nodeId, diskId: `d${i + 1}` }));
  const members = voters.map((disk) => ({ ...disk, zone: disk.nodeId }));
  const settled = { number, members, voters, replicas: 3, minMembers: 1 };
  return { ...NODE_RECORD, rosters: { clusterId: 'c1', settled, unsettled: [], forgotten: [] } };
}

export const textOf = ({ data }: EntryRecord): string => Buffer.from(data).toString();
export const messagesOf = (contents: ChannelContents | undefined): string[] =>
  contents?.entries.filter(([, one]) => !isTombstone(one)).map(([, one]) => textOf(one)) ?? [];

export class Scenario {
  readonly model = new Model();
  /** The payloads of the messages that were purged or erased. */
  readonly removed = new Set<string>();
  store!: LevelStore;
  private readonly published = new Map<string, string[]>();
  private count = 0;

  private constructor(readonly directory: string) {}

  static async start(t: Test, node = nodeWith(['node-1']), directory = temporaryDirectory(t)): Promise<Scenario> {
    const scenario = new Scenario(directory);
    await scenario.open();
    await write(scenario.store, { node });
    return scenario;
  }

  /** Each opening converts the write-ahead log to a table. Only `sweep` sweeps the store. */
  async open(): Promise<void> {
    this.store = await open(this.directory);
  }

  async restart(): Promise<void> {
    await this.store.close();
    await this.open();
  }

  contents(channel: string): ChannelContents | undefined {
    return this.model.contents.find((one) => one.channel === channel);
  }

  change(channel: string, operations: readonly LogOperation[], fields: Partial<Head> | null = {}): Promise<void> {
    const head = fields && {
      term: 5,
      epochHistory: [{ epoch: 'abc-50000001', from: 1, unverified: false }],
      ...fields,
    };
    return write(this.store, { changes: [this.model.change(this.store, channel, operations, head)] });
  }

  /** Appends one chunk of keyed messages, whose payloads are numbered from 1 in the whole store. */
  publish(channel: string, count = 1, { size = 1000, padding = 0 } = {}): Promise<void> {
    const texts = Array.from({ length: count }, () => `m${++this.count}${'.'.repeat(padding)}`);
    this.published.set(channel, [...(this.published.get(channel) ?? []), ...texts]);
    const { firstOffset = 1, lastOffset = 0 } = this.contents(channel)?.head ?? {};
    const entries = texts.map((text, i) => ({ ...entry(lastOffset + 1 + i, text), key: `key-${text.split('.')[0]}` }));
    const committed = lastOffset + count;
    const fields = { firstOffset: Math.max(firstOffset, committed - size + 1), committed, size };
    return this.change(channel, [{ kind: 'add', from: lastOffset + 1, entries }], fields);
  }

  append(channel: string, entries: readonly Partial<EntryRecord>[], more: readonly LogOperation[] = []): Promise<void> {
    const from = (this.contents(channel)?.head.lastOffset ?? 0) + 1;
    const add = { kind: 'add', from, entries: entries.map((one, i) => ({ ...entry(from + i, ''), ...one })) } as const;
    return this.change(channel, [add, ...more], { committed: from + entries.length - 1, revision: more.length });
  }

  purge(channel: string): Promise<void> {
    for (const text of this.published.get(channel) ?? []) this.removed.add(text);
    const { lastOffset = 0, marks = NO_MARKS } = this.contents(channel)?.head ?? {};
    return this.change(channel, [], { firstOffset: lastOffset + 1, marks: { ...marks, purgedBefore: lastOffset + 1 } });
  }

  async delete(channel: string): Promise<void> {
    await this.purge(channel);
    await this.change(channel, [], null);
  }

  erase(channel: string, target: number): Promise<void> {
    const { head, entries } = this.contents(channel)!;
    const offset = head.lastOffset + 1;
    this.removed.add(textOf(entries.find(([at]) => at === target)![1]));
    const eraser = { ...entry(offset, `e${++this.count}`), headers: withTargets('', offset, [target]) };
    const marks = { ...(head.marks ?? NO_MARKS), lastErasure: offset };
    const operations: LogOperation[] = [
      { kind: 'add', from: offset, entries: [eraser] },
      { kind: 'erase', offsets: [target] },
    ];
    return this.change(channel, operations, { committed: offset, marks });
  }

  /** Stores a consumer that has acknowledged all messages, or deletes it. A large one splits the attachments. */
  consume(channel: string, name: string, state: 'small' | 'large' | 'deleted' = 'small'): Promise<void> {
    const { lastOffset: offset = 0, revision = 0 } = this.contents(channel)?.head ?? {};
    const holder = state === 'large' ? 'h'.repeat(5000) : undefined;
    const times = { resetAt: 0, usedAt: ++this.count };
    const record = { kind: 'pull', offset, epoch: 'abc-50000001', start: 0, holder, pending: new Pending() } as const;
    const value = state === 'deleted' ? null : encodeRecord({ ...record, ...times });
    return this.change(channel, [{ kind: 'attach', name: `consumer/${name}/`, value }], { revision: revision + 1 });
  }

  sweep(): Promise<void> {
    return this.store.maintenance.sweeper.sweep();
  }

  compact(): Promise<void> {
    return this.store.database.compactRange(FIRST_KEY, LAST_KEY);
  }

  async records(): Promise<Records> {
    const all = await this.store.database.iterator().all();
    return new Map(all.map(([key, value]) => [key.toString('hex'), value]));
  }

  /** Closes the store, and gives records the values that they had in `records`. */
  async revert(records: Records, ...keys: Buffer[]): Promise<void> {
    await this.store.close();
    await tamper(this.directory, async (database) => {
      for (const key of keys) {
        const value = records.get(key.toString('hex'));
        await (value === undefined ? database.del(key) : database.put(key, value));
      }
    });
  }

  lose(...keys: Buffer[]): Promise<void> {
    return this.revert(new Map(), ...keys);
  }
}

/** Changes the database through LevelDB, so that its own checksums are correct. */
export async function tamper(directory: string, change: (database: Database) => Promise<unknown>): Promise<void> {
  const database = await openDatabase(join(directory, 'db'));
  await change(database).finally(() => database.close());
}

export const databaseFiles = (directory: string, pattern: RegExp): string[] =>
  filesIn(directory)
    .filter((name) => name.startsWith('db/') && pattern.test(name))
    .map((name) => join(directory, name));

/** Flips a bit in the last occurrence of some bytes in the newest file that has them. */
export function flipIn(directory: string, bytes: string | Buffer): void {
  const path = databaseFiles(directory, /\.(ldb|log)$/).findLast((one) => readFileSync(one).includes(bytes))!;
  const file = readFileSync(path);
  file[file.lastIndexOf(bytes) + 1] ^= 1;
  writeFileSync(path, file);
}

/** Repairs a directory, and checks that it stays unchanged and that the result is intact. Returns the result's contents. */
export async function repair(t: Test, source: string, options: RepairOptions = {}) {
  const [target, before] = [join(temporaryDirectory(t), 'repaired'), fingerprint(source)];
  const [report] = await repairDirectory(source, target, options).finally(() =>
    deepStrictEqual(fingerprint(source), before),
  );
  strictEqual((await verifyStore(target)).damage, null);
  const store = await open(target);
  const channels = await contentsOf(store);
  for (const { channel, entries } of channels)
    for (const [offset, { key }] of entries)
      if (key !== '') strictEqual(store.findKey(store.open(channel), key), offset);
  await store.close();
  const of = (name: string): ChannelContents => channels.find(({ channel }) => channel === name)!;
  return { report, target, channels, node: store.node, of, messages: (name: string) => messagesOf(of(name)) };
}
