/**
 * Records each node's views: which members it removed and when, and which nodes it could not have known. The checkers
 * use this to decide whether the delivery guarantee applied (docs/internals/routing.md).
 */
import type { Frame } from '../../core/frames/index.js';
import type { Cluster } from '../world/cluster.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER } from './delivery-model.js';

interface Absence {
  readonly from: Moment;
  to: Moment;
}

interface Removal {
  readonly by: SimNode;
  readonly lost: SimNode;
  readonly absence: Absence;
  /** The moment at which both nodes again had a sync barrier from each other. */
  syncedAt: Moment;
}

/** The view history of one node. */
interface NodeViews {
  digest: string;
  view: Set<SimNode>;
  /** The moment at which each process first entered the view. `away` holds the intervals in which it was removed. */
  readonly first: Map<SimNode, Moment>;
  readonly away: Map<SimNode, Absence[]>;
  /** The processes that were reported dead to this node before it became ready. */
  readonly reportedDead: Set<SimNode>;
  /**
   * The ready processes that this node could not know when it became ready, because no chain of views led to them or
   * they were declared dead.
   */
  readonly apart: Set<SimNode>;
}

/** Returns true if `a` has a sync barrier from `b` for its current view. */
export function hasSyncBarrier(a: SimNode, b: SimNode): boolean {
  return a.mesh.members().some(({ boot, synced }) => boot === b.mesh.boot && synced);
}

export class ViewHistory {
  private readonly viewsByNode = new Map<SimNode, NodeViews>();
  /** The removals of members that were alive and not leaving. */
  private readonly removals: Removal[] = [];
  /** The removals between running nodes that have not synced again. */
  private readonly unsynced = new Set<Removal>();
  private readonly ended = new Map<SimNode, Moment>();

  constructor(
    private readonly cluster: Cluster,
    private readonly oracle: DeliveryModel,
  ) {}

  /** Records the node's view after its turn. */
  observe(node: SimNode): void {
    this.observeSyncs(node);
    const digest = node.mesh.digest();
    const viewsOf = this.viewsOf(node);
    if (viewsOf.digest === digest) return;
    viewsOf.digest = digest;
    const before = viewsOf.view;
    viewsOf.view = new Set([node]);
    for (const peer of node.mesh.members()) {
      const other = this.cluster.ofBoot(peer.boot);
      if (other !== undefined) viewsOf.view.add(other);
    }
    const moment = this.oracle.moment();
    for (const other of viewsOf.view) {
      if (!viewsOf.first.has(other)) viewsOf.first.set(other, moment);
      else if (!before.has(other)) viewsOf.away.get(other)!.at(-1)!.to = moment;
    }
    for (const other of before) {
      if (viewsOf.view.has(other)) continue;
      const absence = { from: moment, to: NEVER };
      if (other.alive && other.mesh.phase !== 'leaving' && other.mesh.phase !== 'left') {
        const removal = { by: node, lost: other, absence, syncedAt: NEVER };
        this.removals.push(removal);
        this.unsynced.add(removal);
      }
      const absences = viewsOf.away.get(other);
      if (absences) absences.push(absence);
      else viewsOf.away.set(other, [absence]);
    }
    const { trace } = this.cluster.world;
    trace.mixText(digest);
    if (trace.recording) {
      const names = [...viewsOf.view].map((other) => other.name).sort();
      this.cluster.note(node.name, `has view ${digest.slice(0, 6)}: ${names.join(' ')}`);
    }
  }

  private observeSyncs(node: SimNode): void {
    for (const removal of this.unsynced) {
      const { by, lost, absence } = removal;
      if (absence.to === NEVER || (by !== node && lost !== node)) continue;
      if (by.alive && lost.alive && !(hasSyncBarrier(by, lost) && hasSyncBarrier(lost, by))) continue;
      removal.syncedAt = this.oracle.moment();
      this.unsynced.delete(removal);
    }
  }

  /** Observes an incoming frame to record which members are reported dead to a joining node. */
  observeFrame(to: SimNode, frame: Frame): void {
    if (this.oracle.readyAt.has(to)) return;
    const records = 'members' in frame ? frame.members : 'updates' in frame ? frame.updates : [];
    for (const { boot, state } of records) {
      const dead = state === 'dead' ? this.cluster.ofBoot(boot) : undefined;
      if (dead !== undefined) this.viewsOf(to).reportedDead.add(dead);
    }
  }

