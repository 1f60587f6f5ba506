/**
 * Rule D21. A publish that skips the history of a durable channel needs no term, so it can miss a subscriber that was
 * confirmed without a silent member. The subscriber's node asks afterwards whether there was such a publish.
 */

import type { Peer } from '../peers/peer.js';
import { PeerRequest } from '../peers/request.js';
import type { PeerRpc } from '../peers/rpc.js';
import type { Clock } from '../ports.js';
import { CLOCK_DRIFT } from './lease-grants.js';

export class UnstoredPublishes {
  private readonly request: PeerRequest<{ readonly wasOmitted: boolean }, { readonly ageMs: number | null }>;
  /** The times of this node's last such publish, and of the last one that relied on another node's directory. */
  private lastAt: number | null = null;
  private lastLookupAt: number | null = null;

  constructor(
    private readonly rpc: PeerRpc,
    private readonly clock: Clock,
  ) {
    this.request = new PeerRequest(rpc, { op: 'early-subscribe.unstored' }, ({ wasOmitted }, respond) => {
      const at = wasOmitted ? this.lastAt : this.lastLookupAt;
      respond({ ageMs: at === null ? null : clock.now() - at });
    });
  }

  published(channel: string): void {
    const { view, selfId } = this.rpc.peers;
    this.lastAt = this.clock.now();
    if (!view.ring.owners(channel).includes(selfId)) this.lastLookupAt = this.lastAt;
  }

  /** Calls `mayHaveMissed` unless the peer responds that none of its publishes after `since` can have missed this node. */
  check({ nodeId }: Peer, wasOmitted: boolean, since: number, mayHaveMissed: () => void): void {
    this.request.send(nodeId, { wasOmitted }, (response) => {
      const ageMs = response === null ? 0 : response.ageMs;
      if (ageMs !== null && ageMs <= CLOCK_DRIFT * (this.clock.now() - since)) mayHaveMissed();
    });
  }
}
