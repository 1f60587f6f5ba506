/** Records the events after which docs/guarantees.md and docs/history.md allow a stream to lack its earlier messages. */
import type { Cluster } from '../world/cluster.js';
import { override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER } from './delivery-model.js';

/**
 * `lost` means that all replicas have exited and no copy remains. `evicted` means that a node emptied the stream to stay within
 * `historyBytes`. `purged` means that a client requested the removal of its messages. `merged` means that a leader
 * chose one of two diverged logs.
 */
export type LossKind = 'lost' | 'evicted' | 'purged' | 'merged';

const hasCopy = ({ mesh }: SimNode, stream: string): boolean => Boolean(mesh.explainHistory(stream)?.copy);

export class Losses {
  private readonly events: { readonly kind: LossKind; readonly stream: string; readonly at: Moment }[] = [];
  private readonly epochStarts = new Map<string, Moment>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
  ) {}

  /** Records the evictions, merges, epochs and discarded copies of a node that has just started. */
  observe({ mesh }: SimNode): void {
    mesh.onEviction((stream) => this.record('evicted', stream));
    override(mesh.components.history?.memory.leadership, 'openEpoch', (open) => (stream, reset, lastOffset) => {
      if (reset === 'diverged') this.record('merged', stream.name);
      open(stream, reset, lastOffset);
      this.recordEpoch(stream.epochHistory.at(-1)!.epoch);
    });
    override(mesh.components.history?.memory.replica, 'onDropReplica', (drop) => (peer, frame) => {
      drop(peer, frame);
      const leader = this.cluster.ofBoot(peer.record.boot);
      if (leader !== undefined) this.discarded(leader, frame.channel);
    });
  }

  record(kind: LossKind, stream: string): void {
    this.events.push({ kind, stream, at: this.oracle.moment() });
  }

  recordEpoch(epoch: string): void {
    this.epochStarts.set(epoch, this.oracle.moment());
  }

  /** Returns the moment at which a leader began the epoch, which can be long before a client sees it. */
  startOf(epoch: string): Moment {
    return this.epochStarts.get(epoch) ?? NEVER;
  }

  /** Records the streams that a process may have held when it exited, and of which the remaining nodes have no copy. */
  ended(node: SimNode, streams: readonly string[]): void {
    for (const stream of streams) {
      if (this.isHeld(stream)) continue;
      // A node that has left gracefully has already discarded its copies.
      const mayHaveHeld = node.mesh.phase === 'left' || node.mesh.replicasOf(stream).includes(node.nodeId);
      if (mayHaveHeld || hasCopy(node, stream)) this.record('lost', stream);
    }
  }

  /** A leader's request to discard a former replica's copy can arrive after the leader and all its replicas have exited. */
  discarded(leader: SimNode, stream: string): void {
    if (leader.alive || this.isHeld(stream)) return;
    const replicas = leader.mesh.replicasOf(stream);
    const followers = leader.mesh.members().filter(({ nodeId }) => replicas.includes(nodeId));
    if (!followers.some(({ boot }) => this.cluster.ofBoot(boot)?.alive)) this.record('lost', stream);
  }

  private isHeld(stream: string): boolean {
    return this.cluster.nodes.some((node) => hasCopy(node, stream));
  }

  /** Returns true if the stream had such an event in the interval, which is the whole run by default. */
  was(kind: LossKind, stream: string, from: Moment = 0, to: Moment = NEVER): boolean {
    return this.events.some((one) => one.kind === kind && one.stream === stream && one.at >= from && one.at <= to);
  }

  /** Returns true if the stream was ever purged or evicted. Either can take effect on another replica much later. */
  wasEmptied(stream: string): boolean {
    return this.was('purged', stream) || this.was('evicted', stream);
  }
}
