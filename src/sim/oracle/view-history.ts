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
}

/** The view history of one node. */
interface Sight {
  digest: string;
  view: Set<SimNode>;
  /** The moment at which each process first entered the view. `away` holds the intervals in which it was removed. */
  readonly first: Map<SimNode, Moment>;
  readonly away: Map<SimNode, Absence[]>;
  /** The processes that were reported dead to this node before it became ready. */
  readonly heardDead: Set<SimNode>;
  /**
   * The ready processes that this node could not know when it became ready, because no chain of views led to them or
   * they were declared dead.
   */
  readonly apart: Set<SimNode>;
}

export class ViewWatch {
  private readonly sights = new Map<SimNode, Sight>();
  /** The removals of members that were alive and not leaving. */
  private readonly removals: Removal[] = [];
  private readonly ended = new Map<SimNode, Moment>();

  constructor(
    private readonly cluster: Cluster,
    private readonly ledger: DeliveryModel,
  ) {}

  /** Records the node's view after its turn. */
  observe(node: SimNode): void {
    const digest = node.mesh.digest();
    const sight = this.sight(node);
    if (sight.digest === digest) return;
    sight.digest = digest;
    const before = sight.view;
    sight.view = new Set([node]);
    for (const peer of node.mesh.members()) {
      const other = this.cluster.ofBoot(peer.boot);
      if (other !== undefined) sight.view.add(other);
    }
    const moment = this.ledger.moment();
    for (const other of sight.view) {
      if (!sight.first.has(other)) sight.first.set(other, moment);
      else if (!before.has(other)) sight.away.get(other)!.at(-1)!.to = moment;
    }
    for (const other of before) {
      if (sight.view.has(other)) continue;
      const absence = { from: moment, to: NEVER };
      if (other.alive && other.mesh.phase !== 'leaving' && other.mesh.phase !== 'left')
        this.removals.push({ by: node, lost: other, absence });
      const absences = sight.away.get(other);
      if (absences) absences.push(absence);
      else sight.away.set(other, [absence]);
    }
    const { trace } = this.cluster.world;
    trace.mixText(digest);
    if (trace.recording) {
      const names = [...sight.view].map((other) => other.name).sort();
      this.cluster.note(node.name, `has view ${digest.slice(0, 6)}: ${names.join(' ')}`);
    }
  }

  /** Observes an incoming frame to record which members a joining node is told are dead. */
  see(to: SimNode, frame: Frame): void {
    if (this.ledger.readyAt.has(to)) return;
    const records = 'members' in frame ? frame.members : 'updates' in frame ? frame.updates : [];
    for (const { boot, state } of records) {
      const dead = state === 'dead' ? this.cluster.ofBoot(boot) : undefined;
      if (dead !== undefined) this.sight(to).heardDead.add(dead);
    }
  }

  /** Records the nodes that a newly ready node could not have known. */
  ready(node: SimNode): void {
    const reached = new Set<SimNode>([node]);
    for (const next of reached) for (const other of this.sight(next).view) if (other.alive) reached.add(other);
    for (const other of this.cluster.nodes) {
      if (!this.ledger.readyAt.has(other) || this.sight(node).view.has(other)) continue;
      if (reached.has(other) && !this.sight(node).heardDead.has(other)) continue;
      this.sight(node).apart.add(other);
      this.sight(other).apart.add(node);
    }
  }

  /** Returns true if the running process with this node ID has become ready. */
  isReady(nodeId: string): boolean {
    return this.cluster.nodes.some((node) => node.nodeId === nodeId && this.ledger.readyAt.has(node));
  }

  /** Returns true if `by` had `lost` in its view and now has another process with the same node ID. */
  isBack(by: SimNode, lost: SimNode): boolean {
    const { first, view } = this.sight(by);
    return first.has(lost) && [...view].some((other) => other !== lost && other.nodeId === lost.nodeId);
  }

  /**
   * Returns true if either node had removed the other during the interval, or if they were still in separate clusters
   * at `from`.
   */
  parted(a: SimNode, b: SimNode, from: Moment, to: Moment): boolean {
    return this.away(a, b, from, to) || this.away(b, a, from, to) || this.strangers(a, b, from);
  }

  end(node: SimNode): void {
    this.ended.set(node, this.ledger.moment());
  }

  /** Returns true if, during the interval, one live node had removed another live node from its view. */
  wasSplit(from: Moment, to: Moment): boolean {
    return this.removals.some(({ by, lost, absence }) => {
      const end = Math.min(absence.to, this.ended.get(by) ?? NEVER, this.ended.get(lost) ?? NEVER);
      return absence.from <= to && end >= from;
    });
  }

  /**
   * Returns true if the last ready process exited during the interval. No node could take over its data, even after a
   * graceful leave.
   */
  wasDeserted(from: Moment, to: Moment): boolean {
    const { readyAt } = this.ledger;
    const isLeft = (at: Moment): boolean =>
      [...readyAt].some(([node, since]) => since < at && (this.ended.get(node) ?? NEVER) > at);
    return [...this.ended.values()].some((at) => at >= from && at <= to && !isLeft(at));
  }

  /** Returns true if two separate clusters had not yet merged at that moment. */
  wereTwo(at: Moment): boolean {
    return [...this.sights].some(([node, { apart }]) => [...apart].some((other) => this.strangers(node, other, at)));
  }

  private away(a: SimNode, b: SimNode, from: Moment, to: Moment): boolean {
    return (
      this.sight(a)
        .away.get(b)
        ?.some((absence) => absence.from <= to && absence.to > from) ?? false
    );
  }

  private strangers(a: SimNode, b: SimNode, at: Moment): boolean {
    if (!this.sight(a).apart.has(b)) return false;
    return (this.sight(a).first.get(b) ?? NEVER) > at || (this.sight(b).first.get(a) ?? NEVER) > at;
  }

  private sight(node: SimNode): Sight {
    let sight = this.sights.get(node);
    if (sight === undefined) {
      sight = {
        digest: '',
        view: new Set([node]),
        first: new Map(),
        away: new Map(),
        heardDead: new Set(),
        apart: new Set(),
      };
      this.sights.set(node, sight);
    }
    return sight;
  }
}
