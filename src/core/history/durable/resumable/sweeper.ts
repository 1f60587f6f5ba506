/**
 * Scans the resumable streams in this node's store. It adds up their size, and passes on those that this node leads and
 * that have expired or still hold the entries of a deleted stream.
 */

import { isResumableChannel, RESUMABLE_PREFIX } from '../../../internal-names.js';
import type { ChannelSummary } from '../model/store.js';
import { stateOf } from '../replication/durable-leader-state.js';
import type { TermScope } from '../replication/term-scope.js';
import type { Lifetime } from './lifetime.js';
import { decodeState } from './state.js';

const PAGE = 250;
/** The pause after a page, and the minimum pause after a scan, as multiples of the time that each took. */
const PAGE_PAUSE_FACTOR = 4;
const SCAN_PAUSE_FACTOR = 4;
const MIN_SCAN_PAUSE_MS = 5000;
/** The approximate size of a stream's head and state, so that empty streams count toward the limit. */
export const STREAM_BYTES = 512;

export interface StreamTotals {
  streams: number;
  bytes: number;
}

export class Sweeper {
  /** The result of the last scan, plus what this node has appended since then. */
  totals: StreamTotals = { streams: 0, bytes: 0 };
  private nextScanAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly term: TermScope,
    private readonly lifetime: Lifetime,
    private readonly due: (channel: string) => void,
  ) {}

  /** Runs about once per second. */
  tick(): void {
    const { clock } = this.term.context;
    const startedAt = clock.now();
    if (startedAt < this.nextScanAt) return;
    this.nextScanAt = Number.POSITIVE_INFINITY;
    this.scan(RESUMABLE_PREFIX, { streams: 0, bytes: 0 }, () => {
      this.nextScanAt = clock.now() + Math.max(MIN_SCAN_PAUSE_MS, SCAN_PAUSE_FACTOR * (clock.now() - startedAt));
    });
  }

  private scan(after: string, totals: StreamTotals, done: () => void): void {
    const { term } = this;
    const { clock } = term.context;
    term.deps.store.list(after, PAGE, (page) => {
      if (term.hasEnded) return;
      const startedAt = clock.now();
      const streams = page.filter(({ channel }) => isResumableChannel(channel));
      for (const summary of streams) {
        const isEmpty = summary.head.firstOffset > summary.head.lastOffset;
        totals.streams += isEmpty ? 0 : 1;
        totals.bytes += STREAM_BYTES + (isEmpty ? 0 : summary.bytes);
        if (!isEmpty && this.isDue(summary)) this.due(summary.channel);
      }
      if (streams.length < PAGE) {
        this.totals = totals;
        return done();
      }
      const pauseMs = PAGE_PAUSE_FACTOR * (clock.now() - startedAt);
      term.journal.afterSync(() => clock.after(pauseMs, () => this.scan(streams.at(-1)!.channel, totals, done)));
    });
  }

  /** Reads the state without loading the stream into the cache. */
  private isDue({ channel, head }: ChannelSummary): boolean {
    const { term } = this;
    if (term.replicasOf(channel)[0] !== term.context.selfId) return false;
    const cached = term.cache.find(channel);
    const state = decodeState((cached ?? term.deps.store.open(channel)).attachments);
    if (state === null || state.start > head.firstOffset) return true;
    const idleMs = cached?.idleMs ?? term.retention.ageOf(head.touchedAt);
    return this.lifetime.hasExpired(state, idleMs, cached === undefined ? null : stateOf(cached));
  }
}
