/** Collects what the catalog knows about one channel. */
import type { Head } from '../../../core/history/durable/model/store.js';
import { decodeNames, decodeShared } from '../../records/attachments.js';
import { ByteReader } from '../../records/bytes.js';
import { decodeHead, type HeadRecord, readEpochs } from '../../records/head-record.js';
import {
  attachmentKey,
  attachmentNamesKey,
  attachmentsKey,
  channelOf,
  chunkKey,
  droppedKey,
  epochsKey,
  indexKey,
  LAST_KEY,
  trimmedKey,
} from '../../records/keys.js';
import { footprintOf, type StoredRecord } from '../../records/records.js';
import { Tally } from '../../records/totals.js';
import type { Catalog, Notes } from './catalog.js';
import type { Inventory } from './inventory.js';
import { type LogSurvey, LogSurveyor } from './log-survey.js';

export interface FoundAttachments {
  /** The attachments that the head accounts for, and the others that have a record. */
  readonly listed: ReadonlyMap<string, Uint8Array>;
  readonly unlisted: ReadonlyMap<string, Uint8Array>;
  readonly isIncomplete: boolean;
  readonly isUncovered: boolean;
}

export interface FoundChannel {
  readonly name: string;
  readonly record: HeadRecord;
  readonly headChecksum: number;
  /** Null if the epochs are split and their record is lost. */
  readonly epochs: Head['epochHistory'] | null;
  readonly survey: LogSurvey;
  readonly attachments: FoundAttachments;
  /** The head and all records that it accounts for. */
  readonly vouched: Tally;
  readonly isUncovered: boolean;
  /** True if a note says that the head's log was dropped, or that it has trimmed entries. */
  readonly isDropped: boolean;
  readonly hasTrimNote: boolean;
  /** True if such a note, or a chunk of the log, may have been lost. */
  readonly mayLackNote: boolean;
  readonly mayLackChunk: boolean;
  readonly successor: Notes['successor'] | undefined;
}

export async function findChannel(inventory: Inventory, [key, value]: StoredRecord): Promise<FoundChannel> {
  const { catalog } = inventory;
  const name = channelOf(key);
  const record = decodeHead(value);
  const { logId } = record;
  const survey = catalog.note('survey', logId) ?? new LogSurveyor(record).finish();
  const vouched = new Tally(survey.vouched.records, survey.vouched.checksum);
  const vouch = (found: Buffer | undefined): Buffer | undefined => {
    if (found !== undefined) vouched.count(footprintOf(found).checksum, 1);
    return found;
  };
  vouch(value);
  const trimNote = catalog.get(trimmedKey(name));
  if (record.isTrimmed) vouch(trimNote);
  const splitEpochs = record.epochLayout === 'split' ? vouch(catalog.get(epochsKey(name))) : null;
  return {
    name,
    record,
    headChecksum: footprintOf(value).checksum,
    epochs:
      splitEpochs === null ? record.head.epochHistory : splitEpochs ? readEpochs(new ByteReader(splitEpochs)) : null,
    survey,
    attachments: await findAttachments(catalog, name, record, vouch),
    vouched,
    isUncovered: catalog.note('uncovered', key) === true,
    isDropped: catalog.get(droppedKey(logId)) !== undefined,
    hasTrimNote: trimNote !== undefined,
    mayLackNote: inventory.hasLossIn(trimmedKey(name)) || inventory.hasLossIn(droppedKey(logId)),
    mayLackChunk: inventory.hasLossIn(chunkKey(logId, 0), indexKey(logId, '')),
    successor: catalog.note('successor', name),
  };
}

async function findAttachments(
  catalog: Catalog,
  channel: string,
  { attachments: layout }: HeadRecord,
  vouch: (value: Buffer | undefined) => unknown,
): Promise<FoundAttachments> {
  const [listed, unlisted] = [new Map<string, Uint8Array>(), new Map<string, Uint8Array>()];
  const [sharedKey, namesKey] = [attachmentsKey(channel), attachmentNamesKey(channel)];
  const [shared, list] = [catalog.get(sharedKey), catalog.get(namesKey)];
  const required = layout === 'none' ? null : layout === 'shared' ? shared : list;
  if (required) vouch(required);
  let isUncovered = required ? catalog.note('uncovered', layout === 'shared' ? sharedKey : namesKey) === true : false;
  for (const [name, value] of shared ? decodeShared(shared) : [])
    (layout === 'shared' ? listed : unlisted).set(name, value);
  const names = new Set(layout === 'split' && list ? decodeNames(list) : []);
  const prefix = attachmentKey(channel, '');
  const range = { gte: prefix, lt: Buffer.concat([prefix, LAST_KEY]) };
  for await (const [key, value] of layout === 'split' || list ? catalog.records(range) : []) {
    const name = key.toString('utf8', prefix.length);
    const isListed = names.delete(name);
    (isListed ? listed : unlisted).set(name, new ByteReader(value).bytes());
    if (isListed) vouch(value);
    isUncovered ||= isListed && catalog.note('uncovered', key) === true;
  }
  return { listed, unlisted, isIncomplete: required === undefined || names.size > 0, isUncovered };
}
