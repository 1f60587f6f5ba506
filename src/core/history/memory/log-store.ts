/**
 * Holds this node's logs, one per history channel, as leader or replica. Retention is limited by the channel's
 * policy (size and TTL) and by the node's `historyBytes`. memory/replica.ts and leader/leader.ts decide who
 * may change a log.
 */

import { invariant } from '../../../errors.js';
import { nameBytes } from '../../channels/channel-name.js';
import type { Epoch, StoredEntry } from '../../frames/history.js';

import { budgetBytes } from '../../heap-shares.js';
import type { HistoryRule, Tuning } from '../../mesh-options.js';
import type { Clock, Meter } from '../../ports.js';
import { Fifo } from '../../util/fifo.js';
import { BLOCK_BYTES, BlockAllocator } from '../log/block-allocator.js';
import { BlockCursor } from '../log/block-cursor.js';
import { ChannelLog, type RetentionRule } from '../log/channel-log.js';
import { EntryLog } from '../log/entry-log.js';
import { withFormerPositions } from '../log/former-positions.js';
import { canTrimOldest } from '../log/retention.js';
import { IdleLogPacker, type PackerDeps } from './idle-logs.js';
import { MapMemory } from './map-memory.js';
import { Shrinker } from './shrinker.js';

/** The approximate memory overhead of a log's name. */
const LOG_BYTES = 100;
/** The approximate heap memory of an internal log, which is never packed. */
const INTERNAL_LOG_BYTES = 1000;
/** Unused logs are kept while all names together need less memory than this. */
const MIN_NAMES_BYTES = 4 * 1024 * 1024;
/** A written log moves to the end of the eviction order at most once in this interval. */
const ORDER_MS = 1000;
/** Each eviction must skip all emptied logs. It frees memory down to this share of `historyBytes`, so that it runs rarely. */
const EVICT_TO_SHARE = 0.99;
const SWEEP_MS = 1000;
/**
 * The maximum number of logs that one sweep step visits. Compressing a log counts as several visits. If the store
 * holds more logs than this, steps run every `FAST_SWEEP_MS`.
 */
const SWEEP_LOGS = 500;
const FAST_SWEEP_MS = 50;
/** Compressing this many bytes counts as visiting one log, which limits compression to about 5% of the time. */
const COMPRESS_BYTES_PER_VISIT = 128;
/** The cost of setting up the compressor, which dominates for small logs. */
const VISITS_PER_COMPRESSION = 12;

/** The TTL of an internal log that must be kept. Such a log is never expired or evicted. */
export const FOREVER = Number.MAX_SAFE_INTEGER;

/** Returns true if the consumer of an internal log, such as a presence hook, has yet to receive some of its entries. */
const hasUndeliveredEvents = ({ notifyOffset, lastOffset }: ChannelLog): boolean =>
  notifyOffset > 0 && notifyOffset <= lastOffset;

export type StreamLimits = Pick<
  Tuning,
  | 'subscriptionBytes'
  | 'historyBytes'
  | 'historyMetaTtlMs'
  | 'historyAwakeMs'
  | 'historyCompressMs'
  | 'historyRecent'
  | 'publishTimeoutMs'
>;

export interface StreamDeps extends PackerDeps {
  /** Called after a log has been dropped. */
  dropped(channelLog: ChannelLog): void;
  /** Returns true if the channel has a subscriber on any node. */
  hasSubscribers(channel: string): boolean;
  isInternal(name: string): boolean;
}

/**
 * Returns true while other nodes' reports of the log are unprocessed. Dropping such a log would cancel its takeover and
 * free no memory, because the reports keep it in the store.
 */
const isBeingTransferred = ({ replicaReports }: ChannelLog): boolean => replicaReports !== null;

