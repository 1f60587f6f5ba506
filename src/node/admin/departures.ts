/**
 * Finds the nodes that stopped during a timeline's period. A node knows when a member stopped only if it was running at
 * that time, so the knowledge of all nodes is combined.
 */
import type { Mesh } from '../../core/mesh/mesh.js';
import type { Findings } from '../activity/timeline/notes.js';
import type { Loss } from '../activity/timeline/search.js';
import { duration } from '../activity/wording.js';

/** The departures of a period that one node knows. */
export interface Departures {
  readonly dated: Findings['departed'];
  /** The nodes that had already stopped when this node first received their records, possibly before the period. */
  readonly undated: readonly string[];
}

/** A node's response. Release 0.15.0 omits `departures`. */
interface Report {
  readonly uptimeMs: number;
  readonly departures?: Departures;
}

export interface MergedDepartures extends Departures {
  /** Explains that the lists may be incomplete, or is false. */
  readonly caveat: string | false;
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
): MergedDepartures {
  const witnesses = reports.flatMap(({ uptimeMs, departures }) => (departures ? { uptimeMs, ...departures } : []));
  const ages = new Map<string, number>();
  // Nodes may have seen different runs of a member, and the latest run has the most records of the period.
  for (const { nodeId, ageMs } of witnesses.flatMap(({ dated }) => dated))
    if (!running.has(nodeId)) ages.set(nodeId, Math.min(ageMs, ages.get(nodeId) ?? ageMs));
  // A node that has run for the whole period has received all its departures, so any others were earlier.
  const complete = witnesses.filter(({ uptimeMs }) => uptimeMs >= periodMs);
  const undated = new Set((complete.length > 0 ? complete : witnesses).flatMap((witness) => witness.undated));
  const witnessedMs = longestUptime(witnesses);
  return {
    dated: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })).sort((a, b) => a.ageMs - b.ageMs),
    undated: [...undated].filter((nodeId) => !ages.has(nodeId) && !running.has(nodeId)),
    caveat:
      witnessedMs < Math.min(periodMs, longestUptime(reports)) &&
      `Nodes that stopped more than ${duration(witnessedMs)} ago may not be named, because the nodes that have run longer have release 0.15.0. Ask one of those nodes.`,
  };
}

/** Release 0.15.0 ignores the departures that other nodes report, but it lists their losses. */
export const departuresAsLosses = ({ dated }: Departures): Loss[] =>
  dated.map(({ nodeId, ageMs }) => ({ subject: `all records of the stopped node ${nodeId}`, ageMs }));

const longestUptime = (reports: readonly Report[]): number => Math.max(0, ...reports.map(({ uptimeMs }) => uptimeMs));
