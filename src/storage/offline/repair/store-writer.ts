/** Writes the channels of a repaired store with the code of a running node, which derives the index and the totals. */

import { rangeOf, without } from '../../../core/history/durable/model/ranges.js';
import type { EntryRecord, NodeRecord } from '../../../core/history/durable/model/store.js';
import { tombstoneOf } from '../../../core/message/erasure.js';
import type { Database } from '../../files/database.js';
import { ChannelHandle, HeadSource } from '../../log/channel-handle.js';
import { ChannelUpdate } from '../../log/channel-update.js';
import { putNode } from '../../records/node-record.js';
import { RecordBatch } from '../../records/record-batch.js';
import { emptyTotals, type Totals } from '../../records/totals.js';
import type { ChannelPlan } from './channel-plan.js';

const BATCH_BYTES = 2_097_152;
const TOMBSTONES_PER_CHUNK = 512;
const BLANK: EntryRecord = { key: '', by: 0, seq: 0, binary: false, data: new Uint8Array(0), headers: '', time: 0 };

interface OpenChannel {
  readonly plan: ChannelPlan;
  readonly handle: ChannelHandle;
  update: ChannelUpdate;
  /** The next offset to write, and the times of the oldest and the newest entry so far. */
  next: number;
  firstTime: number;
  lastTime: number;
}

/** Writes one channel at a time. */
export class StoreWriter {
  /** The lowest storage format that has all kinds of records that were written. */
  format = 2;
  private batch: RecordBatch;
  private readonly heads: HeadSource;
  private open: OpenChannel | null = null;

  constructor(
    private readonly database: Database,
    tracksErasures: number,
  ) {
    this.heads = new HeadSource(database);
    this.batch = new RecordBatch(database, { ...emptyTotals(), tracksErasures });
  }

  begin(plan: ChannelPlan): void {
    const handle = new ChannelHandle(plan.report.channel, this.heads);
    const { firstOffset: next, firstTime } = plan.head;
    this.open = { plan, handle, update: new ChannelUpdate(this.batch, handle), next, firstTime, lastTime: firstTime };
  }

  /** Adds consecutive entries. Tombstones fill the offsets since the previous call, unless they are in a hole. */
  async add(from: number, entries: readonly EntryRecord[]): Promise<void> {
    await this.fillUpTo(from - 1);
    await this.append(from, entries);
  }

  /** Completes the channel, and returns the time of its last use. */
  async end(): Promise<number> {
    const open = this.open!;
    const { head, attachments, report } = open.plan;
    await this.fillUpTo(head.lastOffset);
    // An outdated head lacks the times of the newer entries, which would then expire early.
    const lastTime = Math.max(head.lastTime, open.lastTime);
    const times = { firstTime: open.firstTime, lastTime, touchedAt: Math.max(head.touchedAt, lastTime) };
    if (attachments.size > 0) open.update.attach(attachments);
    open.update.finish(report.isReset ? { ...head, ...times } : head);
    if (this.batch.bytes >= BATCH_BYTES) await this.writeBatch();
    return times.touchedAt;
  }

  async finish(node: NodeRecord | null): Promise<Totals> {
    if (node !== null) putNode(this.batch, node);
    await this.write();
    return this.batch.totals;
  }

  private async fillUpTo(last: number): Promise<void> {
    const open = this.open!;
    for (const { from, to } of without(rangeOf(open.next, last), open.plan.head.holes))
      for (let at = from; at <= to; at += TOMBSTONES_PER_CHUNK) {
        const length = Math.min(TOMBSTONES_PER_CHUNK, to - at + 1);
        await this.append(at, new Array(length).fill(tombstoneOf({ ...BLANK, time: open.lastTime })));
      }
  }

  private async append(from: number, entries: readonly EntryRecord[]): Promise<void> {
    const open = this.open!;
    open.update.add(from, entries);
    open.next = from + entries.length;
    for (const { time } of entries) {
      open.firstTime = Math.min(open.firstTime, time);
      open.lastTime = Math.max(open.lastTime, time);
    }
    if (this.batch.bytes < BATCH_BYTES) return;
    open.update.finish(open.plan.head);
    await this.writeBatch();
    open.update = new ChannelUpdate(this.batch, open.handle);
  }

  private async writeBatch(): Promise<void> {
    await this.write();
    this.batch = new RecordBatch(this.database, this.batch.totals);
  }

  private async write(): Promise<void> {
    await this.batch.write();
    this.format = Math.max(this.format, this.batch.format);
  }
}
