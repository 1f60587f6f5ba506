/** Computes the cursors of live reads, which keep a cache from answering successive requests with one response. */

/** A cursor counts intervals of this length since this time. */
const INTERVAL_MS = 20_000;
const ORIGIN = Date.UTC(2024, 9, 9);
const MAX_JITTER_INTERVALS = 3_600_000 / INTERVAL_MS;

const currentInterval = (): number => Math.floor((Date.now() - ORIGIN) / INTERVAL_MS);

/** Returns the lowest cursor for the responses to a request. The protocol adds up to an hour to a cursor that is not old. */
export function lowestCursor(requested: number): number {
  return requested < currentInterval() ? 0 : requested + 1 + Math.floor(Math.random() * MAX_JITTER_INTERVALS);
}

export const cursorFrom = (lowest: number): string => String(Math.max(lowest, currentInterval()));
