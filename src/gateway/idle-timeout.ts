/**
 * Finds clients that have gone silent, for any timeout. uWebSockets.js has a timer of its own, but it knows steps of four
 * seconds only, from 8 to 960 seconds, and it also counts what is sent. So each server sweeps its connections ten times per
 * timeout. A connection notes the sweep's number when it hears from its client, which costs one store per message.
 *
 * Slow is not silent. A client that was sent much gets the time that reading it takes at `minBytesPerSecond`, because its
 * answer to a ping comes after that. And uWebSockets.js tells of a client's message only when all of it is there. So the client
 * also gets the time that its largest message takes, counted from the ping: a client that is sending nothing answers the ping
 * at once.
 */
import type { ServerConfig } from '../config/schema.js';
import type { Cancel, Clock } from '../core/ports.js';

/** Sweeps per timeout: a silent client is closed between 1 and 1.1 timeouts after its last byte. */
export const SWEEPS = 10;
const PING_AFTER = SWEEPS / 2;
/** Without a timeout the sweep still runs, for clients that were closed and do not close their side. */
const STEP_WITHOUT_TIMEOUT_MS = 6000;
/** Shorter timeouts are for servers with small messages and fast clients: there the end of a message counts. */
const BY_BYTE_FROM_SECONDS = 8;

export interface IdleTracked {
  lastActivityTick: number;
  /** Bytes sent since the client was heard. */
  bytesSinceActivity: number;
  /** It was not closed. */
  readonly isOpen: boolean;
  /** Half of the timeout is over. */
  ping(): void;
  /** All of it is over. */
  expire(): void;
}

/** How long a client may be silent that is sending the largest message, in seconds. */
export function longestSilence(config: ServerConfig, largestUnseen: number): number {
  const { idleTimeoutSeconds: timeout, minBytesPerSecond } = config;
  if (timeout < BY_BYTE_FROM_SECONDS) return timeout;
  return Math.max(timeout, timeout / 2 + largestUnseen / minBytesPerSecond);
}

/**
 * Sweeps until cancelled; `begin` is told the number of each sweep before it looks at the connections. `largestUnseen`: bytes that
 * a client may send before anything of them is seen.
 */
export function sweepIdle(
  clock: Clock,
  config: ServerConfig,
  largestUnseen: number,
  connections: () => Iterable<IdleTracked>,
  begin: (tick: number) => void,
): Cancel {
  const timeout = config.idleTimeoutSeconds;
  const step = timeout > 0 ? (timeout * 1000) / SWEEPS : STEP_WITHOUT_TIMEOUT_MS;
  const sweepsOf = (seconds: number) => (seconds * 1000) / step;
  const longest = timeout > 0 ? sweepsOf(longestSilence(config, largestUnseen)) : SWEEPS;
  let tick = 0;
  let cancel: Cancel;
  const sweep = () => {
    begin(++tick);
    for (const connection of connections()) {
      if (timeout === 0 && connection.isOpen) continue;
      const silent = tick - connection.lastActivityTick;
      if (silent === PING_AFTER) connection.ping();
      else if (silent > longest + sweepsOf(connection.bytesSinceActivity / config.minBytesPerSecond))
        connection.expire();
    }
    cancel = clock.after(step, sweep);
  };
  cancel = clock.after(step, sweep);
  return () => cancel();
}
