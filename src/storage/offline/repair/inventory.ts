/** The first pass of a repair. It reads every record once, fills the catalog, and surveys each log. */
import type { NodeRecord } from '../../../core/history/durable/model/store.js';
import { StorageError } from '../../files/errors.js';
import { Chunk } from '../../records/chunk.js';
import { decodeHead } from '../../records/head-record.js';
import {
  channelOf,
  droppedKey,
  headKey,
  isChunkKey,
  isKind,
  type KeySpan,
  logIdOf,
  NODE_KEY,
} from '../../records/keys.js';
import { decodeNode } from '../../records/node-record.js';
import { footprintOf } from '../../records/records.js';
import { decodeTotals, Tally, type Totals } from '../../records/totals.js';
import type { Catalog } from './catalog.js';
import type { Source } from './leveldb/database-files.js';
import { type FoundRecord, newestRecords } from './leveldb/newest-records.js';
import { LogSurveyor } from './log-survey.js';

const CATALOG_KINDS = ['attachments', 'attachmentNames', 'attachment', 'dropped', 'epochs', 'head', 'trimmed'] as const;

export class Inventory {
  /** All records that were found, the node record, and the dropped logs with their notes. */
  readonly found = new Tally();
  readonly vouched = new Tally();
  readonly dropped = new Tally();
  /** The ranges of keys in which versions were lost. */
  readonly losses: KeySpan[] = [];
  /** The newest totals, or null if they are lost. */
  totals: Totals | null = null;
  outdatedTotals = 0;
  node: NodeRecord | null = null;
  /** The entries of the logs that have neither a head nor a note that they were dropped. */
  ownerlessEntries = 0;
  bytes = 0;
  chunkBytes = 0;
  private log: { readonly id: number; readonly surveyor: LogSurveyor | null; readonly isDropped: boolean } | null =
    null;

  constructor(readonly catalog: Catalog) {}

  async read(sources: readonly Source[], onProgress: (bytes: number) => void): Promise<void> {
    const { catalog } = this;
    for (const record of newestRecords(sources, (span) => this.losses.push(span))) {
      const { key, value } = record;
      const isLog = isKind(key, 'log');
      // The survey of a log reads its head and its notes from the catalog, so they must be flushed before the first log.
      if (catalog.isFull || (isLog && this.log === null)) await catalog.flush();
      if (!isKind(key, 'totals')) this.found.count(footprintOf(value).checksum, 1);
      if (isLog) this.addToLog(record);
      else this.add(record);
      this.bytes += key.length + value.length;
      onProgress(this.bytes);
    }
    this.finishLog();
    await catalog.flush();
  }

  /** Returns true if a version of any key in the span may have been lost. */
  hasLossIn(from: Buffer, to = from): boolean {
    return this.losses.some((loss) => loss.from.compare(to) <= 0 && from.compare(loss.to) <= 0);
  }

  private add({ key, value, isUncovered }: FoundRecord): void {
    const { catalog } = this;
    if (isKind(key, 'totals')) {
      if (this.totals !== null) this.outdatedTotals++;
      this.totals = decodeTotals(value);
    } else if (key.equals(NODE_KEY)) {
      this.node = decodeNode(value);
      this.vouched.count(footprintOf(value).checksum, 1);
    } else if (CATALOG_KINDS.some((kind) => isKind(key, kind))) {
      catalog.put(key, value);
      if (isUncovered) catalog.putNote('uncovered', key, true);
      if (isKind(key, 'head')) catalog.putNote('owner', decodeHead(value).logId, channelOf(key));
    } else throw new StorageError('it has records of an unknown kind; run a newer release of lumesh');
  }

  private addToLog(record: FoundRecord): void {
    const { key, value } = record;
    if (this.log?.id !== logIdOf(key)) this.beginLog(logIdOf(key));
    const { surveyor, isDropped } = this.log!;
    if (isChunkKey(key)) this.chunkBytes += value.length;
    if (isDropped) this.dropped.count(footprintOf(value).checksum, 1);
    else if (surveyor !== null) surveyor.add(record);
    else if (isChunkKey(key)) this.ownerlessEntries += new Chunk([key, value]).length;
  }

  private beginLog(id: number): void {
    const { catalog } = this;
    this.finishLog();
    const [note, owner] = [catalog.get(droppedKey(id)), catalog.note('owner', id)];
    if (note !== undefined) this.dropped.count(footprintOf(note).checksum, 1);
    const isUsed = note === undefined && owner !== undefined;
    const surveyor = isUsed ? new LogSurveyor(decodeHead(catalog.get(headKey(owner))!)) : null;
    this.log = { id, surveyor, isDropped: note !== undefined };
  }

  private finishLog(): void {
    if (this.log?.surveyor) this.catalog.putNote('survey', this.log.id, this.log.surveyor.finish());
  }
}
