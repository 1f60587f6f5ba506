/**
 * Scans the streams in this node's store. It adds up their size, and passes on those that this node leads and that have
 * expired, must be closed, or still hold the data of a deleted stream.
 */

import { RESUMABLE_PREFIX } from '../../internal-names.js';
import type { ChannelView, LedChannels } from '../durable/service/led-channels.js';
import type { Lifetime } from './lifetime.js';
import { decodeState, type StreamState } from './state.js';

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
  /** Likewise, the size of the streams that this node leads, by the user of the client that created them. */
  private byOwner = new Map<string, number>();
  private isFirstScan = true;
  private nextScanAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly channels: LedChannels,
    private readonly lifetime: Lifetime,
    private readonly due: (channel: string) => void,
  ) {}

  bytesOf(owner: string): number {
    return this.byOwner.get(owner) ?? 0;
  }

  /** Counts bytes that this node has stored as the stream's leader. */
  add({ owner }: StreamState, bytes: number): void {
    this.totals.bytes += bytes;
    if (owner !== undefined) this.byOwner.set(owner, this.bytesOf(owner) + bytes);
  }

  /** Runs about once per second. */
  tick(): void {
    const { clock } = this.channels.context;
    const startedAt = clock.now();
    if (startedAt < this.nextScanAt) return;
    const wasSettled = this.channels.isSettled;
    const totals = { streams: 0, bytes: 0 };
    const byOwner = new Map<string, number>();
    this.nextScanAt = Number.POSITIVE_INFINITY;
    this.channels.scanPrefix(RESUMABLE_PREFIX, {
      visit: (page) => {
        for (const { channel, head, bytes } of page) {
          const isEmpty = head.firstOffset > head.lastOffset;
          totals.streams += isEmpty ? 0 : 1;
          totals.bytes += STREAM_BYTES + (isEmpty ? 0 : bytes);
          // An empty channel has an attachment only if a leader of release 0.5, in an earlier term, deleted its stream.
          const view = (!isEmpty || this.isFirstScan) && this.channels.leads(channel) && this.channels.peek(channel);
          if (!view || (isEmpty && view.attachments.size === 0)) continue;
          const state = decodeState(view.attachments);
          if (state?.owner !== undefined)
            byOwner.set(state.owner, (byOwner.get(state.owner) ?? 0) + STREAM_BYTES + state.bytes);
          if (this.isDue(channel, view, state)) this.due(channel);
        }
      },
      end: () => {
        this.totals = totals;
        this.byOwner = byOwner;
        this.isFirstScan &&= !wasSettled;
        this.nextScanAt = clock.now() + Math.max(MIN_SCAN_PAUSE_MS, SCAN_PAUSE_FACTOR * (clock.now() - startedAt));
      },
    });
  }

  private isDue(name: string, view: ChannelView, state: StreamState | null): boolean {
    if (state === null || state.start > view.head.firstOffset) return true;
    return (
      this.lifetime.isAbandoned(state, view.lastAppendAgeMs) ||
      this.lifetime.hasExpired(state, view.idleMs, this.channels.find(name))
    );
  }
}
