/**
 * Whom a publish goes to, and why (rules 1, 6 and 7). Pure: router.ts sends by it, explain.ts tells of it. The default is to send
 * to a member; it is skipped only on a proof that it has no interest.
 */

import type { RouteReason } from '../mesh-status.js';
import type { Peer } from '../peers/peer.js';
import type { PeerTable } from '../peers/peer-table.js';
import { type ChannelState, NO_ROWS, type RouteEntry } from './channel-state.js';

/** What a route rests on: nodes known to be interested, and members about which nothing is proved. */
export interface RoutePlan {
  readonly rows: readonly RouteEntry[];
  /** Why those of `rows` are sent to. */
  readonly why: RouteReason;
  readonly doubtful: readonly Peer[];
  /** Of the view in which that holds. */
  readonly digest: string;
}

/** An owner's: its directory's rows, and every member whose sync mark is not this view (rule 6). */
export function planAsOwner(channel: ChannelState | undefined, peers: PeerTable): RoutePlan {
  return { rows: channel?.rows ?? NO_ROWS, why: 'interest', doubtful: peers.unsynced(), digest: peers.digest };
}

/** Of who asked an owner: the rows of its answer, and every member that announced another view (rule 7). */
export function planFromLookup(rows: readonly RouteEntry[], peers: PeerTable): RoutePlan {
  return { rows, why: 'lease', doubtful: peers.mismatched(), digest: peers.digest };
}

/** Without an answer: everybody (rule 17). */
export function planFlood(peers: PeerTable): RoutePlan {
  return { rows: NO_ROWS, why: 'no owner answered', doubtful: peers.inView, digest: peers.digest };
}

/** Calls `each` once for every node that the publish goes to. `patterns`: those that its channel matches. */
export function recipients(
  { rows, why, doubtful, digest }: RoutePlan,
  patterns: readonly ChannelState[],
  each: (peer: Peer, row: RouteEntry | null, why: RouteReason) => void,
): void {
  const matching = patterns.length === 0 ? NO_ROWS : rowsOfPatterns(rows, patterns);
  for (const row of rows) if (row.peer.isRoutable) each(row.peer, row, why);
  for (const row of matching) if (row.peer.isRoutable) each(row.peer, row, 'pattern');
  for (const peer of doubtful) {
    if (!peer.isRoutable || hasPeer(rows, peer) || hasPeer(matching, peer)) continue;
    each(peer, null, peer.announced === digest ? 'no sync mark' : 'other view');
  }
}

/**
 * Nodes with a matching pattern that are not in `rows`. What is known of patterns here is valid for every member that announced
 * this node's view (interest.ts `tellPatterns`), and the others are sent to anyway.
 */
function rowsOfPatterns(rows: readonly RouteEntry[], patterns: readonly ChannelState[]): readonly RouteEntry[] {
  const seen = new Set(rows.map(({ peer }) => peer));
  const found: RouteEntry[] = [];
  for (const pattern of patterns) {
    for (const row of pattern.rows) {
      if (seen.has(row.peer)) continue;
      seen.add(row.peer);
      found.push(row);
    }
  }
  return found;
}

function hasPeer(rows: readonly RouteEntry[], peer: Peer): boolean {
  for (const row of rows) if (row.peer === peer) return true;
  return false;
}
