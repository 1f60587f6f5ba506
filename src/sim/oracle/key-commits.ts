/** Records the commits of idempotency keys that a node sends, to distinguish a delayed commit from an omitted one. */
import type { UsedKey } from '../../core/idempotency/key-store.js';
import type { PeerRequest } from '../../core/peers/request.js';
import { override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';
import { startOf, type VirtualTime } from '../world/time.js';

/** The time for which a node may delay a commit. */
export const COMMIT_DELAY_MS = 50;
const ROUNDING_MS = 0.001;

export interface Commit {
  readonly to: string;
  readonly keys: readonly UsedKey[];
  readonly sentMs: number;
  /** The commit is late for messages that were sent before this time. */
  readonly cutoffMs: number;
  /** The time of the replica's confirmation, or `Infinity` if none has arrived. */
  confirmedMs: number;
  /** The time at which the request failed, or `Infinity` if it has not failed. */
  failedMs: number;
}

/** Returns the send time of the oldest message whose commit may still be unsent. A pause extends the delay. */
export function commitCutoff(node: SimNode, nowMs: number): number {
  const ranUntilMs = nowMs <= startOf(node, node.stalledUntil) ? node.stalledFrom : nowMs;
  return ranUntilMs - node.roundMs - COMMIT_DELAY_MS / node.site.clockRate - ROUNDING_MS;
}

/** Returns an array that collects the node's commits. */
export function observeCommits(node: SimNode, time: VirtualTime): readonly Commit[] {
  const requests = node.mesh.components.keyReplicas as unknown as Record<string, PeerRequest<UsedKey[], true>>;
  const commits: Commit[] = [];
  for (const request of [requests.commitRequest, requests.sharedCommitRequest])
    override(request, 'send', (send) => (to, keys, done) => {
      const cutoffMs = commitCutoff(node, time.now);
      const commit = { to, keys, sentMs: time.now, cutoffMs, confirmedMs: Infinity, failedMs: Infinity };
      commits.push(commit);
      send(to, keys, (response, failure) => {
        commit[response === null ? 'failedMs' : 'confirmedMs'] = time.now;
        done(response, failure);
      });
    });
  return commits;
}