export class LogStore {
  /** The number of entries in all logs. */
  entries = 0;
  /** The part of `historyBytes` that durable channels use. */
  reservedBytes = 0;
  /**
   * The logs, least recently written first (see `ORDER_MS`). A number is the address of a packed log
   * (idle-logs.ts).
   */
  private readonly byName = new Map<string, ChannelLog | number>();
  /** The logs that are not packed. */
  private readonly unpacked = new Set<ChannelLog>();
  /** The logs that are candidates for packing. `packBudget` is how many of them to check at the end of the tick. */
  private readonly packQueue = new Fifo<ChannelLog>();
  private packBudget = 0;
  /** The cursor and allocator that all logs share. */
  private readonly cursor = new BlockCursor(new BlockAllocator());
  readonly packer: IdleLogPacker;
  readonly maps: MapMemory;
  readonly shrinker: Shrinker;
  /** The memory of `byName`, which lives in the JavaScript heap. */
  private namesBytes = 0;
  /** The value of `namesBytes` at which `evictNames` runs again. */
  private nextEvictionBytes = 0;
  /** The number of internal logs that were created since `evictVacant` last ran. */
  private newInternal = 0;
  private sweeping = false;
  private evicting = false;
  private sweep: Iterator<[string, ChannelLog | number]> | null = null;
  /** The number of logs left in the current sweep. */
  private unswept = 0;

  constructor(
    private readonly clock: Clock,
    private readonly meter: Meter,
    private readonly limits: StreamLimits,
    private readonly ruleOf: (channel: string) => HistoryRule | null,
    private readonly deps: StreamDeps,
  ) {
    this.packer = new IdleLogPacker(this.cursor, deps);
    this.maps = new MapMemory(limits, (name) => ruleOf(name)?.map?.clients.includes('set') ?? false);
    this.shrinker = new Shrinker(clock, meter, limits, this.cursor.blocks, {
      bytes: () => this.bytes,
      fixedBytes: () => this.maps.bytes + this.namesBytes + this.size * BLOCK_BYTES,
      names: () => this.names(),
      hasEntries: (name) => this.hasEntries(name),
      visit: (name, change) => this.visit(name, change),
      evictOldest: (channelLog) => this.evictOldest(channelLog),
    });
  }

  get size(): number {
    return this.byName.size;
  }
  /** The approximate memory used by all logs. */
  get bytes(): number {
    return this.cursor.blocks.size + this.namesBytes;
  }
  /** Like `bytes`, but with the unused parts of the pages. */
  get allocatedBytes(): number {
    return this.bytes + this.cursor.blocks.freeBytes;
  }
  names(): string[] {
    return [...this.byName.keys()];
  }
  /** True if any log has an epoch history. */
  get holdsAny(): boolean {
    for (const slot of this.byName.values()) if (typeof slot === 'number' || slot.epochHistory.length > 0) return true;
    return false;
  }
  awake(): ChannelLog[] {
    return [...this.unpacked];
  }

  /** Returns true if the log is packed and the current view requires no change to it. */
  isPackedUpToDate(name: string): boolean {
    const slot = this.byName.get(name);
    return typeof slot === 'number' && this.packer.isUpToDate(name, slot);
  }
  /**
   * Returns a copy of the metadata of a packed log that this node does not lead, or undefined for any other log.
   * The log stays packed, so the copy must not be modified.
   */
  peekUnled(name: string): ChannelLog | undefined {
    const address = this.byName.get(name);
    if (typeof address !== 'number' || this.packer.peek(address).replicaSet !== 0) return undefined;
    const copy = this.blank(name);
    this.packer.read(copy, address);
    return copy;
  }

  /** Returns true if the log has entries, without unpacking it. */
  hasEntries(name: string): boolean {
    return this.entriesIn(this.byName.get(name)) > 0;
  }