  /** Records the nodes that a newly ready node could not have known. */
  ready(node: SimNode): void {
    const reached = new Set<SimNode>([node]);
    for (const next of reached) for (const other of this.viewsOf(next).view) if (other.alive) reached.add(other);
    for (const other of this.cluster.nodes) {
      if (!this.oracle.readyAt.has(other) || this.viewsOf(node).view.has(other)) continue;
      if (reached.has(other) && !this.viewsOf(node).reportedDead.has(other)) continue;
      this.viewsOf(node).apart.add(other);
      this.viewsOf(other).apart.add(node);
    }
  }

  /** Returns true if the running process with this node ID has become ready. */
  isReady(nodeId: string): boolean {
    return this.cluster.nodes.some((node) => node.nodeId === nodeId && this.oracle.readyAt.has(node));
  }

  /** Returns true if `by` had `lost` in its view and now has another process with the same node ID. */
  isBack(by: SimNode, lost: SimNode): boolean {
    const { first, view } = this.viewsOf(by);
    return first.has(lost) && [...view].some((other) => other !== lost && other.nodeId === lost.nodeId);
  }

  /**
   * Returns true if either node had removed the other during the interval, or if they were still in separate clusters
   * at `from`.
   */
  wereSeparated(a: SimNode, b: SimNode, from: Moment, to: Moment): boolean {
    return this.away(a, b, from, to) || this.away(b, a, from, to) || this.hadNotMerged(a, b, from);
  }

  end(node: SimNode): void {
    this.ended.set(node, this.oracle.moment());
  }

  /** Returns true if, during the interval, one live node had removed another live node from its view. */
  wasSplit(from: Moment, to: Moment): boolean {
    return this.removals.some((removal) => this.overlaps(removal, removal.absence.to, from, to));
  }

  /**
   * Like `wasSplit`, but a split lasts until the two nodes have reconnected and reported their logs. Gossip through a
   * third node can restore their views long before that.
   */
  hadUnmergedLogs(from: Moment, to: Moment): boolean {
    return this.removals.some((removal) => this.overlaps(removal, removal.syncedAt, from, to));
  }

  private overlaps({ by, lost, absence }: Removal, healedAt: Moment, from: Moment, to: Moment): boolean {
    const end = Math.min(healedAt, this.ended.get(by) ?? NEVER, this.ended.get(lost) ?? NEVER);
    return absence.from <= to && end >= from;
  }

  /**
   * Returns true if the last ready process exited during the interval. No node could take over its data, even after a
   * graceful leave.
   */
  hadNoReadyNode(from: Moment, to: Moment): boolean {
    const { readyAt } = this.oracle;
    const isLeft = (at: Moment): boolean =>
      [...readyAt].some(([node, since]) => since < at && (this.ended.get(node) ?? NEVER) > at);
    return [...this.ended.values()].some((at) => at >= from && at <= to && !isLeft(at));
  }

  /** Returns true if two separate clusters had not yet merged at that moment. */
  hadSeparateClusters(at: Moment): boolean {
    return [...this.viewsByNode].some(([node, { apart }]) =>
      [...apart].some((other) => this.hadNotMerged(node, other, at)),
    );
  }

  private away(a: SimNode, b: SimNode, from: Moment, to: Moment): boolean {
    return (
      this.viewsOf(a)
        .away.get(b)
        ?.some((absence) => absence.from <= to && absence.to > from) ?? false
    );
  }

  private hadNotMerged(a: SimNode, b: SimNode, at: Moment): boolean {
    if (!this.viewsOf(a).apart.has(b)) return false;
    return (this.viewsOf(a).first.get(b) ?? NEVER) > at || (this.viewsOf(b).first.get(a) ?? NEVER) > at;
  }

  private viewsOf(node: SimNode): NodeViews {
    let viewsOf = this.viewsByNode.get(node);
    if (viewsOf === undefined) {
      viewsOf = {
        digest: '',
        view: new Set([node]),
        first: new Map(),
        away: new Map(),
        reportedDead: new Set(),
        apart: new Set(),
      };
      this.viewsByNode.set(node, viewsOf);
    }
    return viewsOf;
  }
}
