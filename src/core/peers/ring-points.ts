/**
 * Builds the sorted points of the hash ring. The hashring library generates each member's points, but it would sort all
 * points again for every view, which is too slow for hundreds of members. This module derives each ring from the
 * previous one, which takes one pass if few members changed.
 */
import HashRing from 'hashring';
import { hash128 } from './hash128.js';

interface Points {
  /** The points in ascending order. */
  readonly values: Uint32Array;
  /** For each point, the index of its member in `ids`. */
  readonly members: Uint32Array;
}

export interface Continuum extends Points {
  /** The node IDs in sorted order. */
  readonly ids: readonly string[];
}

/**
 * Virtual nodes per member, with four points each. The count is explicit because hashring's default loses some to
 * rounding at certain cluster sizes, such as 7, 14 and 28.
 */
const VNODES = 150;

/**
 * Caches of each member's points and of recent rings. They depend only on node IDs, so all nodes in a process can share
 * them.
 */
const pointCache = new Map<string, Uint32Array>();
const MAX_POINT_LISTS = 4096;
const recentRings: Continuum[] = [];
const MAX_CONTINUA = 4;

/** Returns the ring points for `ids`, which must be sorted. */
export function continuumOf(ids: readonly string[]): Continuum {
  const known = recentRings.find((one) => sameList(one.ids, ids));
  if (known) return known;
  const continuum = { ids, ...(fromPreviousRing(ids) ?? mergeAll(ids.map(memberPoints))) };
  recentRings.unshift(continuum);
  recentRings.length = Math.min(recentRings.length, MAX_CONTINUA);
  return continuum;
}

/** Derives the points from the previous ring. Returns null if more than half of the members are new. */
function fromPreviousRing(ids: readonly string[]): Points | null {
  if (recentRings.length === 0) return null;
  const [before] = recentRings;
  const index = new Map(ids.map((id, i) => [id, i]));
  const old = new Set(before.ids);
  const added = ids.flatMap((id, i) => (old.has(id) ? [] : [memberPoints(id, i)]));
  if (2 * added.length > ids.length) return null;
  const retained = renumber(
    before,
    Int32Array.from(before.ids, (id) => index.get(id) ?? -1),
  );
  return added.length === 0 ? retained : merge(retained, mergeAll(added));
}

/** Maps the points to the members' new indexes and omits the points of removed members. */
function renumber({ values, members }: Points, indexes: Int32Array): Points {
  const retained = { values: new Uint32Array(values.length), members: new Uint32Array(values.length) };
  let length = 0;
  for (let i = 0; i < values.length; i++) {
    const index = indexes[members[i]];
    if (index < 0) continue;
    retained.values[length] = values[i];
    retained.members[length++] = index;
  }
  return { values: retained.values.subarray(0, length), members: retained.members.subarray(0, length) };
}

/** Merges sorted point lists pairwise. */
function mergeAll(lists: readonly Points[]): Points {
  if (lists.length <= 1) return lists[0] ?? { values: new Uint32Array(0), members: new Uint32Array(0) };
  const half = lists.length >> 1;
  return merge(mergeAll(lists.slice(0, half)), mergeAll(lists.slice(half)));
}

/** Merges two sorted lists. For equal points the lower node ID comes first, as in hashring's stable sort. */
function merge(a: Points, b: Points): Points {
  const length = a.values.length + b.values.length;
  const merged = { values: new Uint32Array(length), members: new Uint32Array(length) };
  let i = 0;
  let j = 0;
  for (let k = 0; k < length; k++) {
    const first = j >= b.values.length || (i < a.values.length && isBefore(a, i, b, j));
    const from = first ? a : b;
    const at = first ? i++ : j++;
    merged.values[k] = from.values[at];
    merged.members[k] = from.members[at];
  }
  return merged;
}

function isBefore(a: Points, i: number, b: Points, j: number): boolean {
  return a.values[i] < b.values[j] || (a.values[i] === b.values[j] && a.members[i] < b.members[j]);
}

function memberPoints(id: string, index: number): Points {
  let values = pointCache.get(id);
  if (values === undefined) {
    // hashring stores servers in a plain object, so the prefix protects names such as "__proto__".
    const name = `/${id}`;
    const singleMemberRing = new HashRing({ [name]: { vnodes: VNODES } }, ringHash, { 'max cache size': 1 });
    const points = singleMemberRing.points([name] as unknown as HashRing.Servers) as unknown as Record<
      string,
      number[]
    >;
    values = Uint32Array.from(points[name]);
    if (pointCache.size >= MAX_POINT_LISTS) pointCache.clear();
    pointCache.set(id, values);
  }
  return { values, members: new Uint32Array(values.length).fill(index) };
}

function sameList(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((id, i) => id === b[i]));
}

const ringBytes = new Uint8Array(16);
const ringWords = new DataView(ringBytes.buffer);

/**
 * Returns the 16 bytes from which hashring takes four points. It reads them immediately, so the buffer can be reused.
 */
function ringHash(text: string): Buffer {
  const { a, b, c, d } = hash128(text);
  ringWords.setUint32(0, a, true);
  ringWords.setUint32(4, b, true);
  ringWords.setUint32(8, c, true);
  ringWords.setUint32(12, d, true);
  return ringBytes as Buffer;
}
