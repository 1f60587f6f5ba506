/**
 * Rule 19: tells a peer on which channels it may have missed this node's publishes. The peer then notifies only the clients of
 * those channels. It cannot find them itself, because it never sees the lost messages.
 */
import { LOSS_REPORTS } from '../features.js';
import type { Echo } from '../peers/canary.js';
import type { Peer } from '../peers/peer.js';
import { NO_BODY, ofFeature, PeerRequest } from '../peers/request.js';
import type { PeerRpc } from '../peers/rpc.js';
import type { Clock } from '../ports.js';
import { setBounded } from '../util/bounded-map.js';
import { bitOf, ChannelFilter, FILTER_BITS } from './channel-filter.js';
import { CLOCK_DRIFT } from './lease-grants.js';

/** Maximum number of processes remembered, equal to the tombstone limit. A forgotten one is treated as a new one. */
const MAX_PROCESSES = 4096;
/** Separates the stamps of two events if the clock has not advanced between them. */
const MIN_STEP_MS = 0.0001;
const NEVER = Number.POSITIVE_INFINITY;

/** A process that has been a recipient of this node's publishes. Times are stamps. */
interface Recipient {
  /** The start of its unreported loss. */
  missesSince: number;
  /** Set when a session is lost: the last time at which the process is known to have had this node in its view. */
  sawThisNodeAt: number | null;
}

export class LossReports {
  private readonly report: PeerRequest<ChannelFilter, null>;
  private readonly removal: PeerRequest<{ readonly boot: number }, { readonly ageMs: number | null }>;
  private readonly startedAt: number;
  private lastStamp = 0;
  /** The stamp of the latest publish for each bit of a filter, and for all of them. It is 0 if there was none. */
  private readonly publishedAt = new Float64Array(FILTER_BITS);
  private lastPublishedAt = 0;
  /** Both maps are keyed by instance ID. The second has the time at which this node removed a process that has not asked yet. */
  private readonly recipients = new Map<number, Recipient>();
  private readonly removedAt = new Map<number, number>();

  constructor(
    private readonly rpc: PeerRpc,
    private readonly clock: Clock,
    private readonly boot: number,
    onReport: (channels: ChannelFilter) => void,
  ) {
    this.startedAt = clock.now();
    const request = { encode: ({ bytes }: ChannelFilter) => bytes, decode: ChannelFilter.decode };
    const type = { ...ofFeature(LOSS_REPORTS, 'report'), request, response: NO_BODY };
    this.report = new PeerRequest(rpc, type, (channels, respond) => {
      onReport(channels);
      respond(null);
    });
    this.removal = new PeerRequest(rpc, ofFeature(LOSS_REPORTS, 'removal'), ({ boot }, respond) => {
      const at = this.removedAt.get(boot);
      this.removedAt.delete(boot);
      respond({ ageMs: at === undefined ? null : clock.now() - at });
    });
  }

  /** Returns the milliseconds since this node started. Each result is higher than the last. */
  private stamp(): number {
    this.lastStamp = Math.max(this.clock.now() - this.startedAt, this.lastStamp + MIN_STEP_MS);
    return this.lastStamp;
  }

  /** Records a publish at the moment at which its recipients are chosen. */
  routed(channel: string): void {
    this.lastPublishedAt = this.stamp();
    this.publishedAt[bitOf(channel)] = this.lastPublishedAt;
  }

  /** Records that the peer's queue has dropped a publish without naming its channel to the peer. */
  dropped(peer: Peer, channel: string): void {
    this.misses(peer, this.stamp());
    this.routed(channel);
  }

  /** Records that the peer has left this node's view. */
  removed(peer: Peer): void {
    const { boot } = peer.record;
    setBounded(this.removedAt, boot, this.removedAt.get(boot) ?? this.clock.now(), MAX_PROCESSES);
    this.misses(peer, this.stamp());
  }

  /** `echo` is the last one of the session. */
  sessionLost({ record: { boot } }: Peer, echo: Echo | null): void {
    const recipient = this.recipients.get(boot);
    if (recipient) recipient.sawThisNodeAt ??= echo === null ? 0 : echo.at - echo.roundTripMs - this.startedAt;
  }

  private misses({ record: { boot } }: Peer, since: number): void {
    const recipient = this.recipients.get(boot);
    if (recipient) recipient.missesSince = Math.min(recipient.missesSince, since);
  }

  /** Reports to each peer that has missed publishes and receives them again. The next call repeats a report that has failed. */
  send(peers: readonly Peer[] = this.rpc.peers.inView): void {
    for (const peer of peers) {
      if (peer.session === null || !peer.isRoutable) continue;
      const { boot } = peer.record;
      // A process that was ready before it met this node has had clients on the other side of a partition (rule 12).
      const missesSince = peer.session.peerReady ? 0 : NEVER;
      const recipient = this.recipients.get(boot) ?? { missesSince, sawThisNodeAt: null };
      setBounded(this.recipients, boot, recipient, MAX_PROCESSES);
      if (!peer.supports(LOSS_REPORTS)) continue;
      if (recipient.sawThisNodeAt !== null) this.askForRemoval(peer, recipient.sawThisNodeAt);
      if (this.lastPublishedAt > recipient.missesSince) this.sendReport(peer, recipient.missesSince);
      recipient.sawThisNodeAt = null;
      recipient.missesSince = NEVER;
    }
  }

  /**
   * The peer may have declared this node dead long before this node noticed. From then on, it has confirmed subscribes without
   * this node, whose publishes have skipped them.
   */
  private askForRemoval(peer: Peer, earliest: number): void {
    const sentAt = this.stamp();
    this.removal.send(peer.nodeId, { boot: this.boot }, (response) => {
      const ageMs = response === null ? NEVER : response.ageMs;
      if (ageMs === null) return;
      this.misses(peer, Math.max(earliest, sentAt - CLOCK_DRIFT * ageMs));
      this.send([peer]);
    });
  }

  private sendReport(peer: Peer, since: number): void {
    const channels = new ChannelFilter();
    for (let bit = 0; bit < FILTER_BITS; bit++) if (this.publishedAt[bit] > since) channels.set(bit);
    this.report.send(peer.nodeId, channels, (_, failure) => {
      if (failure !== undefined) this.misses(peer, since);
    });
  }
}
