/**
 * The keys and values of one map, as of the last entry that was applied. A map is the last complete snapshot in its log
 * plus the later changes. The index is only a cache, and the leader can rebuild it from the log at any time.
 */
import type { MapEntry } from '../../message/map.js';
import { decodeMapHeaders, type MapHeaders } from '../../message/map-headers.js';
import { LinkedMap } from '../../util/linked-map.js';
import type { Entry } from '../log/entry-log.js';
import { decodeEntries, sizeOf } from './snapshot.js';

export interface Value extends Omit<MapEntry, 'ageMs'> {
  /** The time of the write on this node's clock. */
  readonly at: number;
}

/** A complete snapshot or a clear in the log. */
export interface Snapshot {
  /** The offsets of its first and last entry. */
  readonly from: number;
  readonly to: number;
  readonly at: number;
  readonly isClear: boolean;
  /** The values of the index's properties with these names after its last entry. */
  readonly bytes: number;
  readonly changes: number;
  readonly logBytes: number;
}

/** Adds to the memory that a client uses, or subtracts from it. */
export type Charge = (writer: string, bytes: number) => void;

type Applied = Pick<Entry, 'offset' | 'at' | 'data' | 'binary' | 'headers'>;

/** The approximate heap memory of an index, and of each key in addition to its size. */
const INDEX_HEAP_BYTES = 1000;
const KEY_HEAP_BYTES = 400;
/** The approximate size of an entry's other fields in the log. */
const ENTRY_BYTES = 32;
const MIN_WASTED_BYTES = 256;

export class MapIndex {
  /** Least recently written first, which is also the order of expiry. */
  private readonly values = new LinkedMap<string, Value>();
  /** The size of the values, as `maxBytes` counts it. */
  bytes = 0;
  /** The snapshots that the log retains, oldest first. Without one, the values are not the whole map. */
  snapshots: Snapshot[] = [];
  /** The number of changes and the size of all entries that were applied. */
  changes = 0;
  logBytes = 0;
  /** The offset and the time of the last entry. */
  lastOffset = 0;
  writtenAt = Number.NEGATIVE_INFINITY;
  /** The offset of the last ordinary message, or 0. A channel has such messages if it was not always a map. */
  lastMessageOffset = 0;
  /** The parts so far of a snapshot that is being read. */
  private parts: Applied[] = [];
  /** The client that wrote each key. The log does not record it, so a rebuilt index starts without any. */
  private writers: Map<string, string | undefined> | null = null;

  constructor(private readonly charge: Charge) {}

  get size(): number {
    return this.values.size;
  }
  get heapBytes(): number {
    return INDEX_HEAP_BYTES + this.bytes + KEY_HEAP_BYTES * this.size;
  }
  get oldest(): Value | undefined {
    return this.values.oldest?.value;
  }
  get(key: string): Value | undefined {
    return this.values.get(key);
  }

  /** Returns the offsets of the values that were written up to `last`. */
  offsetsUpTo(last: number): number[] {
    const offsets: number[] = [];
    for (const { offset } of this.values.values()) {
      if (offset > last) break;
      offsets.push(offset);
    }
    return offsets;
  }

  /** Returns the entry of one key, or all entries but the oldest `skipped` if `key` is omitted. */
  entries(now: number, key?: string, skipped = 0): MapEntry[] {
    const values = key === undefined ? this.values.values().slice(skipped) : [this.values.get(key) ?? []].flat();
    return values.map(({ key, data, binary, headers, offset, at, version, versionEpoch }) => {
      return { key, data, binary, headers, offset, ageMs: Math.max(0, Math.round(now - at)), version, versionEpoch };
    });
  }

