/** Decides whether a new term continues the current run (log/runs.ts) or starts another. */
import { RUN_DIGITS } from '../../log/runs.js';
import { lastTerm } from '../model/roster.js';
import type { NodeState } from './roster-plan.js';

/** `boot` is the instance ID of the coordinator, which is random. */
export function nextRun(states: readonly NodeState[], boot: number): string {
  const running = states.filter(({ wasActive }) => wasActive).sort((a, b) => lastTerm(b.rosters) - lastTerm(a.rosters));
  if (running.length > 0) return running.find(({ run }) => run !== undefined)?.run ?? '';
  const isNewCluster = states.every(({ rosters, hasStreams }) => !rosters?.settled && !hasStreams);
  return isNewCluster ? '' : boot.toString(36).padStart(RUN_DIGITS, '0').slice(-RUN_DIGITS);
}
