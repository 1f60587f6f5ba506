/**
 * The records of a channel's attachments. A few small attachments share one record. Larger sets are split into a record
 * for each, so that the cost of a change does not depend on the others. Split attachments require storage format 3.
 */
import type { Database } from '../files/database.js';
import { StoreDamage } from '../files/errors.js';
import { ByteReader } from './bytes.js';
import { attachmentKey, attachmentNamesKey, attachmentsKey, channelOf } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { type Footprint, footprintOf, getRecord, readPage } from './records.js';

export type AttachmentLayout = 'none' | 'shared' | 'split';
/** New values by name. Null removes an attachment. */
export type AttachmentChanges = ReadonlyMap<string, Uint8Array | null>;

/** The size above which a shared record with several attachments is split. */
const MAX_SHARED_BYTES = 4096;

export function readAttachments(
  database: Database,
  channel: string,
  layout: AttachmentLayout,
): Map<string, Uint8Array> {
  if (layout === 'none') return new Map();
  if (layout === 'shared') return decodeShared(required(database, attachmentsKey(channel), channel));
  const names = decodeNames(required(database, attachmentNamesKey(channel), channel));
  const read = (name: string): Uint8Array =>
    new ByteReader(required(database, attachmentKey(channel, name), channel)).bytes();
  return new Map(names.map((name) => [name, read(name)]));
}

/** Reads the shared records of the channels after one name and up to another, as far as they fit in one page. */
export async function readSharedAttachments(
  database: Database,
  after: string,
  upTo: string,
): Promise<Map<string, Map<string, Uint8Array>>> {
  const page = await readPage(database, { gt: attachmentsKey(after), lt: attachmentsKey(`${upTo}\0`) });
  return new Map(page.map(([key, value]) => [channelOf(key), decodeShared(value)]));
}

export const decodeShared = (value: Buffer): Map<string, Uint8Array> =>
  new Map(new ByteReader(value).list((reader) => [reader.text(), reader.bytes()] as const));
export const decodeNames = (value: Buffer): string[] => new ByteReader(value).list((reader) => reader.text());

function required(database: Database, key: Buffer, channel: string): Buffer {
  const value = getRecord(database, key);
  if (value !== undefined) return value;
  throw new StoreDamage(`the state that is stored with ${JSON.stringify(channel)}, such as its consumers, is missing`);
}

/** Returns the keys of the records that a change of the named attachments reads. */
export function keysOfAttachments(channel: string, layout: AttachmentLayout, names: Iterable<string>): Buffer[] {
  if (layout === 'none') return [];
  if (layout === 'shared') return [attachmentsKey(channel)];
  return [attachmentNamesKey(channel), ...Array.from(names, (name) => attachmentKey(channel, name))];
}

/** Changes the attachments of one channel. It reads the stored records, so a batch can call only one of its methods. */
export class AttachmentUpdate {
  constructor(
    private readonly batch: RecordBatch,
    private readonly channel: string,
    private readonly layout: AttachmentLayout,
  ) {}

  /** Returns the new layout, as do the other methods. */
  apply(changes: AttachmentChanges): AttachmentLayout {
    if (this.layout === 'split') return this.applyToSplit(changes);
    const { batch, channel } = this;
    const key = attachmentsKey(channel);
    const stored = this.layout === 'shared' ? required(batch.database, key, channel) : null;
    const attachments = stored === null ? new Map<string, Uint8Array>() : decodeShared(stored);
    for (const [name, value] of changes) {
      if (value !== null) attachments.set(name, value);
      // The old record must be erased like a removed one.
      else if (attachments.delete(name)) batch.totals.removedBytes += name.length + 1;
    }
    let bytes = 0;
    for (const [name, value] of attachments) bytes += name.length + value.length;
    if (attachments.size === 1 || (attachments.size > 1 && bytes <= MAX_SHARED_BYTES))
      return this.putShared(attachments, stored && footprintOf(stored));
    if (stored !== null) batch.remove(key, footprintOf(stored));
    if (attachments.size === 0) return 'none';
    for (const [name, value] of attachments) batch.put(attachmentKey(channel, name), newValue().bytes(value), null);
    return this.putNames([...attachments.keys()], null);
  }

  removeAll(): AttachmentLayout {
    const { batch, channel, layout } = this;
    return this.apply(
      new Map([...readAttachments(batch.database, channel, layout).keys()].map((name) => [name, null])),
    );
  }

  /** Reads and writes the list of names only if an attachment is added or removed. */
  private applyToSplit(changes: AttachmentChanges): AttachmentLayout {
    const { batch, channel } = this;
    const [added, removed] = [new Set<string>(), new Set<string>()];
    for (const [name, value] of changes) {
      const key = attachmentKey(channel, name);
      const stored = getRecord(batch.database, key);
      if (value !== null) batch.put(key, newValue().bytes(value), stored === undefined ? null : footprintOf(stored));
      else if (stored !== undefined) batch.remove(key, footprintOf(stored));
      if ((value === null) !== (stored === undefined)) (value === null ? removed : added).add(name);
    }
    if (added.size + removed.size === 0) return 'split';
    const list = required(batch.database, attachmentNamesKey(channel), channel);
    const names = [...decodeNames(list).filter((name) => !removed.has(name)), ...added];
    if (names.length > 0) return this.putNames(names, footprintOf(list));
    batch.remove(attachmentNamesKey(channel), footprintOf(list));
    return 'none';
  }

  private putShared(attachments: ReadonlyMap<string, Uint8Array>, replaced: Footprint | null): AttachmentLayout {
    const writer = newValue().number(attachments.size);
    for (const [name, value] of attachments) writer.text(name).bytes(value);
    this.batch.put(attachmentsKey(this.channel), writer, replaced);
    return 'shared';
  }

  private putNames(names: readonly string[], replaced: Footprint | null): AttachmentLayout {
    const writer = newValue().number(names.length);
    for (const name of names) writer.text(name);
    this.batch.put(attachmentNamesKey(this.channel), writer, replaced);
    this.batch.requireFormat(3);
    return 'split';
  }
}
