/** The idempotency keys that this node holds as a replica, bounded by age and by memory. */
import type { Tuning } from '../mesh-options.js';
import type { Position } from '../message/message.js';
import type { Clock } from '../ports.js';
import { KEY_RESERVATION_MS } from '../timeouts.js';
import { isRetryKey } from './automatic-key.js';

/** The key of an accepted publish. `position` is null if the message was not stored in a history. */
export interface UsedKey {
  readonly channel: string;
  readonly key: string;
  readonly position: Position | null;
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
export type ClaimResult = 'granted' | 'busy' | { readonly position: Position | null };

interface Reservation extends Claimant {
  readonly expiresAt: number;
}

/** The stored keys of one kind by ID, and their total size. */
interface KeyGroup {
  readonly keys: Map<string, StoredKey>;
  bytes: number;
}

/**
 * Retry keys use the memory that the application's keys leave free, and never evict those. They always get this share of
 * the limit, in addition to it if necessary, so that retries stay protected.
 */
const MIN_RETRY_SHARE = 0.1;
const MAX_RESERVATIONS = 262_144;
/** The approximate memory of a stored key, excluding its strings. */
const ENTRY_BYTES = 250;
const SWEEP_MS = 1000;

/** A channel name cannot contain a space, so the result is unambiguous. */
const idOf = (channel: string, key: string): string => `${channel} ${key}`;
const sweepOf = ({ expiresAt }: StoredKey): number => Math.ceil(expiresAt / SWEEP_MS);
const sizeOf = ({ channel, key }: UsedKey): number => ENTRY_BYTES + 2 * (channel.length + key.length);

export class KeyStore {
  /** These three collections are in insertion order, which is close to the order of expiry. */
  private readonly application: KeyGroup = { keys: new Map(), bytes: 0 };
  private readonly retry: KeyGroup = { keys: new Map(), bytes: 0 };
  private readonly reserved = new Map<string, Reservation>();
  /** The IDs of the copied keys that expire before keys that were stored earlier, by the sweep that removes them. */
  private readonly unordered = new Map<number, Set<string>>();
  private latestExpiry = 0;
  private sweeping = false;

  constructor(
    private readonly clock: Pick<Clock, 'now' | 'after'>,
    private readonly limits: Pick<Tuning, 'idempotencyBytes'>,
    private readonly isAlive: (boot: number) => boolean,
    /** Called with the number of keys that were removed before their window ended. */
    private readonly evicted: (count: number) => void,
    private readonly validity: KeyValidity = () => 'valid',
  ) {}

  get size(): number {
    return this.application.keys.size + this.retry.keys.size;
  }

  get bytes(): number {
    return this.application.bytes + this.retry.bytes;
  }

  *keys(): IterableIterator<StoredKey> {
    yield* this.application.keys.values();
    yield* this.retry.keys.values();
  }

  private groupOf(key: string): KeyGroup {
    return isRetryKey(key) ? this.retry : this.application;
  }

  find(channel: string, key: string): StoredKey | undefined {
    const used = this.groupOf(key).keys.get(idOf(channel, key));
    return used !== undefined && this.isInEffect(used) ? used : undefined;
  }

  private isInEffect({ channel, position, expiresAt }: StoredKey): boolean {
    return expiresAt > this.clock.now() && this.validity(channel, position) !== 'outdated';
  }

  reserve(channel: string, key: string, claimant: Claimant): ClaimResult {
    const id = idOf(channel, key);
    const now = this.clock.now();
    const used = this.find(channel, key);
    if (used !== undefined) return { position: used.position };
    const held = this.reserved.get(id);
    if (held !== undefined && held.expiresAt > now && this.isAlive(held.boot)) return 'busy';
    this.reserved.delete(id);
    if (this.reserved.size >= MAX_RESERVATIONS) return 'busy';
    this.reserved.set(id, { ...claimant, expiresAt: now + KEY_RESERVATION_MS });
    this.sweepLater();
    return 'granted';
  }

  release(channel: string, key: string, { boot, attempt }: Claimant): void {
    const id = idOf(channel, key);
    const held = this.reserved.get(id);
    if (held?.boot === boot && held.attempt === attempt) this.reserved.delete(id);
  }

  /** Stores a key for `ttlMs`. A key that is already stored keeps its position and expiry. */
  commit({ channel, key, position }: UsedKey, ttlMs: number, replicas: readonly number[]): void {
    const id = idOf(channel, key);
    const now = this.clock.now();
    this.reserved.delete(id);
    if (ttlMs <= 0) return;
    const group = this.groupOf(key);
    const before = group.keys.get(id);
    if (before !== undefined && this.isInEffect(before)) return;
    if (before !== undefined) this.remove(id, before);
    const stored = { channel, key, position, expiresAt: now + ttlMs, replicas };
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

  private evict(now: number): void {
    const limit = this.limits.idempotencyBytes;
    this.evictFrom(this.application, limit, now);
    this.evictFrom(this.retry, Math.max(limit - this.application.bytes, MIN_RETRY_SHARE * limit), now);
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
    for (const { keys } of [this.application, this.retry]) {
      for (const [id, stored] of keys) {
        if (stored.expiresAt > now) break;
        this.remove(id, stored);
      }
    }
    for (const [sweep, ids] of this.unordered) {
      if (sweep * SWEEP_MS > now) continue;
      for (const id of ids) this.remove(id, this.application.keys.get(id) ?? this.retry.keys.get(id)!);
    }
    for (const [id, { expiresAt }] of this.reserved) {
      if (expiresAt > now) break;
      this.reserved.delete(id);
    }
    this.sweeping = false;
    if (this.size + this.reserved.size > 0) this.sweepLater();
  }
}
