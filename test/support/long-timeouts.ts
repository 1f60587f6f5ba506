/**
 * Timeouts for the tests whose subject is not a timeout, because a node on a busy machine can go without CPU time for seconds.
 * These timeouts have no settings, so the tests pass them to a node as its `tuning` option.
 */
import { PROFILES } from '../../src/core/membership/timing-profiles.js';
import { DEFAULTS, type Tuning } from '../../src/core/mesh-options.js';
import { timeoutsOf } from '../../src/core/timeouts.js';

const TIMEOUT_MS = 90_000;
const EXTENSION_MS = 30_000;
const DEADLINES = ['requestMs', 'countsMs', 'silentCountsMs', 'appendMs', 'failoverAppendMs'];

const usual = timeoutsOf(DEFAULTS, PROFILES.lan);
const LONG_DEADLINES = {
  ...Object.fromEntries(DEADLINES.map((name) => [name, usual[name] + EXTENSION_MS])),
  // No silence is short enough for an early exclusion.
  maxSilenceMs: 0,
};

let tuning: Partial<Tuning> = {};

/** Returns the tuning that node/cluster.ts passes to the nodes that it starts in this process. */
export const currentTuning = (): Partial<Tuning> => tuning;

/**
 * Extends the deadlines of publishes and requests for the nodes that node/cluster.ts starts from now on. A test that puts load on
 * such nodes calls `t.after(extendDeadlines())`. The returned function ends the extension.
 */
export function extendDeadlines(): () => void {
  tuning = { timeouts: LONG_DEADLINES };
  return () => {
    tuning = {};
  };
}

/**
 * Returns a value of LUMESH_INTERNAL_TUNING for child processes. Such a node neither declares a stalled peer dead nor closes its
 * links to it. It still detects a killed peer at once, because that peer's port refuses connections.
 */
const processTuning = (deadlines: object): string =>
  JSON.stringify({
    suspicionMs: TIMEOUT_MS,
    handshakeMs: TIMEOUT_MS,
    stalledMs: TIMEOUT_MS,
    slowSyncMs: TIMEOUT_MS,
    timeouts: { ...deadlines, refutationMs: 'Infinity' },
    // JSON has no literal for Infinity, but this number overflows to it.
  }).replace('"Infinity"', '1e999');

export const PROCESS_TUNING = processTuning(LONG_DEADLINES);

/** The tuning for a node on which a publish or request is expected to time out. */
export const USUAL_DEADLINES_TUNING = processTuning({ maxSilenceMs: 0 });
