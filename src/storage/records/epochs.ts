/**
 * A channel's epochs are part of its head, which every append rewrites. A long list is therefore split off into a record
 * that changes only when an epoch begins. Split epochs require storage format 4.
 */
import type { Head } from '../../core/history/durable/model/store.js';
import type { Database } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { ByteReader } from './bytes.js';
import { type EpochLayout, type HeadRecord, readEpochs, writeEpochs } from './head-record.js';
import { epochsKey } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { getRecord, type Scan, type StoredRecord } from './records.js';

type Epochs = Head['epochHistory'];

const MAX_SHORT_LIST = 16;
/** A list that changes this rarely stays in the head, so that the store keeps its earlier format. */
const CHANGES_BEFORE_SPLIT = 16;

/** Returns the layout of a list that has changed to `epochs`. */
export function nextLayout(layout: EpochLayout, epochs: Epochs): EpochLayout {
  if (epochs.length <= MAX_SHORT_LIST) return 0;
  return layout === 'split' || layout >= CHANGES_BEFORE_SPLIT ? 'split' : layout + 1;
}

/** Returns the record's head with its epochs. No batch in flight may change them. */
export function completeHead(database: Database, channel: string, record: HeadRecord): Head {
  return record.epochLayout === 'split'
    ? withEpochs(channel, record, getRecord(database, epochsKey(channel)))
    : record.head;
}

/** Adds the split epochs to the heads of a scan. It reads them from a second scan of the same snapshot. */
export class EpochScan {
  /** The unread rest of the last page, in reverse order. */
  private records: StoredRecord[] = [];

  constructor(private readonly scan: Scan) {}

  /** Returns the head with its epochs. Call it for each head whose epochs are split, in the order of the channels. */
  async complete(channel: string, record: HeadRecord): Promise<Head> {
    if (this.records.length === 0) this.records = (await this.scan.next()).reverse();
    const [key, value] = this.records.pop() ?? [];
    // A record without a head is damage too, but the scrub reports that.
    if (key !== undefined && key.compare(epochsKey(channel)) < 0) return this.complete(channel, record);
    return withEpochs(channel, record, key?.equals(epochsKey(channel)) ? value : undefined);
  }

  close(): Promise<void> {
    return this.scan.close();
  }
}

function withEpochs(channel: string, record: HeadRecord, value: Buffer | undefined): Head {
  if (value === undefined) throw new StoreDamage(`the epochs of ${JSON.stringify(channel)} are missing`);
  return { ...record.head, epochHistory: readEpochs(new ByteReader(value)) };
}

/** Replaces the channel's split epochs, or removes them if `epochs` is null. */
export function putSplitEpochs(batch: RecordBatch, channel: string, epochs: Epochs | null): void {
  batch.rewrite(epochsKey(channel), () => epochs && writeEpochs(newValue(), epochs));
  if (epochs !== null) batch.requireFormat(4);
}
