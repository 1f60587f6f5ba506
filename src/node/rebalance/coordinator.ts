/** Runs the rounds of one rebalance, on the node that received the call. */
import type { Rebalance } from '../../api/methods/rebalance.js';
import type { ParamsOf } from '../../api/methods/table.js';
import type { Responses } from '../../core/peers/request.js';
import type { Clock, Log } from '../../core/ports.js';
import { type Counts, Planner, sumOf } from './planner.js';

/** A request between nodes. `halt` ends the node's own closes, and `stop` also ends a rebalance that it coordinates. */
export type Command =
  | { readonly op: 'report' | 'halt' | 'stop' }
  | {
      readonly op: 'close';
      readonly counts: readonly (readonly [nodeId: string, count: number])[];
      readonly perSecond: number;
    };

/** The response to every command. */
export interface Report {
  /** Null if the node has no client listeners. */
  readonly connections: number | null;
  readonly isGateway: boolean;
  readonly isReady: boolean;
  /** True while the node prepares a rebalance. */
  readonly isStarting: boolean;
  readonly isClosing: boolean;
  /** The connections that the node has closed since the latest `close` command. */
  readonly closed: number;
  /** The latest rebalance that the node has coordinated. */
  readonly rebalance: Rebalance | null;
}

export interface CoordinatorDeps {
  readonly nodeId: string;
  readonly clock: Pick<Clock, 'now' | 'after'>;
  readonly log: Log;
  isLeaving(): boolean;
  /** Sends a command to `nodes`, by default to all members. */
  send(command: Command, nodes?: readonly string[]): Promise<Responses<Report>>;
}

const POLL_MS = 250;
/** A round is short, because the nodes finish it even if the coordinator fails. */
const MAX_ROUND_SECONDS = 20;
/** A round ends when this share of its clients has reconnected, or after the timeout. */
const RECONNECTED_SHARE = 0.95;
const RECONNECT_TIMEOUT_MS = 30_000;

/** Returns why one of the nodes cannot take part, or null. */
export function unavailability(reports: Responses<Report>): string | null {
  for (const [nodeId, report] of reports)
    if (!report?.isReady) return `${nodeId} ${report === null ? 'does not respond' : 'is not ready'}`;
  return null;
}

export const countsOf = (reports: Responses<Report>): Counts =>
  new Map([...reports].map(([nodeId, report]) => [nodeId, report?.connections ?? 0]));

export class Coordinator {
  status: Rebalance;
  private readonly nodes: readonly string[];

  constructor(
    private readonly deps: CoordinatorDeps,
    private readonly params: Omit<ParamsOf<'rebalance.start'>, 'nodes'>,
    private counts: Counts,
  ) {
    this.nodes = [...counts.keys()];
    const [startedAt, connections] = [new Date().toISOString(), Object.fromEntries(counts)];
    this.status = { node: deps.nodeId, startedAt, state: 'running', reason: '', closed: 0, connections };
  }

  get isRunning(): boolean {
    return this.status.state === 'running';
  }

  async run(): Promise<void> {
    const { tolerancePercent, perSecond } = this.params;
    const planner = new Planner(tolerancePercent / 100, perSecond * MAX_ROUND_SECONDS);
    this.deps.log.info('rebalance started', { connections: this.status.connections });
    while (this.isRunning) {
      const step = planner.next(this.counts);
      if (step.kind === 'close') await this.runRound(step.counts);
      else if (step.kind === 'stopped') this.stop(step.reason);
      else {
        this.status = { ...this.status, state: 'balanced' };
        this.deps.log.info('rebalance finished', { closed: this.status.closed, connections: this.status.connections });
      }
    }
  }

  stop(reason: string): void {
    if (!this.isRunning) return;
    this.status = { ...this.status, state: 'stopped', reason };
    this.deps.log.warn('rebalance stopped', { reason, closed: this.status.closed });
    void this.deps.send({ op: 'halt' }, this.nodes);
  }

  private async runRound(closes: Counts): Promise<void> {
    const { clock } = this.deps;
    const closedBefore = this.status.closed;
    const awaited = sumOf(this.counts) - (1 - RECONNECTED_SHARE) * sumOf(closes);
    let command: Command = { op: 'close', counts: [...closes], perSecond: this.params.perSecond };
    for (
      let deadline = clock.now() + RECONNECT_TIMEOUT_MS, wasClosing = true;
      this.isRunning;
      command = { op: 'report' }
    ) {
      const responses = await this.deps.send(command, this.nodes);
      const problem = this.deps.isLeaving() ? `${this.deps.nodeId} is leaving the cluster` : unavailability(responses);
      if (problem !== null) return this.stop(problem);
      const reports = [...responses.values()] as Report[];
      this.counts = countsOf(responses);
      const closed = reports.reduce((sum, report) => sum + report.closed, closedBefore);
      this.status = { ...this.status, closed, connections: Object.fromEntries(this.counts) };
      // The last connections may still be counted in the report that first shows the closes as finished.
      if (!wasClosing && (sumOf(this.counts) >= awaited || clock.now() >= deadline)) return;
      wasClosing = reports.some(({ isClosing }) => isClosing);
      if (wasClosing) deadline = clock.now() + RECONNECT_TIMEOUT_MS;
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
  }
}
