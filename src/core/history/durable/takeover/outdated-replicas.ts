/** Finds the replicas on older releases that have missed an erasure. See "Older releases" in docs/internals/erasure.md. */
import type { TermScope } from '../replication/term-scope.js';
import { type Adoption, keptOffset, type Reports } from './takeover-plan.js';

/** The leader holds the whole log in memory, for each of its concurrent takeovers. */
const MAX_REWRITTEN_BYTES = 1_048_576;

/**
 * Returns the replicas whose log the leader replaces in one atomic write. A larger log would need a
 * backfill, during which its confirmed messages had one copy fewer, so the leader only warns about it.
 */
export function replicasToRewrite(term: TermScope, reports: Reports, { log }: Adoption): string[] {
  const { channel, firstOffset, lastErasure } = log;
  if (lastErasure <= firstOffset) return [];
  const outdated = term.followersOf(channel).filter((nodeId) => {
    const report = reports.get(nodeId);
    return !term.appliesErasures(nodeId) && keptOffset(report, log) >= firstOffset && report!.committed < lastErasure;
  });
  const canCopy = log.holes.length === 0 && log.bytes <= MAX_REWRITTEN_BYTES && log.committed >= lastErasure;
  const rewritten = outdated.filter((nodeId) => canCopy && !term.deps.isFull(nodeId));
  if (rewritten.length < outdated.length)
    term.context.log.warn(
      'a node with an older release has missed an erasure, so it keeps the erased messages and can serve them; start it with release 0.8.0 or later',
      { channel, nodes: outdated.filter((nodeId) => !rewritten.includes(nodeId)).join(', ') },
    );
  return rewritten;
}
