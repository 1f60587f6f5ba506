/**
 * Chooses the nodes that reserve a key. An application's key is reserved on all replicas. A retry key is reserved on just
 * a majority of them while the replicas are not changing, which takes one request in a cluster of three nodes.
 */
import { RETRY_KEYS } from '../features.js';
import type { PeerTable } from '../peers/peer-table.js';
import type { CopyBarrier } from './copy-barrier.js';
import { allOf, type KeyReplicas, type Quorum } from './key-replicas.js';

export class Quorums {
  constructor(
    private readonly replicas: KeyReplicas,
    private readonly barrier: CopyBarrier,
    private readonly peers: PeerTable,
  ) {}

  /** Returns the quorum for `keyCount` keys of a channel, of which `retryKeyCount` are retry keys. */
  choose(channel: string, keyCount: number, retryKeyCount: number): Quorum {
    const current = keyCount === 0 ? [] : this.replicas.of(channel);
    if (retryKeyCount === 0) return allOf(current);
    const instanceIds = this.replicas.instanceIdsOf(current);
    const { digest } = this.peers;
    const isOutdated = (): boolean => digest !== this.peers.digest && this.hasNewReplica(channel, instanceIds);
    if (this.peers.lacking(RETRY_KEYS).length === 0) {
      this.barrier.poll();
      if (this.barrier.isComplete && retryKeyCount === keyCount) return { ...this.majorityOf(current), isOutdated };
    }
    return { ...allOf([...new Set([...current, ...this.formerReplicas(channel)])]), isOutdated };
  }

  /**
   * Prefers this node, which needs no request, and then the nodes whose IDs follow its own. The order is the same for all
   * channels, so that concurrent reservations share their writes.
   */
  majorityOf(replicas: readonly string[]): Quorum {
    const { selfId } = this.peers;
    const sorted = replicas.toSorted();
    const nodes = [...sorted.filter((nodeId) => nodeId >= selfId), ...sorted.filter((nodeId) => nodeId < selfId)];
    return { nodes, askedFirst: Math.floor(nodes.length / 2) + 1 };
  }

  /** A member that still has an earlier view can reserve a key on a majority that includes none of the current replicas. */
  formerReplicas(channel: string): string[] {
    const { peers } = this;
    return this.barrier.confirmedViews
      .flatMap(({ ring }) => ring.replicas(channel))
      .filter((nodeId) => nodeId === peers.selfId || peers.find(nodeId)?.inView);
  }

  /** Another node may reserve the same key on a majority of the new replicas as soon as this node has confirmed their view. */
  private hasNewReplica(channel: string, instanceIds: readonly number[]): boolean {
    return this.replicas.instanceIdsOf(this.replicas.of(channel)).some((boot) => !instanceIds.includes(boot));
  }
}
