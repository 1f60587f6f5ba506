/**
 * Limits how many calls of one channel group are retried at a time after `group_limited`. A call keeps its turn until it ends.
 * Otherwise, the retries of a large backlog would take the slots of the other groups, only to be refused again.
 */
import { type Release, Slots } from './slots.js';

const MAX_TURNS = 32;
const MAX_SHARE_OF_SLOTS = 1 / 4;

export class GroupTurns {
  private readonly groups = new Map<string, { readonly capacity: { inFlight: number }; readonly turns: Slots }>();
  private readonly limit: number;

  constructor(maxInFlight: number) {
    this.limit = Math.min(MAX_TURNS, Math.ceil(maxInFlight * MAX_SHARE_OF_SLOTS));
  }

  /** Resolves with null if the time runs out or `signal` is aborted first. */
  async take(group: string, seconds: number, signal: AbortSignal | undefined): Promise<Release | null> {
    const fresh = { limit: this.limit, inFlight: 0 };
    const { capacity, turns } = this.groups.get(group) ?? { capacity: fresh, turns: new Slots(fresh) };
    this.groups.set(group, { capacity, turns });
    const release = turns.tryAcquire() ?? (await turns.wait(seconds, false, signal));
    if (release === null) return null;
    return () => {
      release();
      if (capacity.inFlight === 0) this.groups.delete(group);
    };
  }
}
