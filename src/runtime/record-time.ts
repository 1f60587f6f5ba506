/**
 * The clock of the records behind a trace's past events. It is monotonic, so a step of the system clock neither hides records nor changes their age. It
 * counts milliseconds, and equals Unix time until the system clock steps.
 */
import { performance } from 'node:perf_hooks';

const ORIGIN = performance.timeOrigin;
/** The two clocks differ by up to this much without a step. */
const TOLERANCE_MS = 2;

export const recordTime = (): number => ORIGIN + performance.now();

/** Returns the amount that converts a record's time to the present system clock. */
export function clockStepMs(): number {
  // The process can be paused between two readings, which must not look like a step.
  const before = recordTime();
  const now = Date.now();
  const after = recordTime();
  return now >= before - TOLERANCE_MS && now <= after + TOLERANCE_MS ? 0 : Math.round(now - before);
}
