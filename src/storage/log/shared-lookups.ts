/**
 * Looks up records in the thread pool. Each call to the pool takes an iteration of the event loop, so the waiting lookups
 * share one. Otherwise, a busy node could serve only a few returning clients per second.
 */
import { Fifo } from '../../core/util/fifo.js';
import type { Database } from '../files/database.js';
import type { FoundRecords } from '../records/records.js';
import { LookupLimit } from './lookup-limit.js';

/** A call takes no further lookups once it has this many keys. They all wait for its last key. */
const KEYS_PER_CALL = 256;
/** A call takes no further lookups once the values of its keys could add up to this many bytes. */
const BYTES_PER_CALL = 16_777_216;

interface Lookup {
  readonly keys: Buffer[];
  readonly maxBytes: number;
  resolve(values: Promise<FoundRecords>): void;
}

export class SharedLookups {
  /** The core limits its outstanding reads. One call is queued or running at a time, so scans keep a thread. */
  private readonly waiting = new Fifo<Lookup>();
  private readonly limit: LookupLimit;
  private isRunning = false;

  constructor(
    database: Database,
    private readonly schedule: (call: () => Promise<void>) => Promise<void>,
  ) {
    this.limit = new LookupLimit(database);
  }

  /** Resolves with the values of the keys, all from one state. `maxBytes` is the largest total size that they can have. */
  fetch(keys: Buffer[], maxBytes: number): Promise<FoundRecords> {
    return new Promise((resolve) => {
      this.waiting.push({ keys, maxBytes, resolve });
      if (!this.isRunning) void this.run();
    });
  }

  private async run(): Promise<void> {
    this.isRunning = true;
    while (this.waiting.length > 0) await this.schedule(() => this.fetchWaiting());
    this.isRunning = false;
  }

  /**
   * Fetches each key once, because many clients can read the same large entries. An error rejects the lookups of this
   * call only.
   */
  private async fetchWaiting(): Promise<void> {
    const keys: Buffer[] = [];
    const positions = new Map<string, number>();
    const include = (key: Buffer): number => {
      const name = key.toString('latin1');
      if (!positions.has(name)) {
        positions.set(name, keys.length);
        keys.push(key);
      }
      return positions.get(name)!;
    };
    const lookups = new Map<Lookup, number[]>();
    const maxKeys = this.limit.keys;
    let [requested, bytes] = [0, 0];
    while (this.waiting.length > 0 && requested < KEYS_PER_CALL && keys.length < maxKeys && bytes < BYTES_PER_CALL) {
      const [lookup, earlierKeys] = [this.waiting.shift()!, keys.length];
      lookups.set(lookup, lookup.keys.map(include));
      requested += lookup.keys.length;
      if (keys.length > earlierKeys) bytes += lookup.maxBytes;
    }
    const fetching = this.limit.fetch(keys);
    for (const [lookup, indexes] of lookups) lookup.resolve(fetching.then((values) => indexes.map((i) => values[i])));
    await Promise.allSettled([fetching]);
  }
}
