/**
 * Loads stored entries through a `LogReader`, which may respond late, out of order or with damage. The loader limits the
 * number of outstanding pages, and checks each page against the log as it is when the page arrives. The caller must
 * still check that it has the same role as when it made the request.
 */

import type { CoreContext } from '../../context.js';
import { Fifo } from '../../util/fifo.js';
import type { Entry } from '../log/entry-log.js';
import type { EpochHistory } from '../log/position.js';
import type { AnyStream } from '../log/stream.js';
import { CHUNK_BYTES } from '../log/wire-entries.js';
import type { LogPage, LogReader } from '../ports.js';

/** The maximum number of pages that the reader has yet to return, and of further requests that wait for their turn. */
export const MAX_OUTSTANDING_PAGES = 8;
export const MAX_QUEUED_PAGES = 4096;
/** The delay before a copy requests a page again that was unavailable. */
const RETRY_MS = 250;

/** Consecutive entries that the log still retains. `first` is after the requested offset if entries were removed. */
export interface LoadedEntries {
  readonly first: number;
  readonly entries: readonly Entry[];
}

/** `replaced`: the log has other epochs now, or was truncated. `unavailable`: the page is damaged, or the queue is full. */
export type PageResult = LoadedEntries | 'replaced' | 'unavailable';

interface PageRequest {
  readonly stream: AnyStream;
  /** The stream's epochs when the request was made. Any change of epochs replaces this array. */
  readonly epochHistory: EpochHistory;
  readonly from: number;
  readonly to: number;
  readonly maxBytes: number;
  readonly done: (result: PageResult) => void;
}

export class PageLoader {
  private outstanding = 0;
  private readonly queue = new Fifo<PageRequest>();
  private isDraining = false;
  /** The channel of the last damaged page. Retries of the same read are not logged again. */
  private damagedChannel = '';

  constructor(
    private readonly context: Pick<CoreContext, 'clock' | 'log'>,
    readonly reader: LogReader,
  ) {}

  /** Loads the first page of the offsets `from` to `to`. Calls `done` once, possibly before it returns. */
  loadPage(stream: AnyStream, from: number, to: number, done: PageRequest['done'], maxBytes = CHUNK_BYTES): void {
    if (from > to) return done({ first: from, entries: [] });
    if (this.queue.length >= MAX_QUEUED_PAGES) return done('unavailable');
    const request = { stream, epochHistory: stream.epochHistory, from, to, maxBytes, done };
    stream.pins++;
    if (this.outstanding < MAX_OUTSTANDING_PAGES && this.queue.length === 0) this.start(request);
    else this.queue.push(request);
  }

  /**
   * Loads the entries from `from` to the log's current end, one page at a time, for a copy to another node. A page that
   * is unavailable is requested again, never skipped. Calls `done` once, with null if the log was replaced or
   * `isWanted` returned false.
   */
  loadCopy(stream: AnyStream, from: number, isWanted: () => boolean, done: (copy: LoadedEntries | null) => void): void {
    const { epochHistory, lastOffset: to } = stream;
    const entries: Entry[] = [];
    const finish = (copy: LoadedEntries | null): void => {
      stream.pins--;
      done(copy);
    };
    const continueAt = (next: number): void => {
      if (!isWanted() || isReplaced(stream, epochHistory, to)) return finish(null);
      if (next > to) return finish(retained(stream, from, to, entries));
      this.loadPage(stream, next, to, (page) => {
        if (page === 'replaced') return finish(null);
        if (page === 'unavailable') return void this.context.clock.after(RETRY_MS, () => continueAt(next));
        for (const entry of page.entries) entries.push(entry);
        continueAt(page.first + page.entries.length);
      });
    };
    stream.pins++;
    continueAt(from);
  }

  private start(request: PageRequest): void {
    const { stream, from, to, maxBytes, done } = request;
    this.outstanding++;
    this.reader.read(stream, { from, limit: to - from + 1, maxBytes }, (page) => {
      this.outstanding--;
      stream.pins--;
      done(this.check(request, page));
      this.drain();
    });
  }

  private drain(): void {
    if (this.isDraining) return;
    this.isDraining = true;
    while (this.queue.length > 0 && this.outstanding < MAX_OUTSTANDING_PAGES) this.start(this.queue.shift()!);
    this.isDraining = false;
  }

  private check({ stream, epochHistory, from, to }: PageRequest, page: LogPage): PageResult {
    if (isReplaced(stream, epochHistory, to)) return 'replaced';
    if (page === 'unavailable') return page;
    if (page !== 'damaged') {
      const loaded = retained(stream, from, to, page);
      const { first, entries } = loaded;
      // A page may be empty only because its first entries were removed while it was being read.
      if ((entries.length > 0 || first > from) && entries.every(({ offset }, i) => offset === first + i)) return loaded;
    }
    if (this.damagedChannel !== stream.name)
      this.context.log.error('stored messages are damaged or missing, so requests that need them fail', {
        channel: stream.name,
        offset: from,
      });
    this.damagedChannel = stream.name;
    return 'unavailable';
  }
}

function isReplaced(stream: AnyStream, epochHistory: EpochHistory, lastOffset: number): boolean {
  return stream.epochHistory !== epochHistory || stream.lastOffset < lastOffset;
}

/** Returns the entries within `from` to `to` that have not expired or been purged or evicted. */
function retained({ firstOffset }: AnyStream, from: number, to: number, entries: readonly Entry[]): LoadedEntries {
  const first = Math.min(Math.max(from, firstOffset), to + 1);
  return { first, entries: entries.filter(({ offset }) => offset >= first && offset <= to) };
}
