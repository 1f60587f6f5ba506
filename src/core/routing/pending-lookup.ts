/** The owners that one lookup has asked, and the times that follow from their silence (rule 17). */

import type { ChannelState, LookupState } from './channel-state.js';
import type { OwnerRequests } from './owner-requests.js';

export type Owner = OwnerRequests<PendingLookup>;

const NO_OWNERS: readonly Owner[] = [];

export class PendingLookup {
  /** The owners that have yet to respond, in the order in which they were asked. */
  awaited = NO_OWNERS;
  /** The owners whose response could not be used. They are asked again if the flood budget is spent. */
  responded = NO_OWNERS;
  /** The time of the next attempt to flood, or null before the first attempt. */
  retryAt: number | null = null;

  constructor(
    readonly channel: ChannelState,
    readonly state: LookupState,
    readonly startedAt: number,
  ) {}

  /** True if no response can be expected soon. */
  get isStalled(): boolean {
    return this.awaited.every(({ isSilent }) => isSilent);
  }

  hasAsked(owner: Owner): boolean {
    return this.awaited.includes(owner) || this.responded.includes(owner);
  }

  ask(owner: Owner): void {
    this.awaited = this.awaited.concat(owner);
    owner.add(this);
  }

  stopAwaiting(owner: Owner): void {
    this.awaited = this.awaited.filter((other) => other !== owner);
    this.responded = this.responded.concat(owner);
  }

  forgetOwners(): void {
    for (const owner of this.awaited) owner.cancel(this);
    this.awaited = NO_OWNERS;
    this.responded = NO_OWNERS;
  }

  /**
   * Returns the time from which a wait that began at `since` counts toward a timeout. An owner that is still responding to
   * earlier requests postpones it, because that owner will reach this lookup too.
   */
  overdueFrom(since: number): number {
    let time = since;
    for (const { respondedAt, roundTripMs } of this.awaited)
      time = Math.max(time, Math.max(since, respondedAt) + roundTripMs);
    return time;
  }

  /** Returns the time at which the channel's publishes are sent to all members. */
  floodAt(timeoutMs: number): number {
    const first = this.awaited.at(0);
    // After an unusable response, the views probably differ, so the other owners are not worth a longer wait.
    if (first === undefined || this.responded.length > 0) return this.retryAt ?? this.startedAt + timeoutMs;
    const since = this.retryAt === null ? Math.max(this.startedAt, first.waitingSince) : this.startedAt;
    return Math.max(this.overdueFrom(since) + timeoutMs, this.retryAt ?? since);
  }
}
