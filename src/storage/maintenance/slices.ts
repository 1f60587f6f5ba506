/**
 * Divides a compaction into slices. That limits the temporary space and the delay of a shutdown, and lets LevelDB run the
 * compactions without which it would delay writes.
 */
import type { Table } from '../files/database.js';
import { FIRST_KEY, type KeySpan, LAST_KEY } from '../records/keys.js';

export interface Slice {
  readonly from: Buffer;
  to: Buffer;
  /**
   * LevelDB merges each level into the next, so it rewrites a table of the deepest level only if a newer table overlaps it.
   * Such a table can hold a record together with its removal. Deleting these keys creates an overlap with every table.
   */
  readonly unusedKeys: Buffer[];
}

export const WHOLE_STORE: readonly KeySpan[] = [{ from: FIRST_KEY, to: LAST_KEY }];

const SLICE_BYTES = 33_554_432;
/** Two spans share a slice if the tables between them are smaller than the fixed cost of a slice. */
const MAX_GAP_BYTES = 8_388_608;
/** No key ends with these bytes, because UTF-8 has no byte 0xff and the keys that end with a number are shorter. */
const UNUSED_SUFFIX = Buffer.alloc(17, 0xff).fill(0, 0, 1);

const unusedAfter = (key: Buffer): Buffer => Buffer.concat([key, UNUSED_SUFFIX]);

/** `spans` must be sorted and must not overlap. */
export function slicesOf(tables: readonly Table[], spans: readonly KeySpan[]): Slice[] {
  const sorted = tables.toSorted((a, b) => a.firstKey.compare(b.firstKey));
  const slices: Slice[] = [];
  let next = 0;
  let bytes = Number.POSITIVE_INFINITY;
  const include = (key: Buffer, addedBytes: number, isAfterGap: boolean): void => {
    bytes += addedBytes;
    if (isAfterGap || bytes >= SLICE_BYTES) {
      slices.push({ from: key, to: key, unusedKeys: [] });
      bytes = 0;
    }
    slices.at(-1)!.unusedKeys.push(unusedAfter(key));
  };
  for (const { from, to } of spans) {
    let gapBytes = 0;
    for (; sorted[next]?.firstKey.compare(from) < 0; next++) gapBytes += sorted[next].bytes;
    include(from, gapBytes, gapBytes > MAX_GAP_BYTES);
    for (; sorted[next]?.firstKey.compare(to) <= 0; next++) {
      slices.at(-1)!.to = sorted[next].firstKey;
      include(sorted[next].firstKey, sorted[next].bytes, false);
    }
    slices.at(-1)!.to = unusedAfter(to);
  }
  return slices;
}
