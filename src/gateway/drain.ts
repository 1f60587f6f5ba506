/** Closes clients gradually, so that they do not all reconnect to other nodes at once. */
import type { Clock, Random } from '../core/ports.js';
import { type DrainExtension, DrainPacer } from '../flow-control/drain-pacer.js';
import { type CloseReason, RESTART } from './close-reasons.js';

export interface Closable {
  end(closeReason: CloseReason): void;
}

const STEP_MS = 20;

/** Closes the connections with code 1012 in random order, spread over `seconds` and any extension. */
export function closeGradually(
  connections: readonly Closable[],
  seconds: number,
  clock: Clock,
  random: Random,
  extension?: DrainExtension,
): Promise<void> {
  const order = shuffled(connections, random);
  const pacer = new DrainPacer(clock, order.length, seconds, extension);
  let closed = 0;
  return new Promise((resolve) => {
    const step = () => {
      const due = pacer.due();
      while (closed < due) order[closed++].end(RESTART);
      if (closed === order.length) resolve();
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