  find(name: string): ChannelLog | undefined {
    const slot = this.byName.get(name);
    return typeof slot === 'number' ? this.unpack(name, slot) : slot;
  }
  get(name: string): ChannelLog {
    let channelLog = this.find(name);
    if (channelLog === undefined) {
      channelLog = this.blank(name);
      channelLog.touchedAt = this.clock.now();
      const rule = this.ruleOf(name);
      if (rule !== null) this.applyRule(channelLog, rule);
      this.byName.set(name, channelLog);
      this.unpacked.add(channelLog);
      this.schedulePack(channelLog);
      this.sweepLater();
      if (channelLog.isInternal && ++this.newInternal === Math.ceil(this.vacantLimit / 10))
        this.clock.defer(() => this.evictVacant());
      this.namesBytes += LOG_BYTES + nameBytes(name);
      if (this.namesBytes > Math.max(this.unusedLimit, this.nextEvictionBytes)) {
        this.nextEvictionBytes = Number.POSITIVE_INFINITY;
        this.clock.defer(() => this.evictNames());
      }
    }
    return channelLog;
  }

  /** Returns an empty log without adding it to the store. */
  blank(name: string): ChannelLog {
    return new ChannelLog(name, new EntryLog(this.cursor), this.deps.isInternal(name));
  }

  // ── packing ──

  private unpack(name: string, address: number): ChannelLog {
    const channelLog = this.blank(name);
    this.packer.unpack(channelLog, address);
    this.byName.set(name, channelLog);
    this.unpacked.add(channelLog);
    // A recently used log stays unpacked until the sweep finds it idle.
    if (channelLog.touchedAt <= this.clock.now() - this.limits.historyAwakeMs) this.schedulePack(channelLog);
    return channelLog;
  }

  private entriesIn(slot: ChannelLog | number | undefined): number {
    return typeof slot === 'number' ? this.packer.peek(slot).entries : (slot?.log.length ?? 0);
  }

  /** Calls `change` with the log. A packed log stays packed, because the objects of many logs would fill the heap. */
  private visit(name: string, change: (channelLog: ChannelLog) => void): void {
    const slot = this.byName.get(name);
    if (typeof slot === 'number') this.byName.set(name, this.packer.repack(this.blank(name), slot, change));
    else if (slot !== undefined) change(slot);
  }

  /** Schedules the log to be packed as soon as it has no pending work. */
  private schedulePack(channelLog: ChannelLog): void {
    this.packQueue.push(channelLog);
    if (this.packBudget === 0) this.clock.defer(this.packQueued);
    this.packBudget += 2;
  }

  private readonly packQueued = (): void => {
    const { packQueue } = this;
    for (let left = Math.min(this.packBudget, packQueue.length); left > 0; left--) {
      const channelLog = packQueue.shift()!;
      if (this.unpacked.has(channelLog) && !this.pack(channelLog)) packQueue.push(channelLog);
    }
    this.packBudget = 0;
  };

  /** Packs the log if possible. The sweep visits it at `latest`, or earlier if something expires. */
  private pack(channelLog: ChannelLog, latest = this.clock.now() + this.limits.historyCompressMs): boolean {
    if (!this.packer.canPack(channelLog)) return false;
    this.byName.set(channelLog.name, this.packer.pack(channelLog, Math.min(latest, this.nextAt(channelLog))));
    this.unpacked.delete(channelLog);
    return true;
  }

  /**
   * Returns the time at which the oldest entry expires or, if the log is empty, at which the log itself expires. A
   * compressed log expires all at once, with its newest entry.
   */
  private nextAt({ log, ttlMs, touchedAt }: ChannelLog): number {
    if (log.length === 0) return touchedAt + this.limits.historyMetaTtlMs;
    return (log.isCompressed ? touchedAt : log.firstAt) + ttlMs;
  }

  applyRule(channelLog: ChannelLog, { size, ttlMs }: RetentionRule): void {
    if (size === 0) return;
    channelLog.maxEntries = size;
    channelLog.ttlMs = ttlMs;
  }

