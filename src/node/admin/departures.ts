/**
 * Finds the nodes that stopped during a timeline's period. A node knows when a member stopped only if it was running at
 * that time, so the knowledge of all nodes is combined.
 */
import type { Mesh } from '../../core/mesh/mesh.js';
import type { Departures } from '../activity/timeline/notes.js';

/** A node's response. */
interface Report {
  readonly uptimeMs: number;
  readonly departures: Departures;
}

export const localDepartures = (cluster: Mesh['cluster'], periodMs: number): Departures => ({
  dated: cluster.departedMembers(periodMs).map(({ member, endedMs }) => ({ nodeId: member.nodeId, ageMs: endedMs })),
  undated: cluster.departedStrangers(periodMs),
});

/** `running` has the nodes that have completed the search, which another node may still believe to be dead. */
export function mergeDepartures(
  reports: readonly Report[],
  running: ReadonlySet<string>,
  periodMs: number,
): Departures {
  const witnesses = reports.map(({ uptimeMs, departures }) => ({ uptimeMs, ...departures }));
  const ages = new Map<string, number>();
  // Nodes may have seen different runs of a member, and the latest run has the most records of the period.
  for (const { nodeId, ageMs } of witnesses.flatMap(({ dated }) => dated))
    if (!running.has(nodeId)) ages.set(nodeId, Math.min(ageMs, ages.get(nodeId) ?? ageMs));
  // A node that has run for the whole period has received all its departures, so any others were earlier.
  const complete = witnesses.filter(({ uptimeMs }) => uptimeMs >= periodMs);
  const undated = new Set((complete.length > 0 ? complete : witnesses).flatMap((witness) => witness.undated));
  return {
    dated: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })).sort((a, b) => a.ageMs - b.ageMs),
    undated: [...undated].filter((nodeId) => !ages.has(nodeId) && !running.has(nodeId)),
  };
}
