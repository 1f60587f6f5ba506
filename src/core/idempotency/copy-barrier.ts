/**
 * Finds out whether all members have this node's view and have finished copying idempotency keys to the replicas of that
 * view. Until then, a new replica may lack keys, so a key must be checked on all replicas.
 */
import type { PeerTable } from '../peers/peer-table.js';
import { PeerRequest } from '../peers/request.js';
import type { PeerRpc } from '../peers/rpc.js';
import type { View } from '../peers/view.js';
import type { Clock } from '../ports.js';
import type { KeyReplicas } from './key-replicas.js';

/** The minimum interval at which the members are asked whether they have finished copying keys. */
const POLL_MS = 500;
const MAX_CONFIRMED_VIEWS = 4;

export class CopyBarrier {
  /** The views in which this node has confirmed its copies, and in which another member's barrier may still be complete. */
  confirmedViews: readonly View[] = [];
  private readonly copied: PeerRequest<string, boolean>;
  /** The last `KeyReplicas.generation` for which all members had finished copying keys. */
  private completeGeneration = -1;
  private nextPollAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly replicas: KeyReplicas,
    private readonly peers: PeerTable,
    rpc: PeerRpc,
    private readonly clock: Pick<Clock, 'now'>,
  ) {
    this.copied = new PeerRequest(rpc, { op: 'leader-keys.copied' }, (digest, respond) => {
      replicas.flush();
      const hasCopied = digest === peers.digest && replicas.idle;
      if (hasCopied && this.confirmedViews.at(-1)?.digest !== digest)
        this.confirmedViews = [...this.confirmedViews, peers.view].slice(-MAX_CONFIRMED_VIEWS);
      respond(hasCopied);
    });
  }

  get isComplete(): boolean {
    return this.completeGeneration === this.replicas.generation;
  }

  /** Asks one member whether it has this node's view and has finished copying keys. */
  ask(nodeId: string, done: (hasCopied: boolean | null) => void): void {
    this.copied.send(nodeId, this.peers.digest, done);
  }

  /** Asks the members, unless the barrier is complete or they were asked recently. */
  poll(): void {
    if (this.isComplete || this.clock.now() < this.nextPollAt) return;
    const { generation } = this.replicas;
    this.nextPollAt = this.clock.now() + POLL_MS;
    this.copied.sendToAll(this.peers.digest, (responses) => {
      if ([...responses.values()].every(Boolean)) this.completeGeneration = generation;
      if (this.isComplete) this.confirmedViews = [this.peers.view];
    });
  }
}
