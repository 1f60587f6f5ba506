/**
 * Removes the copies that a takeover on request did not see. Such a takeover asks only the channel's replicas under the
 * open rosters, so the listing may report further holders later.
 */

import type { ReplicaSummary } from '../../../frames/durable.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { sharedOffset } from '../model/epoch-names.js';
import { stateOf } from '../replication/durable-leader-state.js';
import type { TermScope } from '../replication/term-scope.js';
import type { Reports } from './takeover-plan.js';

interface LeftOverDeps {
  /** Returns true until the channel's replicas have its head. */
  isStarting(channel: string): boolean;
  /** Called when a holder has removed its copy. */
  progressed(): void;
}

export class LeftOvers {
  /** The channels whose replicas are not complete yet, and the number of removals that are not synced. */
  private readonly waiting = new Map<string, Reports>();
  private removing = 0;

  constructor(
    private readonly term: TermScope,
    private readonly deps: LeftOverDeps,
  ) {}

  get isRemoving(): boolean {
    return this.removing > 0;
  }
  get isDone(): boolean {
    return this.waiting.size + this.removing === 0;
  }

  /** Takes the reports of a channel that a request has taken over. Those of its replicas may be outdated. */
  add(channel: string, reports: Reports): void {
    const { term } = this;
    const others = [...reports].filter(
      ([nodeId]) => !term.mayHold(nodeId, channel) && !term.participant(nodeId).isLeaving,
    );
    if (others.length > 0) this.waiting.set(channel, new Map(others));
  }

  /** Rule D5: a copy is removed only after all replicas have synced the whole channel. */
  removeDue(): void {
    const { term } = this;
    for (const [channel, reports] of this.waiting) {
      const replica = term.cache.get(channel);
      if (this.deps.isStarting(channel) || stateOf(replica)?.sources) continue;
      this.waiting.delete(channel);
      this.removing++;
      const segmentFor = (nodeId: string) => ({
        action: this.actionFor(replica, nodeId, reports.get(nodeId)!),
        channel,
      });
      term.sendToAll([...reports.keys()], segmentFor, () => {
        this.removing--;
        this.deps.progressed();
      });
    }
  }

  /** The holder saves its entries unless the channel's log continues them or they are known to have been deleted. */
  private actionFor(replica: ChannelReplica, nodeId: string, report: ReplicaSummary): 'drop' | 'discard' {
    const shared = sharedOffset(report, replica);
    if (shared >= 0) return report.committed <= shared ? 'drop' : 'discard';
    const verdict = this.term.survivors.judge(replica.name, report.term, this.term.participant(nodeId).diskId);
    return verdict === 'deleted' ? 'drop' : 'discard';
  }
}
