/** The idempotency keys that this node holds as a replica, bounded by age and by memory. */
import { budgetBytes } from '../heap-shares.js';
import type { Tuning } from '../mesh-options.js';
import type { Position } from '../message/message.js';
import type { Clock } from '../ports.js';
import { KEY_RESERVATION_MS } from '../timeouts.js';
import { isAutomaticKey, isRetryKey } from './automatic-key.js';
import { type KeyResult, supersedes } from './key-result.js';

export interface UsedKey extends KeyResult {
  readonly channel: string;
  readonly key: string;
}

export interface StoredKey extends UsedKey {
  readonly expiresAt: number;
  /** The instance IDs of the replicas that are known to have been sent this key. */
  replicas: readonly number[];
}

/**
 * Tells whether a key still proves that its message was stored. A node without a disk keeps its keys while all nodes with
 * disks are stopped, and these may return from a backup that lacks the message. Only their logs can then recognize a retry.
 */
export type KeyValidity = (channel: string, position: Position | null) => 'valid' | 'outdated' | 'unknown';

/** Identifies one attempt of one process to reserve keys. */
export interface Claimant {
  readonly boot: number;
  readonly attempt: number;
}

/**
 * The result of reserving a key:
 * - `granted`: the key is now reserved for the claimant.
 * - `busy`: the key is reserved for another claimant, or the replica has too many reservations.
 * - An object: an earlier publish had this key.
 */
export type ClaimResult = 'granted' | 'busy' | KeyResult;

interface Reservation extends Claimant {
  readonly expiresAt: number;
}

/** The stored keys of one kind by ID, and their total size. */
interface KeyGroup {
  readonly keys: Map<string, StoredKey>;
  bytes: number;
}

/** The share of the limit that retry keys always get, in addition to the limit if necessary. */
const MIN_RETRY_SHARE = 0.1;
const MAX_RESERVATIONS = 262_144;
/** The approximate memory of a stored key, excluding its strings. */
const ENTRY_BYTES = 250;
const SUPPRESSION_BYTES = 40;
const SWEEP_MS = 1000;

/** A channel name cannot contain a space, so the result is unambiguous. */
const idOf = (channel: string, key: string): string => `${channel} ${key}`;
const sweepOf = ({ expiresAt }: StoredKey): number => Math.ceil(expiresAt / SWEEP_MS);
const sizeOf = ({ channel, key, suppressed }: UsedKey): number =>
  ENTRY_BYTES + (suppressed ? SUPPRESSION_BYTES : 0) + 2 * (channel.length + key.length);

export class KeyStore {
  /**
   * The application's keys, the keys of outbox rows and retry keys. A group never evicts an earlier one. A row can be retried
   * for much longer than a call. The groups and `reserved` are in insertion order, which is close to the order of expiry.
   */
  private readonly groups: readonly KeyGroup[] = Array.from({ length: 3 }, () => ({ keys: new Map(), bytes: 0 }));
  private readonly reserved = new Map<string, Reservation>();
  /** The IDs of the copied keys that expire before keys that were stored earlier, by the sweep that removes them. */
  private readonly unordered = new Map<number, Set<string>>();
  private latestExpiry = 0;
  private sweeping = false;

  constructor(
    private readonly clock: Pick<Clock, 'now' | 'after'>,
    private readonly limits: Pick<Tuning, 'idempotencyBytes' | 'subscriptionBytes'>,
    private readonly isAlive: (boot: number) => boolean,
    /** Called with the number of keys that were removed before their window ended. */
    private readonly evicted: (count: number) => void,
    private readonly validity: KeyValidity = () => 'valid',
  ) {}

  get size(): number {
    return this.groups.reduce((sum, { keys }) => sum + keys.size, 0);
  }