  /** Appends an entry and returns its offset. */
  append(channelLog: ChannelLog, entry: StoredEntry): number {
    const now = this.clock.now();
    const offset = ++channelLog.lastOffset;
    const before = this.cursor.blocks.size;
    channelLog.log.push(offset, entry, now - entry.ageMs);
    this.entries++;
    this.touch(channelLog, now);
    this.trim(channelLog, now);
    this.maps.update(channelLog, this.cursor.blocks.size - before);
    if (this.bytes + this.reservedBytes > this.limits.historyBytes && !this.evicting) {
      this.evicting = true;
      this.clock.defer(() => this.evict());
    }
    this.shrinker.check();
    return offset;
  }

  private touch(channelLog: ChannelLog, now: number): void {
    channelLog.touchedAt = now;
    if (now - channelLog.latestAt < ORDER_MS) return;
    channelLog.latestAt = now;
    this.byName.delete(channelLog.name);
    this.byName.set(channelLog.name, channelLog);
  }

  store(channelLog: ChannelLog, entries: readonly StoredEntry[]): void {
    for (const entry of entries) this.append(channelLog, entry);
  }

  /** Replaces the epoch history and keeps only the entries up to `base`. The next entry gets offset `from`. */
  resetLog(channelLog: ChannelLog, epochHistory: readonly Epoch[], base: number, from: number): void {
    invariant(
      channelLog.leaderState === null || from > channelLog.leaderState.committed,
      "a leader's offsets never go back",
    );
    const { log } = channelLog;
    const { length } = log;
    if (base > 0) log.truncate(base);
    else log.clear();
    this.entries += log.length - length;
    channelLog.epochHistory = epochHistory;
    channelLog.lastOffset = from - 1;
    // A purge applies only to the entries that are kept, not to new entries that reuse the discarded offsets.
    channelLog.purgedOffset = Math.min(channelLog.purgedOffset, base);
    channelLog.touchedAt = this.clock.now();
    // Entries before the oldest epoch no longer have a position.
    while (log.length > 0 && log.first! < epochHistory[0].from) this.shift(channelLog);
    this.maps.update(channelLog);
  }

  /**
   * Resets the epoch history to one new epoch and appends the entries after offset `purgedOffset` to it again. The entries keep their order,
   * age and idempotency keys, but get new positions.
   */
  rebase(channelLog: ChannelLog, epoch: Epoch, purgedOffset: number): void {
    const entries = channelLog.log.from(purgedOffset + 1).map((entry) => withFormerPositions(entry, channelLog));
    this.resetLog(channelLog, [epoch], 0, epoch.from);
    for (const entry of entries) channelLog.log.push(++channelLog.lastOffset, entry, entry.at);
    this.entries += entries.length;
    this.maps.update(channelLog);
  }

  /**
   * Applies the size and TTL limits. Uncommitted entries are kept because they have yet to be delivered, and they do
   * not count toward the size because they may still be truncated.
   */
  trim(channelLog: ChannelLog, now = this.clock.now()): void {
    const { ttlMs, lastOffset, touchedAt } = channelLog;
    const last = channelLog.leaderState?.committed ?? lastOffset;
    if (touchedAt <= now - ttlMs && lastOffset <= last) return this.empty(channelLog);
    const { limits } = this;
    while (canTrimOldest(channelLog, last, now, limits, this.bytes * 2 < limits.historyBytes)) this.shift(channelLog);
  }

  /** Purges the entries up to `upTo`. The purge offset is replicated with the log. */
  remove(channelLog: ChannelLog, upTo: number): void {
    if (upTo <= channelLog.purgedOffset) return;
    channelLog.purgedOffset = upTo;
    while (channelLog.log.length > 0 && channelLog.log.first! <= upTo) this.shift(channelLog);
    this.maps.update(channelLog);
  }

  private empty({ name, log }: ChannelLog): void {
    this.entries -= log.length;
    log.clear();
    this.maps.forget(name);
  }

  private shift(channelLog: ChannelLog): void {
    channelLog.log.shift();
    this.entries--;
  }

