/** Holds the verified records of a store in encoded form until the core reads them, which takes far less memory. */
import type { IdentifiedRecord } from '../core/history/durable/store.js';
import { decodeRecord } from './codec.js';

interface Page {
  readonly ids: Float64Array;
  readonly lengths: Uint32Array;
  readonly bytes: Buffer;
}

export class LoadedRecords implements Iterable<IdentifiedRecord> {
  private readonly pages: Page[] = [];

  add(ids: readonly number[], messages: readonly Buffer[]): void {
    const lengths = new Uint32Array(messages.map(({ length }) => length));
    this.pages.push({ ids: new Float64Array(ids), lengths, bytes: Buffer.concat(messages) });
  }

  /** Decodes the records one at a time, and releases each page once it has been read. */
  *[Symbol.iterator](): Iterator<IdentifiedRecord> {
    for (let page = this.pages.shift(); page !== undefined; page = this.pages.shift()) {
      const { ids, lengths, bytes } = page;
      for (let i = 0, at = 0; i < ids.length; at += lengths[i++])
        yield { id: ids[i], record: decodeRecord(bytes.subarray(at, at + lengths[i])) };
    }
  }
}
