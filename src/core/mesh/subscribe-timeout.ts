/** Derives the subscribe timeout from the timings of failure detection. */
import { PROFILES, type ProfileName } from '../membership/timing-profiles.js';

/** The probe intervals that can pass between the last sign of life from a member and the first suspicion of it. */
const UNSUSPECTED_INTERVALS = 12;
/** The time for the remaining members to agree on a view and take over the channels of a dead member. */
const TAKEOVER_MS = 2000;

/** Returns how long a subscribe waits. A paused member acknowledges nothing, so the wait must last until that member is declared dead. */
export function subscribeTimeoutOf(profile: ProfileName): number {
  const { probeIntervalMs, suspicionMultiplier, suspicionMaxFactor } = PROFILES[profile];
  return (UNSUSPECTED_INTERVALS + suspicionMultiplier * suspicionMaxFactor) * probeIntervalMs + TAKEOVER_MS;
}
