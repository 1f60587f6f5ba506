/** A store and its model, for tests of retry keys without index records. */
import type { Test } from 'tap';
import type { Head, LogOperation, StoredChannel } from '../../src/core/history/durable/model/store.js';
import { RETRY_KEY_PREFIX } from '../../src/core/idempotency/automatic-key.js';
import type { LevelStore } from '../../src/storage/level-store.js';
import { rangeOf } from '../../src/storage/records/keys.js';
import { Scan } from '../../src/storage/records/records.js';
import { temporaryDirectory } from '../support/directories.js';
import { Model } from './model.js';
import { entry, open, write } from './stores.js';

export const retryKey = (name: number | string): string => `${RETRY_KEY_PREFIX}${name}`;

/** Adds one chunk. The time of an entry is its offset. */
export const add = (from: number, length = 1, keyOf: (offset: number) => string = retryKey): LogOperation => ({
  kind: 'add',
  from,
  entries: Array.from({ length }, (_, i) => ({ ...entry(from + i), key: keyOf(from + i), time: from + i })),
});

/** Adds a chunk for each entry. */
export const addEach = (from: number, length: number): LogOperation[] =>
  Array.from({ length }, (_, i) => add(from + i));

export class KeyedStore {
  readonly model = new Model();
  readonly directory: string;
  store!: LevelStore;
  /** The number of synchronous reads since the last call of `readsOf`. */
  private reads = 0;

  constructor(
    t: Test,
    private readonly retryKeys = { windowSeconds: 300, filterBytes: 1_048_576 },
  ) {
    this.directory = temporaryDirectory(t);
    t.teardown(() => this.store.close());
  }

  /** Opens the store, or closes it and opens it again. Its time passes only through `passSeconds`. */
  async start(): Promise<this> {
    await this.store?.close();
    this.store = await open(this.directory, [], { retryKeys: this.retryKeys });
    const { database } = this.store;
    const getSync = database.getSync.bind(database);
    database.getSync = (key, options) => {
      this.reads++;
      return getSync(key, options);
    };
    return this;
  }

  async passSeconds(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) await this.store.tick();
  }

  /** Writes a batch. `inFlight` is called when the handle has the new head, but the database still has the old records. */
  async change(
    operations: LogOperation[],
    head: Partial<Head> = {},
    inFlight = (_: StoredChannel) => {},
  ): Promise<void> {
    const { store, model } = this;
    const change = model.change(store, 'orders', operations, { lastTime: 1e6, ...head });
    const reserve = store.maintenance.reserve;
    store.maintenance.reserve = () => void inFlight(change.stored);
    await Promise.race([write(store, { changes: [change] }), store.failed.then(() => Promise.reject(store.failure))]);
    store.maintenance.reserve = reserve;
  }

  find(key: string, since = 0): number | null {
    return this.store.findKey(this.store.open('orders'), key, since);
  }

  prefetch(keys: string[], since = 0): Promise<void> {
    return new Promise((resolve) => this.store.prefetchKeys(this.store.open('orders'), keys, resolve, since));
  }

  lookup(key: string, since = 0): string {
    return this.store.keyLookup(this.store.open('orders'), key, since);
  }

  /** Returns the offsets of the keys, and the number of blocking reads that finding them takes. */
  readsOf(keys: string[], since = 0): { offsets: (number | null)[]; reads: number } {
    const stored = this.store.open('orders');
    this.reads = 0;
    return { offsets: keys.map((key) => this.store.findKey(stored, key, since)), reads: this.reads };
  }

  /** Returns the offsets of the retained entries whose keys are not found there. */
  missed(stored = this.store.open('orders'), entries = this.model.contentsOf('orders')?.entries ?? []): number[] {
    return entries.filter(([offset, { key }]) => this.store.findKey(stored, key) !== offset).map(([offset]) => offset);
  }

  async indexRecords(): Promise<number> {
    let count = 0;
    for await (const page of new Scan(this.store.database, rangeOf('log')))
      count += page.filter(([key]) => key.toString('latin1', 8, 9) === 'i').length;
    return count;
  }
}
