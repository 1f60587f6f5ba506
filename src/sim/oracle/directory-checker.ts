/**
 * Checks the owners' directories (routing rules 2, 4 and 6). An owner must route to every member that has an
 * acknowledged subscriber, either because it has the route entry or because it has no valid sync barrier from that
 * member.
 *
 * The check runs after every frame that may remove an entry or add a barrier, and periodically for all nodes.
 * convergence.ts checks that owners route to no other nodes.
 */
import type { Frame } from '../../core/frames/index.js';
import { isPatternName } from '../../core/pattern.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, NEVER, type SimSubscriber } from './delivery-model.js';

export class RowWatch {
  /** For each owner, the members to check at the end of its current turn. */
  private readonly due = new Map<SimNode, Set<SimNode>>();

  constructor(
    private readonly ledger: DeliveryModel,
    /** Returns the running process with this node ID, if there is one. */
    private readonly named: (nodeId: string) => SimNode | undefined,
    private readonly subscribersOf: (node: SimNode) => readonly SimSubscriber[],
  ) {}

  /** Observes an incoming frame. */
  see(to: SimNode, from: SimNode, frame: Frame): void {
    if (frame.kind === 'relay') {
      const owner = this.named(frame.to);
      const member = this.named(frame.from);
      if (owner !== to || member === undefined) return;
      for (const inner of frame.frames) this.see(owner, member, inner);
    } else if (frame.kind === 'sync' || (frame.kind === 'register' && frame.off.length > 0)) {
      const members = this.due.get(to);
      if (members === undefined) this.due.set(to, new Set([from]));
      else members.add(from);
    }
  }

  /** Runs the scheduled checks after a turn of the owner. */
  look(owner: SimNode): void {
    const members = this.due.get(owner);
    if (members === undefined) return;
    this.due.delete(owner);
    for (const member of members) {
      const channels = this.acknowledged(member);
      if (channels.size > 0 && met(member).has(owner.mesh.boot) && met(owner).has(member.mesh.boot))
        for (const channel of channels) this.compare(owner, member, channel);
    }
  }

  check(nodes: readonly SimNode[]): void {
    const sight = new Map(nodes.map((node) => [node, met(node)]));
    for (const member of nodes) {
      for (const channel of this.acknowledged(member)) {
        for (const nodeId of member.mesh.explain(channel).owners) {
          const owner = this.named(nodeId);
          if (owner === undefined || !sight.get(member)!.has(owner.mesh.boot)) continue;
          if (sight.get(owner)!.has(member.mesh.boot)) this.compare(owner, member, channel);
        }
      }
    }
  }

  /** Returns the channels that have an acknowledged, non-degraded subscription on the member. */
  private acknowledged(member: SimNode): ReadonlySet<string> {
    const channels = new Set<string>();
    if (!member.alive) return channels;
    for (const { subscriptions } of this.subscribersOf(member)) {
      for (const { channel, ackedAt, degraded } of subscriptions.values())
        if (ackedAt !== NEVER && !degraded && !isPatternName(channel)) channels.add(channel);
    }
    return channels;
  }

  /**
   * Requires each node to be in the other's view. Otherwise, different owners may have acknowledged the subscription.
   */
  private compare(owner: SimNode, member: SimNode, channel: string): void {
    const { owners, route } = owner.mesh.explain(channel);
    if (!owners.includes(owner.nodeId) || route.some(({ nodeId }) => nodeId === member.nodeId)) return;
    const text = `owner ${owner.name} has a sync barrier from ${member.name} but no route entry for its acknowledged subscription`;
    this.ledger.breach('synced directory is complete', text, channel);
  }
}

/** Returns the instance IDs of the members in the node's view that it has been connected to. */
function met(node: SimNode): ReadonlySet<number> {
  return new Set(
    node.mesh
      .members()
      .filter(({ mayBeOwed }) => mayBeOwed)
      .map(({ boot }) => boot),
  );
}
