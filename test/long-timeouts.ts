/**
 * build.mjs puts this module before the program in `MAIN`. On a busy machine, a node can go without CPU time for seconds. If
 * TEST_LONG_TIMEOUTS is set, its peers neither declare it dead nor close their links to it. They still detect a killed node at once,
 * because its port refuses connections. Publishes and requests to other nodes wait longer too. These timeouts have no settings.
 */
import { Producer } from '../src/core/history/client/producer.js';
import { SilentNodes } from '../src/core/history/durable/roster/silent-nodes.js';
import { PROFILES } from '../src/core/membership/timing-profiles.js';
import { DEFAULTS } from '../src/core/mesh-options.js';
import { Outbox } from '../src/core/peers/outbox.js';
import { PeerRpc } from '../src/core/peers/rpc.js';

const TIMEOUT_MS = 90_000;
const EXTENSION_MS = 30_000;

/**
 * Retention and long polls are derived from these timeouts, so their values stay and only the deadlines move. A test that puts load
 * on nodes in its own process calls `t.after(extendDeadlines())`. The returned function restores the deadlines.
 */
export function extendDeadlines(): () => void {
  const [expireAppends, expireFrames, request] = [
    Producer.prototype.expire,
    Outbox.prototype.expire,
    PeerRpc.prototype.request,
  ];
  Producer.prototype.expire = function (until) {
    expireAppends.call(this, until - EXTENSION_MS);
  };
  Outbox.prototype.expire = function (now, timeoutMs) {
    return expireFrames.call(this, now, timeoutMs + EXTENSION_MS);
  };
  PeerRpc.prototype.request = function (...args) {
    const id = this.lastId + 1;
    request.apply(this, args);
    if (this.pending.has(id)) this.pending.get(id).deadline += EXTENSION_MS;
  };
  return () => {
    Producer.prototype.expire = expireAppends;
    Outbox.prototype.expire = expireFrames;
    PeerRpc.prototype.request = request;
  };
}

if (process.env.TEST_LONG_TIMEOUTS) {
  for (const timings of Object.values(PROFILES)) {
    const suspicionMultiplier = TIMEOUT_MS / timings.probeIntervalMs;
    // The product of the two sets the subscribe timeout, which must stay, because it also ends the reads of unavailable channels.
    const suspicionMaxFactor = (timings.suspicionMultiplier * timings.suspicionMaxFactor) / suspicionMultiplier;
    Object.assign(timings, { suspicionMultiplier, suspicionMaxFactor });
  }
  Object.assign(DEFAULTS, { handshakeMs: TIMEOUT_MS, stalledMs: TIMEOUT_MS, slowSyncMs: TIMEOUT_MS });
  // A suspected node would otherwise lose its durable channels after 750 ms.
  SilentNodes.prototype.update = () => {};
  extendDeadlines();
}
