/** The index of a log's idempotency keys. A record lists the offsets of the entries with one key, highest first. */

import type { Database } from '../files/database.js';
import { ByteReader, type ByteWriter } from './bytes.js';
import { indexKey } from './keys.js';
import { newValue, type RecordBatch } from './record-batch.js';
import { getRecord } from './records.js';

/** A key is used again only after its entry has expired. The earlier offsets matter only if the log is truncated. */
const MAX_OFFSETS = 8;

const decodeOffsets = (value: Buffer | undefined): number[] =>
  value === undefined ? [] : new ByteReader(value).list((reader) => reader.number());

export function findOffset(database: Database, logId: number, key: string): number | null {
  return decodeOffsets(getRecord(database, indexKey(logId, key)))[0] ?? null;
}

interface Edit {
  readonly kind: 'add' | 'remove';
  readonly offset: number;
}

/** Returns null if no offset remains. */
function applyEdits(stored: Buffer | undefined, edits: readonly Edit[]): ByteWriter | null {
  let offsets = decodeOffsets(stored);
  for (const { kind, offset } of edits) {
    if (kind === 'add') offsets = [offset, ...offsets].sort((a, b) => b - a).slice(0, MAX_OFFSETS);
    else offsets = offsets.filter((one) => one !== offset);
  }
  if (offsets.length === 0) return null;
  const value = newValue().number(offsets.length);
  for (const offset of offsets) value.number(offset);
  return value;
}

/** Collects one batch's changes to the index of one log, so that each record is read and written once. */
export class IndexUpdate {
  private readonly edits = new Map<string, Edit[]>();

  constructor(
    private readonly batch: RecordBatch,
    private readonly logId: number,
  ) {}

  add(key: string, offset: number): void {
    this.edit(key, { kind: 'add', offset });
  }

  remove(key: string, offset: number): void {
    this.edit(key, { kind: 'remove', offset });
  }

  finish(): void {
    for (const [key, edits] of this.edits)
      this.batch.rewrite(indexKey(this.logId, key), (stored) => applyEdits(stored, edits));
  }

  private edit(key: string, edit: Edit): void {
    const edits = this.edits.get(key);
    if (edits === undefined) this.edits.set(key, [edit]);
    else edits.push(edit);
  }
}