  /** Applies the next entry of the log. Pass `decoded` if the headers are already decoded. */
  apply(entry: Applied, decoded: MapHeaders | null = decodeMapHeaders(entry.headers)): void {
    const { offset, at, data, binary } = entry;
    this.count(entry);
    if (decoded?.mark[0] !== 'snapshot' && this.parts.length > 0) this.parts = [];
    if (decoded === null) {
      this.lastMessageOffset = offset;
      return;
    }
    const { mark, headers } = decoded;
    if (mark[0] === 'snapshot') return this.applyPart(entry, mark[1], mark[2]);
    if (mark[0] === 'clear') {
      this.clear();
      return this.addSnapshot(offset, offset, at, true);
    }
    this.changes++;
    if (mark[0] === 'remove') return this.delete(mark[1]);
    const [, key, version = '', versionEpoch = ''] = mark;
    this.set({ key, data, binary, headers, offset, at, version, versionEpoch });
  }

  /** Counts the key's value toward a client's limit until the value is replaced or removed. */
  attribute(key: string, writer: string): void {
    this.writers ??= new Map();
    this.writers.set(key, writer);
    this.charge(writer, KEY_HEAP_BYTES + sizeOf(this.values.get(key)!));
  }

  /** Must be called before the index is discarded. */
  releaseAll(): void {
    for (const key of this.writers?.keys() ?? []) this.release(key);
    this.writers = null;
  }

  private release(key: string): void {
    const writer = this.writers?.get(key);
    if (writer === undefined) return;
    // Deleting and adding a busy key on each write would be slow (see LinkedMap).
    this.writers!.set(key, undefined);
    this.charge(writer, -KEY_HEAP_BYTES - sizeOf(this.values.get(key)!));
  }

  /** Returns true if the log from this snapshot on is more than 1.5 times as large as a new snapshot would be. */
  isWastefulFrom({ bytes, logBytes }: Snapshot): boolean {
    return bytes + this.logBytes - logBytes > 1.5 * this.bytes + MIN_WASTED_BYTES;
  }

  /** Records a snapshot of the current values, which the leader has appended. */
  snapshotWritten(parts: readonly Applied[]): void {
    for (const part of parts) this.count(part);
    this.addSnapshot(parts[0].offset, parts.at(-1)!.offset, parts[0].at, false);
  }

  private count({ offset, data, headers, at }: Applied): void {
    this.lastOffset = offset;
    this.logBytes += ENTRY_BYTES + data.length + headers.length;
    this.writtenAt = at;
  }

  /** A snapshot is incomplete if its leader was replaced before all parts were replicated. */
  private applyPart(entry: Applied, part: number, parts: number): void {
    if (part !== this.parts.length) this.parts = [];
    if (part !== this.parts.length || this.parts.push(entry) < parts) return;
    const [{ offset, at }] = this.parts;
    // Later snapshots repeat what the changes have produced.
    if (this.snapshots.length > 0 || this.restore(this.parts)) this.addSnapshot(offset, entry.offset, at, false);
    this.parts = [];
  }

  private restore(parts: readonly Applied[]): boolean {
    this.clear();
    for (const { data, at } of parts) {
      const decoded = decodeEntries(data);
      if (decoded === undefined) return false;
      for (const { ageMs, ...value } of decoded.entries) this.set({ ...value, at: at - ageMs });
    }
    return true;
  }

  private addSnapshot(from: number, to: number, at: number, isClear: boolean): void {
    this.snapshots.push({ from, to, at, isClear, bytes: this.bytes, changes: this.changes, logBytes: this.logBytes });
  }

  /** The payload is copied, because a view would keep a whole network buffer or page in memory. */
  private set({ key, data, binary, headers, offset, at, version, versionEpoch }: Value): void {
    const before = this.values.get(key);
    // The map keeps the string of the first write, so the new value shares it instead of holding a second copy.
    key = before?.key ?? key;
    const value = { key, data: new Uint8Array(data), binary, headers, offset, at, version, versionEpoch };
    this.release(key);
    this.values.set(key, value);
    this.bytes += sizeOf(value) - (before === undefined ? 0 : sizeOf(before));
  }

  private delete(key: string): void {
    const value = this.values.get(key);
    if (value === undefined) return;
    this.release(key);
    this.writers?.delete(key);
    this.values.delete(key);
    this.bytes -= sizeOf(value);
  }

  private clear(): void {
    this.releaseAll();
    this.values.clear();
    this.bytes = 0;
  }
}
