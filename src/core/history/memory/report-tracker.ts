/**
 * Tracks the peers whose replica reports follow their sync barrier (report-sender.ts). It requests their reports one
 * page at a time, so that a report that is needed now never waits behind more than one page.
 */

import type { ReportProgress } from '../../frames/history.js';
import type { Peer } from '../../peers/peer.js';
import type { HistoryHost } from '../ports.js';
import type { TransferPacer } from './transfer-pacer.js';

/** The maximum number of channels in one `ReportRequest`. */
const CHANNELS_PER_REQUEST = 500;

interface Outstanding {
  /** The channels that were requested ahead of the pages. The value is true once the peer has responded. */
  readonly requested: Map<string, boolean>;
  /** The requested channels to send at the end of the tick. */
  readonly unsent: string[];
  /** True if the last page has arrived and the next one has not been requested. */
  needsPage: boolean;
}

export class ReportTracker {
  private readonly outstanding = new Map<Peer, Outstanding>();

  constructor(
    private readonly host: HistoryHost,
    private readonly pacer: TransferPacer,
  ) {}

  /** Returns true if the peer's sync barrier covers all its logs. */
  isCompleteFrom(peer: Peer): boolean {
    return !this.outstanding.has(peer);
  }

  /** True if the sync barrier of every member covers all its logs. */
  get isComplete(): boolean {
    for (const peer of this.outstanding.keys()) if (peer.inView) return false;
    return true;
  }

  /** Returns true if the peer's sync barrier covers the channel. Otherwise requests the channel's report. */
  requireFrom(peer: Peer, channel: string): boolean {
    const outstanding = this.outstanding.get(peer);
    if (outstanding === undefined) return true;
    const isAnswered = outstanding.requested.get(channel);
    if (isAnswered !== undefined) return isAnswered;
    outstanding.requested.set(channel, false);
    if (outstanding.unsent.push(channel) === 1) this.host.flusher.flushHistorySoon();
    return false;
  }

  /** Returns true if the sync barrier of every member covers the channel. Requests the missing reports. */
  require(channel: string): boolean {
    let hasAll = true;
    for (const peer of this.outstanding.keys()) if (peer.inView && !this.requireFrom(peer, channel)) hasAll = false;
    return hasAll;
  }

  onReportProgress(peer: Peer, { channels, more }: ReportProgress): void {
    if (!more) return this.clear(peer);
    let outstanding = this.outstanding.get(peer);
    if (outstanding === undefined) {
      outstanding = { requested: new Map(), unsent: [], needsPage: false };
      this.outstanding.set(peer, outstanding);
    }
    for (const channel of channels) if (outstanding.requested.has(channel)) outstanding.requested.set(channel, true);
    if (channels.length > 0) return;
    outstanding.needsPage = true;
    this.requestPages();
  }

  /** Requests the next page from each peer whose last page has arrived, unless the transfer is paused. */
  requestPages(): void {
    if (this.pacer.isPaused) return;
    for (const [peer, outstanding] of this.outstanding) {
      if (!outstanding.needsPage) continue;
      outstanding.needsPage = false;
      peer.sendQueue.sendControl({ kind: 'reportRequest', channels: [] });
    }
  }

  /** Called when the peer's reports are complete, when it announces a view and when its session is lost. */
  clear(peer: Peer): void {
    this.outstanding.delete(peer);
  }

  flush(): void {
    for (const [peer, { unsent }] of this.outstanding)
      while (unsent.length > 0)
        peer.sendQueue.sendControl({ kind: 'reportRequest', channels: unsent.splice(0, CHANNELS_PER_REQUEST) });
  }
}
