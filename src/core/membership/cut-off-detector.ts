/**
 * Decides whether this node must stop serving because it is cut off from the cluster (`cluster.witnessUrl`).
 *
 * A node that is cut off sees the same silence as the last survivor, so no local rule can tell them apart. The node
 * therefore sends requests to its own load balancer. The node that responds there is the witness. This node is cut off
 * only while a ready witness does not count it as a member and is on a strictly stronger side of the partition. A node
 * that is cut off is not ready, so two sides cannot keep each other from serving.
 */
import type { Cancel, Clock, Random } from '../ports.js';

/** The strength of one side of a partition: a node and the members that respond to it. */
export interface Side {
  readonly servesDurable: boolean;
  readonly fullNodes: number;
}

/** The response of a ready witness that does not count the requesting node as a member. It travels between nodes. */
export interface Exclusion {
  readonly kind: 'excluded';
  readonly nodeId: string;
  readonly side: Side;
  /** True if the witness remembers that a node with the requester's ID has died or left. */
  readonly wasMember: boolean;
}

export type WitnessResponse = Exclusion | { readonly kind: 'member' | 'not_ready'; readonly nodeId: string };
export type WitnessOutcome = WitnessResponse | { readonly kind: 'failed'; readonly problem: string };

/**
 * - `complete`: all members and seeds respond.
 * - `failing`: a member is suspected or not connected.
 * - `reduced`: a member has recently been declared dead, or a seed cannot be reached.
 * - `machine_cut_off`: another worker process has found that this machine is cut off.
 */
export type Contact = 'complete' | 'failing' | 'reduced' | 'machine_cut_off';

export interface CutOffDeps {
  readonly clock: Pick<Clock, 'now' | 'after'>;
  readonly random: Random;
  /** Sends one request to the load balancer. It must call `done` once, within a few seconds. */
  ask(done: (outcome: WitnessOutcome) => void): void;
  contact(): Contact;
  /** Reports this node's side and the IDs of its nodes. */
  measureSide(done: (side: Side, nodeIds: readonly string[]) => void): void;
  /** Called with the witness's ID when the node must stop serving, and with null when it may serve again. */
  cutOffChanged(witness: string | null): void;
  /** Called when the URL has not led to this cluster for a while, and with null when it does again. */
  problemChanged(problem: string | null): void;
}

/** A node serves again after this long without a response from a stronger side. */
const RESUME_MS = 5000;
/** The mean intervals between requests. Many requests fit into RESUME_MS, because some reach the node's own side. */
const INTERVAL_MS = { cutOff: 250, urgent: 500, reduced: 5000, quiet: 60_000 };
/** Requests stay urgent for this long after a member has failed, because the other side may notice the failure later. */
const URGENT_MS = 30_000;
/** A shorter series of failures is normal while a load balancer adds nodes. */
const PROBLEM_MS = 10_000;

function isStronger(side: Side, other: Side): boolean {
  return side.servesDurable === other.servesDurable ? side.fullNodes > other.fullNodes : side.servesDurable;
}

export class CutOffDetector {
  private state: 'serving' | 'cut_off' | 'stopped' = 'serving';
  private contact: Contact = 'complete';
  private askedAt = Number.NEGATIVE_INFINITY;
  private urgentUntil = Number.NEGATIVE_INFINITY;
  /** The time of the first failure since the last response from this cluster. */
  private failingSince: number | null = null;
  private hasProblem = false;
  /** True from the response of another cluster until a witness counts this node as a member. */
  private leadsToOtherCluster = false;
  /** True while this node is cut off from a side that has remembered it as a member. That side may forget it later. */
  private isFormerMember = false;
  private cancelTick: Cancel = () => {};
  private cancelResume: Cancel = () => {};

  constructor(private readonly deps: CutOffDeps) {}

  start(): void {
    this.tick();
  }

  /** Ends the requests, and reports no further change. */
  stop(): void {
    this.state = 'stopped';
    this.cancelTick();
    this.cancelResume();
  }

  private tick(): void {
    const { clock, random } = this.deps;
    const now = clock.now();
    const contact = this.deps.contact();
    if (contact !== this.contact) this.urgentUntil = now + URGENT_MS;
    this.contact = contact;
    // Requests overlap, so one that waits for a lost machine does not delay the next.
    if (this.isRequestDue(now)) {
      this.askedAt = now;
      this.deps.ask((outcome) => this.received(outcome));
    }
    // Without jitter, round robin could send all requests of a node to the same witness.
    const meanMs = this.state === 'cut_off' ? INTERVAL_MS.cutOff : INTERVAL_MS.urgent;
    this.cancelTick = clock.after(meanMs * (0.5 + random.fraction()), () => this.tick());
  }

  private isRequestDue(now: number): boolean {
    if (this.state === 'cut_off' || this.contact === 'failing' || this.contact === 'machine_cut_off') return true;
    if (this.contact === 'reduced' && now < this.urgentUntil) return true;
    if (this.failingSince !== null && !this.hasProblem) return true;
    const isQuiet = this.contact === 'complete' && !this.hasProblem;
    return now - this.askedAt >= (isQuiet ? INTERVAL_MS.quiet : INTERVAL_MS.reduced);
  }

  private received(outcome: WitnessOutcome): void {
    if (this.state === 'stopped') return;
    if (outcome.kind === 'failed') return this.failed(outcome.problem);
    if (outcome.kind !== 'not_ready')
      this.leadsToOtherCluster = outcome.kind === 'excluded' && this.isFromOtherCluster(outcome);
    if (this.leadsToOtherCluster)
      return this.failed(`${outcome.nodeId} of another cluster with the same name and secret responded`);
    this.failingSince = null;
    if (this.hasProblem) this.deps.problemChanged(null);
    this.hasProblem = false;
    if (outcome.kind === 'excluded') this.compareSides(outcome);
  }

  /**
   * If neither side misses a node, the witness belongs to a separate deployment, which must not stop this one. That
   * remains true when either deployment loses a node later.
   */
  private isFromOtherCluster({ wasMember }: Exclusion): boolean {
    const contact = this.deps.contact();
    if (this.isFormerMember || contact === 'machine_cut_off') return false;
    return this.leadsToOtherCluster || (!wasMember && contact === 'complete');
  }

  private failed(problem: string): void {
    const now = this.deps.clock.now();
    this.failingSince ??= now;
    if (this.hasProblem || now - this.failingSince < PROBLEM_MS) return;
    this.hasProblem = true;
    this.deps.problemChanged(problem);
  }

  private compareSides(witness: Exclusion): void {
    this.deps.measureSide((own, nodeIds) => {
      const hasRejoined = nodeIds.includes(witness.nodeId);
      if (this.state === 'stopped' || hasRejoined || !isStronger(witness.side, own)) return;
      this.isFormerMember ||= witness.wasMember;
      this.cancelResume();
      this.cancelResume = this.deps.clock.after(RESUME_MS, () => this.resume());
      if (this.state === 'cut_off') return;
      this.state = 'cut_off';
      this.deps.cutOffChanged(witness.nodeId);
    });
  }

  private resume(): void {
    this.state = 'serving';
    this.isFormerMember = false;
    this.urgentUntil = this.deps.clock.now() + URGENT_MS;
    this.deps.cutOffChanged(null);
  }
}
