/** Limits the revocations to a number that fits into the heap of every member. A stored revocation is never dropped. */
import { MAX_REVOCATIONS } from '../../config/sections/clients.js';
import { heapBytes } from '../settings/mesh-settings.js';

/** A record takes about 230 bytes, and loading a snapshot makes several temporary copies of it. */
const HEAP_BYTES_PER_RECORD = 1024;
/** The default limit is at least this high, if the heap has room. */
const MIN_DEFAULT = 100_000;

export interface RevocationLimit {
  readonly records: number;
  /** Tells the operator how to raise the limit. */
  readonly remedy: string;
}

export const revocationCapacity = (): number => Math.floor(heapBytes() / HEAP_BYTES_PER_RECORD);

/**
 * Returns the limit of the cluster's revocation list. `capacities` maps each node ID to the number of records that fit on
 * that node.
 */
export function revocationLimit(
  maxUsers: number | undefined,
  capacities: ReadonlyMap<string, number>,
): RevocationLimit {
  const limitOf = ([nodeId, capacity]: [string, number]): RevocationLimit => {
    // The revocations have no share of the heap, so the default leaves a margin.
    const records = Math.min(capacity, maxUsers ?? Math.max(MIN_DEFAULT, Math.floor(capacity / 2)));
    return { records, remedy: `give ${nodeId} more memory` };
  };
  const configured =
    maxUsers === undefined
      ? { records: MAX_REVOCATIONS, remedy: 'shorten clients.revocations.ttlSeconds' }
      : { records: maxUsers, remedy: 'raise clients.revocations.maxUsers' };
  return [...capacities]
    .map(limitOf)
    .reduce((lowest, one) => (one.records < lowest.records ? one : lowest), configured);
}
