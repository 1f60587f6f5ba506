/**
 * Protects the idempotency keys of a small cluster while it grows. If two nodes join a single node, they are a majority of
 * the replicas before they have received its keys. A node that joins such a cluster therefore also looks each key up on the
 * earlier replicas, until they confirm that they have copied their keys.
 */
import type { View } from '../peers/view.js';
import type { Clock } from '../ports.js';
import type { CopyBarrier } from './copy-barrier.js';
import type { KeyReplicas } from './key-replicas.js';

const POLL_MS = 100;

export class InitialCopy {
  constructor(
    private readonly selfId: string,
    private readonly replicas: Pick<KeyReplicas, 'uncopiedReplicas'>,
    private readonly barrier: Pick<CopyBarrier, 'ask'>,
    private readonly clock: Pick<Clock, 'after'>,
  ) {}

  viewChanged(before: View, view: View): void {
    const selfId = this.selfId;
    const { uncopiedReplicas } = this.replicas;
    for (const [nodeId, boot] of uncopiedReplicas)
      if (!view.members.some((member) => member.boot === boot)) uncopiedReplicas.delete(nodeId);
    if (before.ring.ids.includes(selfId) || !view.ring.ids.includes(selfId)) return;
    const earlier = view.members.filter(({ nodeId }) => nodeId !== selfId && view.ring.ids.includes(nodeId));
    const areInEveryMajority = 2 * earlier.length >= view.shape.replicas;
    if (areInEveryMajority) return;
    for (const { nodeId, boot } of earlier) {
      uncopiedReplicas.set(nodeId, boot);
      this.pollLater(nodeId);
    }
  }

  /** Asks the node until it has copied its keys or is no longer a member. */
  private pollLater(nodeId: string): void {
    const { uncopiedReplicas } = this.replicas;
    this.clock.after(POLL_MS, () => {
      if (!uncopiedReplicas.has(nodeId)) return;
      this.barrier.ask(nodeId, (hasCopied, failure) => {
        // Releases before 0.7.0 support neither this request nor lookups.
        if (hasCopied || failure?.reason === 'unsupported') uncopiedReplicas.delete(nodeId);
        else this.pollLater(nodeId);
      });
    });
  }
}
