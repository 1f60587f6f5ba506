/** Sets of offsets, as lists of disjoint ranges in ascending order. */

import type { OffsetRange } from './store.js';

export type Ranges = readonly OffsetRange[];

export const NO_RANGES: Ranges = [];

export const rangeOf = (from: number, to: number): Ranges => (from <= to ? [{ from, to }] : NO_RANGES);

export function without(ranges: Ranges, removed: Ranges): Ranges {
  let rest = ranges;
  for (const gone of removed)
    rest = rest.flatMap(({ from, to }) => [
      ...rangeOf(from, Math.min(to, gone.from - 1)),
      ...rangeOf(Math.max(from, gone.to + 1), to),
    ]);
  return rest;
}

/** Returns the parts of the ranges that lie between `from` and `to`. */
export function within(ranges: Ranges, from: number, to: number): Ranges {
  if (ranges.length === 0) return ranges;
  return ranges.flatMap((range) => rangeOf(Math.max(range.from, from), Math.min(range.to, to)));
}

export function rangeAt(ranges: Ranges, offset: number): OffsetRange | undefined {
  return ranges.find(({ from, to }) => from <= offset && offset <= to);
}

export const countOffsets = (ranges: Ranges): number => ranges.reduce((sum, { from, to }) => sum + to - from + 1, 0);
