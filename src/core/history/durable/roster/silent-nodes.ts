/**
 * Finds the members that have been suspected for a while. A write needs all replicas, so one frozen node would stop most
 * channels until it is declared dead. The others leave it out of the roster much earlier, because a mistake costs only a
 * term, whereas a false death loses messages. All nodes learn of a suspicion by gossip, so they reach the same result.
 */

import type { CoreContext } from '../../../context.js';
import type { Peer } from '../../../peers/peer.js';
import type { Cancel } from '../../../ports.js';
import type { HistoryHost } from '../../ports.js';
import type { ExclusionPolicy } from './exclusion-policy.js';

export class SilentNodes {
  readonly nodeIds = new Set<string>();
  private readonly timers = new Map<string, Cancel>();

  constructor(
    private readonly context: Pick<CoreContext, 'clock' | 'timeouts' | 'meter'>,
    private readonly host: Pick<HistoryHost, 'membership' | 'peers'>,
    private readonly exclusions: ExclusionPolicy,
    private readonly changed: () => void,
  ) {}

  /** Called when membership records have changed. */
  update(): void {
    const { refutationMs } = this.context.timeouts;
    if (refutationMs === Number.POSITIVE_INFINITY) return;
    const { membership, peers } = this.host;
    const { size } = this.nodeIds;
    for (const nodeId of this.timers.keys()) if (membership.stateOf(nodeId) !== 'suspect') this.clear(nodeId);
    for (const { nodeId } of peers.inView)
      if (membership.stateOf(nodeId) === 'suspect' && !this.timers.has(nodeId))
        this.timers.set(
          nodeId,
          this.context.clock.after(refutationMs, () => this.add(nodeId)),
        );
    if (this.nodeIds.size < size) this.changed();
  }

  /** Rule D17: a suspect whose process has evidently exited gets no time to refute the suspicion. */
  seemsStopped(nodeId: string): void {
    this.update();
    if (this.timers.has(nodeId)) this.add(nodeId);
  }

  /** Leaves out a suspect that no node with a disk can reach (silence-check.ts), unless another is left out already. */
  confirmedSilent(nodeId: string): void {
    this.update();
    if (!this.timers.has(nodeId) || this.nodeIds.size > 0) return;
    this.context.meter.count('storage_exclusions_total');
    this.exclusions.excluded(nodeId);
    this.add(nodeId);
  }

  /** Any later frame ends the silence, because a running member's refutation can arrive much later. */
  isConfirmedSilent({ nodeId, inbox }: Peer): boolean {
    return this.exclusions.wasExcludedAfter(nodeId, inbox.receivedAt);
  }

  stop(): void {
    for (const nodeId of this.timers.keys()) this.clear(nodeId);
  }

  private add(nodeId: string): void {
    if (this.nodeIds.has(nodeId)) return;
    this.nodeIds.add(nodeId);
    this.changed();
  }

  private clear(nodeId: string): void {
    this.timers.get(nodeId)!();
    this.timers.delete(nodeId);
    this.nodeIds.delete(nodeId);
    this.exclusions.suspicionEnded(nodeId, this.host.membership.stateOf(nodeId) === 'alive');
  }
}
