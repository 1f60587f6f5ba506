/**
 * Detects idle clients. The uWebSockets.js timer has a resolution of 4 s, supports only 8 to 960 s and counts sends as
 * activity, so each listener sweeps its connections ten times per timeout instead. Recording activity costs one store
 * per message.
 *
 * Slow clients get extra time, calculated from `minBytesPerSecond`. A pong can arrive only after the client has read
 * the data sent before the ping. Also, uWebSockets.js reports only complete messages, so a client gets the time to
 * upload the largest allowed message, measured from the ping.
 */
import type { ServerConfig } from '../config/schema.js';
import type { Cancel, Clock } from '../core/ports.js';

/** Sweeps per timeout. An idle client is closed 1 to 1.1 timeouts after its last byte. */
export const SWEEPS = 10;
const PING_AFTER = SWEEPS / 2;
/** The sweep also runs without a timeout, to remove clients that never complete a close. */
const STEP_WITHOUT_TIMEOUT_MS = 6000;
/**
 * An idle timeout below this many seconds is not extended for uploads, because it implies small messages and fast
 * clients.
 */
const MIN_TIMEOUT_FOR_UPLOAD_GRACE = 8;

export interface IdleTracked {
  lastActivityTick: number;
  /** Bytes sent to the client since its last activity, and earlier ones that it may not have read by then. */
  readonly bytesSinceActivity: number;
  /** The part of those bytes that preceded the ping. Absent if the transport has no ping that clients answer. */
  readonly bytesBeforePing?: number;
  readonly isOpen: boolean;
  /** Called after half the idle timeout. */
  ping(): void;
  /**
   * Pings a client that has been sent much output, even if it is never idle. Without the pong, a lost connection would
   * count as still downloading, and would keep its user at `clients.maxConnectionsPerUser`.
   */
  checkReading?(now: number): void;
  /** Called when the idle timeout expires. */
  expire(): void;
}

/** Returns how many seconds a client may appear idle while it uploads the largest allowed message. */
export function maxIdleSeconds(config: ServerConfig, largestUnseen: number): number {
  const { idleTimeoutSeconds: timeout, minBytesPerSecond } = config;
  if (timeout < MIN_TIMEOUT_FOR_UPLOAD_GRACE) return timeout;
  return Math.max(timeout, timeout / 2 + largestUnseen / minBytesPerSecond);
}

/**
 * Runs idle sweeps until cancelled, and calls `begin` with the sweep number before each sweep. `largestUnseen` is the
 * number of bytes that a client can send before the listener sees any of them.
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
  const longest = timeout > 0 ? sweepsOf(maxIdleSeconds(config, largestUnseen)) : SWEEPS;
  const allowedSweeps = ({ bytesSinceActivity, bytesBeforePing }: IdleTracked): number => {
    const reading = sweepsOf((bytesBeforePing ?? bytesSinceActivity) / config.minBytesPerSecond);
    // The second half of the timeout already gives the client time to read, except for one sweep that is reserved for
    // the ping's round trip.
    return longest + (bytesBeforePing === undefined ? reading : Math.max(0, reading - (SWEEPS - PING_AFTER - 1)));
  };
  let tick = 0;
  let cancel: Cancel;
  const sweep = () => {
    begin(++tick);
    const now = clock.now();
    for (const connection of connections()) {
      if (tick % PING_AFTER === 0) connection.checkReading?.(now);
      if (timeout === 0 && connection.isOpen) continue;
      const idleSweeps = tick - connection.lastActivityTick;
      if (idleSweeps === PING_AFTER) connection.ping();
      else if (idleSweeps > longest && idleSweeps > allowedSweeps(connection)) connection.expire();
    }
    cancel = clock.after(step, sweep);
  };
  cancel = clock.after(step, sweep);
  return () => cancel();
}
