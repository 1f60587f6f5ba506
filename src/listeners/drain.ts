/** Closes clients gradually, so that they do not all reconnect to other nodes at once. */
import type { Clock, Random } from '../core/ports.js';
import { type DrainExtension, DrainPacer } from '../flow-control/drain-pacer.js';
import { type CloseReason, RESTART } from './close-reasons.js';

export interface Closable {
  sendWaiting?(): void;
  end(closeReason: CloseReason): void;
}

/** Limits a drain to some of the connections. */
export interface Quota {
  /** The number of connections to close. Lower it to end the drain early. */
  count: number;
  /** The drain increments this for each connection that it closes. */
  closed: number;
}

const STEP_MS = 20;

/** Closes the connections with code 1012 in random order, spread over `seconds` and any extension. */
export function closeGradually(
  connections: readonly Closable[],
  seconds: number,
  clock: Clock,
  random: Random,
  extension?: DrainExtension,
  quota: Quota = { count: connections.length, closed: 0 },
): Promise<void> {
  const order = shuffled(connections, random);
  quota.count = Math.min(quota.count, order.length);
  const pacer = new DrainPacer(clock, quota.count, seconds, extension);
  return new Promise((resolve) => {
    const step = () => {
      const due = Math.min(pacer.due(), quota.count);
      while (quota.closed < due) {
        const connection = order[quota.closed++];
        connection.sendWaiting?.();
        connection.end(RESTART);
      }
      if (quota.closed >= quota.count) resolve();
      else clock.after(STEP_MS, step);
    };
    step();
  });
}

/** Fisher-Yates shuffle. */
function shuffled<T>(items: readonly T[], random: Random): T[] {
  const order = [...items];
  for (let i = order.length - 1; i > 0; i--) {
    const j = Math.floor(random.fraction() * (i + 1));
    [order[i], order[j]] = [order[j], order[i]];
  }
  return order;
}