  get bytes(): number {
    return this.groups.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  *keys(): IterableIterator<StoredKey> {
    for (const { keys } of this.groups) yield* keys.values();
  }

  private groupOf(key: string): KeyGroup {
    return this.groups[isRetryKey(key) ? 2 : isAutomaticKey(key) ? 1 : 0];
  }

  find(channel: string, key: string): StoredKey | undefined {
    return this.findById(this.groupOf(key), idOf(channel, key));
  }

  private findById({ keys }: KeyGroup, id: string): StoredKey | undefined {
    const used = keys.get(id);
    return used !== undefined && this.isInEffect(used) ? used : undefined;
  }

  /** Returns the recorded result of a key, without the fields that only this store needs. */
  resultOf(channel: string, key: string): KeyResult | undefined {
    const used = this.find(channel, key);
    return used && { position: used.position, suppressed: used.suppressed };
  }

  private isInEffect({ channel, position, expiresAt }: StoredKey): boolean {
    return expiresAt > this.clock.now() && this.validity(channel, position) !== 'outdated';
  }

  reserve(channel: string, key: string, { boot, attempt }: Claimant): ClaimResult {
    const id = idOf(channel, key);
    const now = this.clock.now();
    // Most keys are new. Checking with `id` first avoids building and hashing that string twice.
    const result = this.findById(this.groupOf(key), id) && this.resultOf(channel, key);
    if (result !== undefined) return result;
    const held = this.reserved.get(id);
    if (held !== undefined && held.expiresAt > now && this.isAlive(held.boot)) return 'busy';
    if (held !== undefined) this.reserved.delete(id);
    if (this.reserved.size >= MAX_RESERVATIONS) return 'busy';
    this.reserved.set(id, { boot, attempt, expiresAt: now + KEY_RESERVATION_MS });
    this.sweepLater();
    return 'granted';
  }

  release(channel: string, key: string, { boot, attempt }: Claimant): void {
    const id = idOf(channel, key);
    const held = this.reserved.get(id);
    if (held?.boot === boot && held.attempt === attempt) this.reserved.delete(id);
  }

  /** Stores a key for `ttlMs`. A key that is already stored keeps its result and expiry, unless `used` supersedes it. */
  commit(used: UsedKey, ttlMs: number, replicas: readonly number[]): void {
    const { channel, key, position, suppressed } = used;
    const id = idOf(channel, key);
    const now = this.clock.now();
    this.reserved.delete(id);
    if (ttlMs <= 0) return;
    const group = this.groupOf(key);
    const before = group.keys.get(id);
    if (before !== undefined && this.isInEffect(before) && !supersedes(used, before)) return;
    if (before !== undefined) this.remove(id, before);
    const stored = { channel, key, position, suppressed, expiresAt: now + ttlMs, replicas };
    group.keys.set(id, stored);
    group.bytes += sizeOf(stored);
    this.indexIfUnordered(id, stored);
    if (this.bytes > this.limits.idempotencyBytes) this.evict(now);
    this.sweepLater();
  }

  private indexIfUnordered(id: string, stored: StoredKey): void {
    this.latestExpiry = Math.max(this.latestExpiry, stored.expiresAt);
    if (stored.expiresAt > this.latestExpiry - SWEEP_MS) return;
    const ids = this.unordered.get(sweepOf(stored)) ?? new Set();
    this.unordered.set(sweepOf(stored), ids.add(id));
  }

  /**
   * Automatic keys use the memory that the earlier groups leave free. An outbox row needs as much protection as an
   * application's key, so that group may also use the whole limit a second time, up to the keys' share of the heap.
   */
  private evict(now: number): void {
    const [application, outbox, retry] = this.groups;
    const limit = this.limits.idempotencyBytes;
    const outboxBytes = Math.min(limit, budgetBytes('idempotency', this.limits));
    this.evictFrom(application, limit, now);
    this.evictFrom(outbox, Math.max(limit - application.bytes, outboxBytes), now);
    this.evictFrom(retry, Math.max(limit - application.bytes - outbox.bytes, MIN_RETRY_SHARE * limit), now);
  }

  /** Frees 1% more than necessary, because restarting the iteration of a Map for every key would take quadratic time. */
  private evictFrom(group: KeyGroup, maxBytes: number, now: number): void {
    if (group.bytes <= maxBytes) return;
    let early = 0;
    for (const [id, stored] of group.keys) {
      if (group.bytes <= 0.99 * maxBytes) break;
      if (stored.expiresAt > now) early++;
      this.remove(id, stored);
    }
    if (early > 0) this.evicted(early);
  }

  private remove(id: string, stored: StoredKey): void {
    const group = this.groupOf(stored.key);
    group.keys.delete(id);
    group.bytes -= sizeOf(stored);
    const ids = this.unordered.get(sweepOf(stored));
    if (ids?.delete(id) && ids.size === 0) this.unordered.delete(sweepOf(stored));
  }

  private sweepLater(): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.clock.after(SWEEP_MS, () => this.sweep());
  }

  private sweep(): void {
    const now = this.clock.now();
    for (const { keys } of this.groups) {
      for (const [id, stored] of keys) {
        if (stored.expiresAt > now) break;
        this.remove(id, stored);
      }
    }
    for (const [sweep, ids] of this.unordered) {
      if (sweep * SWEEP_MS > now) continue;
      for (const id of ids) this.remove(id, this.groups.find(({ keys }) => keys.has(id))!.keys.get(id)!);
    }
    for (const [id, { expiresAt }] of this.reserved) {
      if (expiresAt > now) break;
      this.reserved.delete(id);
    }
    this.sweeping = false;
    if (this.size + this.reserved.size > 0) this.sweepLater();
  }
}