  /** Removes all logs, which also ends the sweep. */
  stop(): void {
    this.byName.clear();
    this.unpacked.clear();
    this.namesBytes = 0;
  }

  /**
   * Frees memory by emptying the least recently written logs, and then by dropping them. Their positions become
   * unrecoverable.
   */
  private evict(): void {
    this.evicting = false;
    if (this.bytes + this.reservedBytes <= this.limits.historyBytes) return;
    for (const shouldDrop of [false, true]) {
      for (const [name, slot] of this.byName) {
        if (this.bytes + this.reservedBytes <= EVICT_TO_SHARE * this.limits.historyBytes) return;
        if (this.isProtectedMap(name)) continue;
        if (!shouldDrop && typeof slot === 'number' && this.packer.peek(slot).entries === 0) continue;
        const channelLog = this.find(name)!;
        if (!hasUndeliveredEvents(channelLog)) this.evictLog(channelLog, shouldDrop);
      }
    }
  }

  private evictOldest(channelLog: ChannelLog): boolean {
    const { name, log, ttlMs, leaderState, lastOffset } = channelLog;
    if (ttlMs === FOREVER || this.maps.has(name) || hasUndeliveredEvents(channelLog)) return false;
    const committed = leaderState?.committed ?? lastOffset;
    if (log.length === 0 || log.first! > committed) return false;
    // Removing one entry would expand a compressed log.
    if (log.isCompressed && committed === lastOffset) this.empty(channelLog);
    else this.shift(channelLog);
    return true;
  }

  /** Leaders keep the maps within their limit. Twice as much can only arrive from leaders that have more memory. */
  private isProtectedMap(name: string): boolean {
    return this.maps.has(name) && this.maps.share < 2;
  }

  /** The part of the heap that the names of logs may use. */
  private get namesLimit(): number {
    return budgetBytes('historyNames', this.limits);
  }

  /** Above this size of the names, unused logs are dropped, so that they do not displace messages. */
  private get unusedLimit(): number {
    return Math.min(this.namesLimit, Math.max(MIN_NAMES_BYTES, this.limits.historyBytes / 2));
  }

  /**
   * Limits the number of logs, because any subscribe or read creates one. First drops the oldest logs that have neither
   * messages nor subscribers, and then, if the heap requires it, the oldest of any kind. Each pass leaves 10% of headroom.
   */
  private evictNames(): void {
    for (const unusedOnly of [true, false]) {
      const limit = unusedOnly ? this.unusedLimit : this.namesLimit;
      if (this.namesBytes <= limit) break;
      for (const [name, slot] of this.byName) {
        if (this.namesBytes <= 0.9 * limit) break;
        const entries = this.entriesIn(slot);
        if ((unusedOnly && (entries > 0 || this.deps.hasSubscribers(name))) || this.isProtectedMap(name)) continue;
        this.evictLog(this.find(name)!, true);
      }
    }
    this.nextEvictionBytes = 1.05 * this.namesBytes;
  }

  /** The number of internal logs without members that may be kept. */
  private get vacantLimit(): number {
    return Math.floor(budgetBytes('vacantChannels', this.limits) / INTERNAL_LOG_BYTES);
  }

  /**
   * Drops the oldest internal logs that have no members and no undelivered events. A client leaves one behind on every presence
   * or occupancy channel that it visits, and they take much more of the heap than their names.
   */
  private evictVacant(): void {
    this.newInternal = 0;
    const isVacant = (channelLog: ChannelLog): boolean =>
      channelLog.isInternal &&
      channelLog.ttlMs !== FOREVER &&
      channelLog.lastOffset > 0 &&
      !hasUndeliveredEvents(channelLog) &&
      !channelLog.leaderState?.uncommitted.length &&
      !this.deps.hasSubscribers(channelLog.name);
    const vacant = [...this.unpacked].filter(isVacant);
    for (const channelLog of vacant.slice(0, Math.max(0, vacant.length - this.vacantLimit))) this.drop(channelLog);
  }

