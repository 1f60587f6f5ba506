/**
 * Scans the streams in this node's store. It adds up their size, and passes on those that this node leads and that have
 * expired or still hold the entries of a deleted stream.
 */

import { RESUMABLE_PREFIX } from '../../internal-names.js';
import type { LedChannels } from '../durable/service/led-channels.js';
import type { Lifetime } from './lifetime.js';
import { decodeState } from './state.js';

/** The pause after a scan, as a multiple of the time that it took, and its minimum. */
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
    private readonly channels: LedChannels,
    private readonly lifetime: Lifetime,
    private readonly due: (channel: string) => void,
  ) {}

  /** Runs about once per second. */
  tick(): void {
    const { clock } = this.channels.context;
    const startedAt = clock.now();
    if (startedAt < this.nextScanAt) return;
    const totals = { streams: 0, bytes: 0 };
    this.nextScanAt = Number.POSITIVE_INFINITY;
    this.channels.scan({
      prefix: RESUMABLE_PREFIX,
      visit: (page) => {
        for (const { channel, head, bytes } of page) {
          const isEmpty = head.firstOffset > head.lastOffset;
          totals.streams += isEmpty ? 0 : 1;
          totals.bytes += STREAM_BYTES + (isEmpty ? 0 : bytes);
          if (!isEmpty && this.isDue(channel)) this.due(channel);
        }
      },
      end: () => {
        this.totals = totals;
        this.nextScanAt = clock.now() + Math.max(MIN_SCAN_PAUSE_MS, SCAN_PAUSE_FACTOR * (clock.now() - startedAt));
      },
    });
  }

  private isDue(name: string): boolean {
    const { channels } = this;
    const view = channels.leads(name) ? channels.peek(name) : null;
    if (view === null) return false;
    const state = decodeState(view.attachments);
    if (state === null || state.start > view.head.firstOffset) return true;
    return this.lifetime.hasExpired(state, view.idleMs, channels.find(name));
  }
}
