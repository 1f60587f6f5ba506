/**
 * build.mjs puts this module before the program in `MAIN`. On a busy machine, a node can go without CPU time for seconds. If
 * TEST_LONG_TIMEOUTS is set, its peers neither declare it dead nor close their links to it. They still detect a killed node at once,
 * because its port refuses connections. These timeouts have no settings.
 */
import { PROFILES } from '../src/core/membership/timing-profiles.js';
import { DEFAULTS } from '../src/core/mesh-options.js';

const TIMEOUT_MS = 90_000;

if (process.env.TEST_LONG_TIMEOUTS) {
  for (const timings of Object.values(PROFILES)) {
    const suspicionMultiplier = TIMEOUT_MS / timings.probeIntervalMs;
    // The product of the two sets the subscribe timeout, which must stay, because it also ends the reads of unavailable channels.
    const suspicionMaxFactor = (timings.suspicionMultiplier * timings.suspicionMaxFactor) / suspicionMultiplier;
    Object.assign(timings, { suspicionMultiplier, suspicionMaxFactor });
  }
  Object.assign(DEFAULTS, { handshakeMs: TIMEOUT_MS, stalledMs: TIMEOUT_MS });
}
