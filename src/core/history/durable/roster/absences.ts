/** Tracks how long each member has been away, and which of those members an operator has removed permanently. */

import type { Clock } from '../../../ports.js';
import { isAway, type Roster, type RosterMember, realDiskId } from '../model/roster.js';

export class Absences {
  /** The members that are away in the newest roster that this node has accepted. */
  members: readonly RosterMember[] = [];
  /** The time at which the grace period of each of them ends, by real disk ID. */
  private deadlines = new Map<string, number>();

  constructor(
    private readonly clock: Clock,
    private readonly graceMs: number,
  ) {}

  /** The real disk IDs of the members whose grace period has ended. */
  get overdue(): string[] {
    return [...this.deadlines].flatMap(([diskId, deadline]) => (deadline <= this.clock.now() ? diskId : []));
  }

  /** A node that has restarted starts the periods again, but the others keep counting. */
  rosterAccepted({ members }: Roster): void {
    const deadline = this.clock.now() + this.graceMs;
    this.members = members.filter(isAway);
    this.deadlines = new Map(this.members.map(realDiskId).map((id) => [id, this.deadlines.get(id) ?? deadline]));
  }

  /** Ends the node's grace period. Returns false if it is not away. */
  remove(nodeId: string): boolean {
    const member = this.members.find((one) => one.nodeId === nodeId);
    if (member !== undefined) this.deadlines.set(realDiskId(member), this.clock.now());
    return member !== undefined;
  }
}
