/** The store's handle to a channel. It remembers the channel's head record, so that an append needs no read. */
import type { Head, StoredChannel } from '../../core/history/durable/model/store.js';
import type { Database } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { ByteReader } from '../records/bytes.js';
import { decodeHead, type HeadRecord, retainedBytes } from '../records/head-record.js';
import { attachmentsKey, headKey } from '../records/keys.js';
import { type Footprint, footprintOf, getRecord } from '../records/records.js';

const NO_ATTACHMENTS: ReadonlyMap<string, Uint8Array> = new Map();
const VERSION_SLOTS = 65_536;

/**
 * Counts the times that entries were deleted from each log. A handle or a sweep that saw an earlier version is out of date.
 * Logs share counters, so that memory is bounded. That only causes an occasional unnecessary read.
 */
export class LogVersions {
  private readonly versions = new Uint32Array(VERSION_SLOTS);

  of(logId: number): number {
    return this.versions[logId % VERSION_SLOTS];
  }

  /** Must be called after the deletion has been written, and before the next batch begins. */
  advance(logId: number): void {
    this.versions[logId % VERSION_SLOTS]++;
  }
}

export class ChannelHandle implements StoredChannel {
  readonly head: Head | null;
  readonly attachments: ReadonlyMap<string, Uint8Array>;
  readonly key: Buffer;
  /** The head record after the last batch that used this handle. Both are null if the channel is not stored. */
  record: HeadRecord | null = null;
  footprint: Footprint | null = null;
  /** The log's version when `record` was read. */
  version = 0;

  constructor(
    readonly channel: string,
    private readonly database: Database,
    private readonly versions: LogVersions,
  ) {
    this.key = headKey(channel);
    this.load();
    this.head = this.record?.head ?? null;
    this.attachments = this.record?.hasAttachments ? this.readAttachments().attachments : NO_ATTACHMENTS;
  }

  get bytes(): number {
    return this.record === null ? 0 : retainedBytes(this.record);
  }

  get logId(): number {
    return this.record?.logId ?? 0;
  }

  /** Reads the head record again if a sweep may have changed it. No batch may be in flight. */
  refresh(): void {
    if (this.logId !== 0 && this.version !== this.versions.of(this.logId)) this.load();
  }

  /** Reads the attachments, which the channel must have. */
  readAttachments(): { attachments: Map<string, Uint8Array>; footprint: Footprint } {
    const value = getRecord(this.database, attachmentsKey(this.channel));
    if (value === undefined)
      throw new StoreDamage(
        `the state that is stored with ${JSON.stringify(this.channel)}, such as its consumers, is missing`,
      );
    const pairs = new ByteReader(value).list((reader) => [reader.text(), reader.bytes()] as const);
    return { attachments: new Map(pairs), footprint: footprintOf(value) };
  }

  private load(): void {
    const value = getRecord(this.database, this.key);
    if (value === undefined) {
      if (this.record === null) return;
      throw new StoreDamage(`the metadata of ${JSON.stringify(this.channel)} is missing`);
    }
    this.record = decodeHead(value);
    this.footprint = footprintOf(value);
    this.version = this.versions.of(this.logId);
  }
}
