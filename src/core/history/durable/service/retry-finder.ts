/** Finds the entry that an earlier attempt of a write has stored, possibly under another leader. */

import { RETRY_MEMORY_MS } from '../../../timeouts.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import type { Term } from '../term.js';

const STEP_ENTRIES = 256;
const PAGE_BYTES = 262_144;

/** `unknown`: the entry may have been purged. `unreadable`: the term has ended, or the replica with the entries is missing. */
export type Found = number | 'none' | 'unknown' | 'unreadable';

/** Calls `done` with the entry's offset. The call is synchronous unless a later write of the same node came first. */
export function findEarlierAttempt(
  { reader, retention }: Pick<Term, 'reader' | 'retention'>,
  replica: ChannelReplica,
  by: number,
  id: number,
  done: (found: Found) => void,
): void {
  const latest = replica.log.publishers.find((publisher) => publisher.by === by);
  if (latest === undefined || latest.seq < id) return done('none');
  if (latest.seq === id) return done(latest.offset);
  const searchBefore = (end: number): void => {
    const first = Math.max(replica.firstOffset, end - STEP_ENTRIES);
    if (first >= end) done(replica.firstOffset === 1 ? 'none' : 'unknown');
    else search(first, first, end - 1, false);
  };
  const search = (first: number, from: number, to: number, isOldEnough: boolean): void =>
    reader.read(replica, { from, to }, PAGE_BYTES, (page) => {
      if (page === null || page.length === 0) return done('unreadable');
      const at = page.findIndex((entry) => entry.by === by && entry.seq === id);
      const isLast = isOldEnough || page[0].ageMs > retention.measureRetryWindow(RETRY_MEMORY_MS);
      if (at >= 0) done(from + at);
      else if (from + page.length <= to) search(first, from + page.length, to, isLast);
      else if (isLast) done('none');
      else searchBefore(first);
    });
  searchBefore(replica.lastOffset + 1);
}
