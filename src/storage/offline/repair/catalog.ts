/**
 * A temporary database with everything that a repair knows about the channels, so that its memory does not grow with their
 * number. It has the store's records except the logs, and the repair's own notes, whose keys begin with a capital letter.
 */
import { deserialize, serialize } from 'node:v8';
import type { Database } from '../../files/database.js';
import type { KeyRange } from '../../records/keys.js';
import { readPage, type StoredRecord } from '../../records/records.js';
import type { LogSurvey } from './log-survey.js';

export interface Notes {
  /** By log ID: the channel that uses the log. */
  owner: string;
  /** By log ID. */
  survey: LogSurvey;
  /** By the key of a record: a newer version may have been lost. */
  uncovered: true;
  /** By channel: what happened to the channel in the store that replaced the damaged one. */
  successor: 'written' | 'purged';
}

type Subject = string | number | Buffer;

const PREFIXES: Readonly<Record<keyof Notes, string>> = { owner: 'O', survey: 'S', uncovered: 'U', successor: 'N' };
const BATCH_BYTES = 1_048_576;

const noteKey = (kind: keyof Notes, subject: Subject): Buffer =>
  Buffer.from(PREFIXES[kind] + (Buffer.isBuffer(subject) ? subject.toString('latin1') : subject));

export class Catalog {
  private batch: ReturnType<typeof newBatch> | null = null;
  private bytes = 0;

  constructor(private readonly database: Database) {}

  get isFull(): boolean {
    return this.bytes >= BATCH_BYTES;
  }

  /** The record becomes readable with the next `flush`, as does a note. */
  put(key: Buffer, value: Buffer): void {
    this.batch ??= newBatch(this.database);
    this.batch.put(key, value);
    this.bytes += key.length + value.length;
  }

  putNote<Kind extends keyof Notes>(kind: Kind, subject: Subject, note: Notes[Kind]): void {
    this.put(noteKey(kind, subject), serialize(note));
  }

  async flush(): Promise<void> {
    const { batch } = this;
    this.batch = null;
    this.bytes = 0;
    await batch?.write();
  }

  get(key: Buffer): Buffer | undefined {
    return this.database.getSync(key);
  }

  note<Kind extends keyof Notes>(kind: Kind, subject: Subject): Notes[Kind] | undefined {
    const value = this.get(noteKey(kind, subject));
    return value && deserialize(value);
  }

  records(range: KeyRange): AsyncIterable<StoredRecord> {
    return recordsIn(this.database, range);
  }
}

const newBatch = (database: Database) => database.batch();

/** Yields the records of a range. No iterator stays open between two pages. */
export async function* recordsIn(database: Database, range: KeyRange): AsyncIterable<StoredRecord> {
  for (let page = await readPage(database, range); page.length > 0;) {
    yield* page;
    page = await readPage(database, { gt: page.at(-1)![0], lt: range.lt });
  }
}