  private evictLog(channelLog: ChannelLog, shouldDrop: boolean): void {
    if (channelLog.leaderState?.uncommitted.length || channelLog.ttlMs === FOREVER) return;
    if (channelLog.log.length > 0) {
      this.meter.count('history_evictions_total');
      this.meter.count('drops_total', 1, 'history_bytes');
    }
    if (shouldDrop && !isBeingTransferred(channelLog)) this.drop(channelLog);
    else this.empty(channelLog);
  }

  /** Deletes the log's entries and epochs, and makes its leader step down. Reports from other nodes are kept. */
  drop(channelLog: ChannelLog): void {
    this.empty(channelLog);
    channelLog.epochHistory = [];
    channelLog.lastOffset = 0;
    channelLog.notifyOffset = 0;
    channelLog.purgedOffset = 0;
    channelLog.checkedViewDigest = '';
    this.deps.dropped(channelLog);
    // A parked request may have restarted the log.
    if (channelLog.leaderState !== null || channelLog.replicaReports !== null || channelLog.waitingForLeader !== null)
      return;
    if (!this.unpacked.delete(channelLog)) return;
    this.byName.delete(channelLog.name);
    this.namesBytes -= LOG_BYTES + nameBytes(channelLog.name);
  }

  /** Drops the log if it has no epochs, reports or waiting requests. */
  release(channelLog: ChannelLog): void {
    if (
      channelLog.epochHistory.length === 0 &&
      channelLog.replicaReports === null &&
      channelLog.waitingForLeader === null &&
      channelLog.leaderState === null
    )
      this.drop(channelLog);
  }

  private sweepLater(): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.clock.after(this.byName.size > SWEEP_LOGS ? FAST_SWEEP_MS : SWEEP_MS, () => {
      this.sweeping = false;
      this.sweepSome();
      if (this.byName.size > 0) this.sweepLater();
    });
  }

  /**
   * Runs one sweep step. Written logs move to the end of the map, so a sweep ends after as many logs as there
   * were at its start.
   */
  private sweepSome(): void {
    if (this.sweep === null) {
      this.sweep = this.byName.entries();
      this.unswept = this.byName.size;
    }
    const now = this.clock.now();
    const { historyAwakeMs, historyMetaTtlMs } = this.limits;
    for (let left = SWEEP_LOGS; left > 0; left--) {
      const next = this.sweep.next();
      if (next.done || this.unswept-- === 0) {
        this.sweep = null;
        return;
      }
      const [name, slot] = next.value;
      const wasPacked = typeof slot === 'number';
      if (wasPacked && this.packer.peek(slot).wakeAt > now) continue;
      const channelLog = this.find(name)!;
      this.trim(channelLog, now);
      // The metadata TTL applies only to an empty log, so it never shortens the TTL of the messages.
      const isEmpty = channelLog.log.length === 0 && !channelLog.leaderState?.uncommitted.length;
      const isOld = isEmpty && channelLog.touchedAt <= now - historyMetaTtlMs && channelLog.ttlMs !== FOREVER;
      if (isOld && !this.deps.hasSubscribers(name) && !isBeingTransferred(channelLog)) this.drop(channelLog);
      // Keep a log that has subscribers. Otherwise the next message would reset it and report a false gap.
      else if (isOld) channelLog.touchedAt = now;
      else if (channelLog.touchedAt <= now - historyAwakeMs) {
        const inputBytes = wasPacked ? channelLog.log.compress() : 0;
        if (inputBytes > 0) left -= VISITS_PER_COMPRESSION + inputBytes / COMPRESS_BYTES_PER_VISIT;
        if (!this.pack(channelLog, wasPacked ? Number.POSITIVE_INFINITY : undefined)) channelLog.log.dropIndexes();
      }
    }
  }
}
