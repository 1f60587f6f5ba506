/**
 * Records the partitions of a run, and the channels that each one concerns. A channel is split while a running node has
 * removed one of its replicas, which is also running, because the two can then follow different leaders.
 */
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER } from './delivery-model.js';

/** The interval during which one node had removed another from its view. */
export interface Absence {
  readonly from: Moment;
  to: Moment;
}

export interface KnownMembers {
  /** The processes in the node's current view. */
  readonly view: ReadonlySet<SimNode>;
  /** The moment at which each process first entered the view. */
  readonly first: ReadonlyMap<SimNode, Moment>;
}

/** The removal of a member that was running and had not finished leaving. */
interface Removal {
  readonly by: SimNode;
  readonly lost: SimNode;
  readonly absence: Absence;
  /** The moment at which both nodes again had a sync barrier from each other. */
  syncedAt: Moment;
  /** The logs that `lost` held, or of which it was a replica in the view of any node before that moment. */
  readonly logs: Set<string>;
  /** False if `lost` was leaving and had no copies, so that the removal concerns only its own clients. */
  readonly splitsLogs: boolean;
}

/** Returns true if `a` has a sync barrier from `b` for its current view. */
export function hasSyncBarrier(a: SimNode, b: SimNode): boolean {
  return a.mesh.cluster.members().some(({ boot, synced }) => boot === b.mesh.boot && synced);
}

export function haveSynced(a: SimNode, b: SimNode): boolean {
  return hasSyncBarrier(a, b) && hasSyncBarrier(b, a);
}

export class Splits {
  /** The logs of the channels with history or presence. */
  readonly logs: string[] = [];
  private readonly removals: Removal[] = [];
  /** The removals between running nodes that have not synced again. */
  private readonly unsynced = new Set<Removal>();
  /** For each running node, the node IDs of each log's replicas in its view. */
  private readonly replicas = new Map<SimNode, Map<string, readonly string[]>>();

  constructor(
    private readonly oracle: DeliveryModel,
    private readonly endOf: (node: SimNode) => Moment,
  ) {}

  /** Records a removal. Call it before `viewChanged`, so that the view before the removal counts. */
  removed(by: SimNode, lost: SimNode, absence: Absence, splitsLogs = true): void {
    const removal = { by, lost, absence, syncedAt: NEVER, logs: new Set(this.heldBy(lost)), splitsLogs };
    this.removals.push(removal);
    this.unsynced.add(removal);
    for (const [node, replicas] of this.replicas) if (node.alive) addStreams(removal, replicas);
  }

  /** Records the removal of a leaving node. That node owns no channels, so this is a partition only if it still has a log. */
  removedWhileLeaving(by: SimNode, lost: SimNode, absence: Absence): void {
    this.removed(by, lost, absence, this.heldBy(lost).length > 0);
  }

  /** A node remains a replica of a channel until it has handed over its copy, even if the ring has moved the channel. */
  private heldBy(node: SimNode): string[] {
    return this.logs.filter((channel) => node.mesh.history.explain(channel)?.copy);
  }

  /**
   * Continues the partitions of a process that has exited. `successor` was on its side, and may have joined during the
   * partition. It has then not removed the other side's nodes itself, and is cut off from each until the two have synced.
   */
  inherit(exited: SimNode, successor: SimNode, { view, first }: KnownMembers): void {
    const removalsBy = (node: SimNode): Removal[] =>
      [...this.unsynced].filter(({ by, splitsLogs }) => by === node && splitsLogs);
    for (const { lost, absence } of removalsBy(exited)) {
      if (!lost.alive || lost === successor || removalsBy(successor).some((own) => own.lost === lost)) continue;
      if (view.has(lost) && (first.get(lost)! < absence.from || haveSynced(successor, lost))) continue;
      const now = this.oracle.moment();
      this.removed(successor, lost, { from: now, to: now });
    }
  }

  viewChanged(node: SimNode): void {
    const replicas = new Map(this.logs.map((channel) => [channel, node.mesh.replicasOf(channel)]));
    this.replicas.set(node, replicas);
    for (const removal of this.unsynced) if (removal.by.alive && removal.lost.alive) addStreams(removal, replicas);
  }

  observeSyncs(node: SimNode): void {
    for (const removal of this.unsynced) {
      const { by, lost, absence } = removal;
      if (absence.to === NEVER || (by !== node && lost !== node)) continue;
      if (by.alive && lost.alive && !haveSynced(by, lost)) continue;
      removal.syncedAt = this.oracle.moment();
      this.unsynced.delete(removal);
    }
  }

  /**
   * Returns true if the log was split during the interval. A partition has healed when its nodes are connected again.
   * Gossip through a third node can restore their views long before that.
   */
  wasSplit(channel: string, from: Moment, to: Moment): boolean {
    return this.during(from, to).some(({ logs }) => logs.has(channel));
  }

  /** Returns true if the log was split during the interval, and one of the two nodes exited before that healed. */
  neverHealed(channel: string, from: Moment, to: Moment): boolean {
    return this.during(from, to).some(
      ({ by, lost, logs, syncedAt }) => logs.has(channel) && Math.min(this.endOf(by), this.endOf(lost)) < syncedAt,
    );
  }

  /** Returns true if another node had declared one of these running nodes dead during the interval. */
  wasDeclaredDead(nodes: readonly SimNode[], from: Moment, to: Moment): boolean {
    return this.during(from, to).some(({ lost }) => nodes.includes(lost));
  }

  private during(from: Moment, to: Moment): Removal[] {
    return this.removals.filter(
      ({ by, lost, absence, syncedAt }) =>
        absence.from <= to && Math.min(syncedAt, this.endOf(by), this.endOf(lost)) >= from,
    );
  }
}

function addStreams({ lost, logs, splitsLogs }: Removal, replicas: ReadonlyMap<string, readonly string[]>): void {
  if (!splitsLogs) return;
  for (const [channel, nodeIds] of replicas) if (nodeIds.includes(lost.nodeId)) logs.add(channel);
}
