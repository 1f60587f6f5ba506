/**
 * Rule 19: tells a peer on which channels it may have missed this node's publishes. The peer then notifies only the clients of
 * those channels. It cannot find them itself, because it sees neither the lost messages nor when the loss began.
 */
import { LOSS_REPORTS } from '../features.js';
import type { Peer } from '../peers/peer.js';
import { NO_BODY, ofFeature, PeerRequest } from '../peers/request.js';
import type { PeerRpc } from '../peers/rpc.js';
import { setBounded } from '../util/bounded-map.js';
import { bitOf, ChannelFilter, FILTER_BITS } from './channel-filter.js';

/** Maximum number of processes remembered, equal to the tombstone limit. A forgotten one is treated as a new one. */
const MAX_PROCESSES = 4096;
const FIRST_PERIOD = 1;

export class LossReports {
  private readonly request: PeerRequest<ChannelFilter, null>;
  /** A logical clock, which advances whenever a peer begins to miss publishes. */
  private period = FIRST_PERIOD;
  /** The period of the latest publish for each bit of a filter, and for all of them. It is 0 if there was none. */
  private readonly publishedIn = new Uint32Array(FILTER_BITS);
  private lastPublishedIn = 0;
  /**
   * The first period of each process's unreported loss, or null if it has none, by instance ID. A process has no entry until it
   * has been a recipient with a session.
   */
  private readonly missesSince = new Map<number, number | null>();

  constructor(
    private readonly rpc: PeerRpc,
    onReport: (channels: ChannelFilter) => void,
  ) {
    const request = { encode: ({ bytes }: ChannelFilter) => bytes, decode: ChannelFilter.decode };
    const type = { ...ofFeature(LOSS_REPORTS, 'report'), request, response: NO_BODY };
    this.request = new PeerRequest(rpc, type, (channels, respond) => {
      onReport(channels);
      respond(null);
    });
  }

  /** Records a publish at the moment at which its recipients are chosen. */
  routed(channel: string): void {
    this.publishedIn[bitOf(channel)] = this.period;
    this.lastPublishedIn = this.period;
  }

  /** Records that the peer may miss the publishes from now until the next report. */
  beginLoss({ record: { boot } }: Peer): void {
    if (this.missesSince.get(boot) === null) this.missesSince.set(boot, ++this.period);
  }

  /** Records that the peer's queue has dropped a publish without naming its channel to the peer. */
  dropped(peer: Peer, channel: string): void {
    this.beginLoss(peer);
    this.routed(channel);
  }

  /** Reports to each peer that has missed publishes and receives them again. The next call repeats a report that has failed. */
  send(peers: readonly Peer[] = this.rpc.peers.inView): void {
    for (const peer of peers) {
      if (peer.session === null || !peer.isRoutable) continue;
      const known = this.missesSince.get(peer.record.boot);
      // A process that was ready before it met this node has had clients on the other side of a partition (rule 12).
      const since = known === undefined && peer.session.peerReady ? FIRST_PERIOD : (known ?? null);
      const canReport = peer.supports(LOSS_REPORTS);
      setBounded(this.missesSince, peer.record.boot, canReport ? null : since, MAX_PROCESSES);
      if (canReport && since !== null && since <= this.lastPublishedIn) this.report(peer, since);
    }
  }

  private report({ nodeId, record: { boot } }: Peer, since: number): void {
    const channels = new ChannelFilter();
    for (let bit = 0; bit < FILTER_BITS; bit++) if (this.publishedIn[bit] >= since) channels.set(bit);
    this.request.send(nodeId, channels, (_, failure) => {
      if (failure === undefined) return;
      setBounded(this.missesSince, boot, Math.min(since, this.missesSince.get(boot) ?? since), MAX_PROCESSES);
    });
  }
}
