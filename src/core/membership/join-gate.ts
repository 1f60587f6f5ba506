/**
 * The join gate (rule 12): from the first dial to "ready". A node that is not through it neither takes clients nor publishes
 * nor acknowledges, because nobody would know that it must be sent to. Above all it decides when a node may begin a mesh alone:
 * only when it could ask everywhere, and nobody was there.
 */
import type { Tuning } from '../mesh-options.js';
import type { Clock, DialEnd } from '../ports.js';
import type { Seeds } from './seeds.js';

/** The members that a joining node has met (peers/peer-table.ts). */
export interface Met {
  readonly inView: readonly {
    readonly nodeId: string;
    readonly record: { readonly address: string };
    /** Null while there is no session with it. */
    readonly session: { readonly peerReady: boolean } | null;
    /** Digest of this node's view that it acknowledged last. */
    readonly acked: string;
  }[];
  readonly digest: string;
  isViewAcked(): boolean;
}

export type JoinGateLimits = Pick<Tuning, 'seedsRefusedMs' | 'seedsUnreachableMs' | 'watchMs' | 'beginAlone'>;

export interface JoinGateDeps {
  readonly peers: Met;
  readonly seeds: Pick<Seeds, 'count' | 'addresses' | 'problems'>;
  readonly clock: Clock;
  /** host:port where this node awaits peers. */
  readonly selfAddress: string;
  /** Why the last dial of that address failed; null when none has. */
  failureAt(address: string): string | null;
  /** Takes back what the members acknowledged and announces the view anew: with each answer comes all that its sender has learned. */
  askAgain(): void;
}

/** How the last dial of a seed's address ended. */
interface Answer {
  readonly end: DialEnd;
  readonly why: string;
  /** Time waited (see `tick`) when a dial first ended so that nobody is there; the dials since ended so as well. */
  readonly nobodySince: number;
}

export class JoinGate {
  /** True once this node may serve clients. */
  open = false;
  private started = false;
  private readonly answers = new Map<string, Answer>();
  private tickedAt = 0;
  private waitedMs = 0;
  /** Of the last call, when that was late. */
  private owedMs = 0;
  /** Its patience with others that are joining as well is over, and they were asked once more what they know. */
  private askedAgain = false;

  constructor(
    private readonly deps: JoinGateDeps,
    private readonly limits: JoinGateLimits,
  ) {}

  start(): void {
    this.started = true;
    this.tickedAt = this.deps.clock.now();
  }

  /** `why` in words, where there is more to say. */
  dialEnded(address: string, end: DialEnd, why: string): void {
    const isSelf = address === this.deps.selfAddress && NOT_REACHED.has(end);
    const before = this.answers.get(address);
    const nobody = isSelf || NOBODY.has(end);
    const since = before !== undefined && NOBODY.has(before.end) ? before.nobodySince : this.waitedMs;
    const answer = isSelf || end === 'self' ? ({ end: 'self', why: '' } as const) : { end, why };
    this.answers.set(address, { ...answer, nobodySince: nobody ? since : Infinity });
    // What no seed stands for any more is of no interest; it may come back.
    const known = this.deps.seeds.addresses();
    if (this.answers.size <= known.length) return;
    for (const other of this.answers.keys()) if (!known.includes(other)) this.answers.delete(other);
  }

  /**
   * Called every `watchMs`; the time between two calls is waited for others. Not so when the call is late by as much again: this
   * process was stopped or blocked, and what arrived meanwhile, unread yet, may be what it waits for. Where all calls are late,
   * because it is always busy, `watchMs` of each counts at the next one.
   */
  tick(): void {
    const now = this.deps.clock.now();
    const sinceLast = now - this.tickedAt;
    this.tickedAt = now;
    const isLate = sinceLast >= 2 * this.limits.watchMs;
    this.waitedMs += isLate ? this.owedMs : sinceLast;
    this.owedMs = isLate ? this.limits.watchMs : 0;
    if (this.open || this.askedAgain || this.waitedMs < this.patience()) return;
    const { peers } = this.deps;
    if (peers.inView.length === 0 || !peers.isViewAcked() || this.silent().length > 0 || this.doubts().length > 0)
      return;
    this.askedAgain = true;
    this.deps.askAgain();
  }

  /** Through the gate, or met by somebody who is: what this node holds for the view is then no view of a mesh of its own. */
  knowsMesh(): boolean {
    return this.open || this.deps.peers.inView.some(({ session }) => session?.peerReady);
  }

  /** Addresses whose first dial has not come to an end. Those of members are not needed: sessions with them are waited for anyway. */
  private silent(): string[] {
    return this.deps.seeds.addresses().filter((address) => !this.answers.has(address) && !this.isMember(address));
  }
  private isMember(address: string): boolean {
    return this.deps.peers.inView.some(({ record }) => record.address === address);
  }

  /** How long to wait for somebody who is ready: shorter when all seeds have said for sure who is there, or that nobody is. */
  private patience(): number {
    const { seeds } = this.deps;
    const sure = seeds
      .addresses()
      .every((address) => ANSWERS.has(this.answers.get(address)?.end ?? 'unreachable') || this.isMember(address));
    return sure && seeds.problems().length === 0 ? this.limits.seedsRefusedMs : this.limits.seedsUnreachableMs;
  }

  /** A dial of that seed may still bring something: nobody has been met yet. */
  needs(address: string): boolean {
    const { peers, seeds } = this.deps;
    if (peers.inView.length > 0 || !seeds.addresses().includes(address)) return false;
    return this.answers.get(address)?.end !== 'self';
  }

  /** Returns the seed addresses that refused the connection, if this node has met no other node. */
  refusedSeeds(): string[] {
    const { peers, seeds } = this.deps;
    if (peers.inView.length > 0) return [];
    return seeds.addresses().filter((address) => this.answers.get(address)?.end === 'refused');
  }

  /** Why it stays closed, in words; empty when this node may open it. */
  reasons(): string[] {
    return [...this.obstacles()];
  }

  mayOpen(): boolean {
    return this.obstacles().next().done === true;
  }

  private *obstacles(): Generator<string, void> {
    if (!this.started) return yield 'this node is being built, it has not begun to look for the mesh';
    yield* this.seedReasons();
    const { peers } = this.deps;
    for (const peer of peers.inView) {
      const { nodeId, record } = peer;
      if (peer.session === null) yield this.unreached(nodeId, record.address);
      else if (peer.acked !== peers.digest) yield `member ${nodeId} did not acknowledge this node's view yet`;
    }
  }

  /** Neither side of a pair has come through to the other so far. */
  private unreached(nodeId: string, address: string): string {
    const failure = this.deps.failureAt(address);
    if (failure === null) return `no session with member ${nodeId} at ${address} yet`;
    const { selfAddress } = this.deps;
    return `no session with member ${nodeId}: ${address} does not answer this node (${failure}), and it has not reached this node at ${selfAddress}; one of them must be open to the other (cluster.advertise, firewalls)`;
  }

  /**
   * The seed phase: each seed has answered or failed, and somebody was met who is ready and so knows everybody. Where all
   * are joining, they wait a while before they begin a mesh together, since one of them may be about to find the mesh that
   * is there already, and then hear each other once more.
   */
  private *seedReasons(): Generator<string, void> {
    const { inView } = this.deps.peers;
    if (inView.length === 0) return yield* this.aloneReasons();
    const silent = this.silent();
    if (silent.length > 0) return yield `no answer from seed ${silent.join(', ')} yet`;
    if (this.deps.seeds.count === 0 || this.knowsMesh()) return;
    const doubts = this.doubts();
    if (doubts.length > 0) return yield* doubts;
    // One of them may have found the mesh since it acknowledged this view, and be unable to say so by now.
    if (!this.askedAgain) yield 'everybody met so far is joining as well';
  }

  /** A node begins alone without seeds, or when every one of them was asked for a while and nobody was there. */
  private *aloneReasons(): Generator<string, void> {
    const { seeds } = this.deps;
    if (this.limits.beginAlone === 'never') yield 'no other node was met yet (cluster.bootstrap is never)';
    yield* this.doubts();
    for (const address of seeds.addresses()) {
      const answer = this.answers.get(address) ?? UNASKED;
      const { end, why, nobodySince } = answer;
      if (this.waitedMs - nobodySince >= this.limits.seedsRefusedMs) continue;
      if (NOT_REACHED.has(end) && this.mustBegin()) continue;
      if (answer === UNASKED) yield `seed ${address} has not answered yet`;
      else if (!REFUSALS.has(end)) yield `seed ${address} ${STATES[end]}${why === '' ? '' : `: ${why}`}`;
    }
  }

  /** What says that there may be a mesh that this node cannot see: seeds that refuse it, and names that stand for nothing yet. */
  private doubts(): string[] {
    const { seeds } = this.deps;
    const doubts: string[] = [];
    for (const address of seeds.addresses()) {
      const answer = this.answers.get(address);
      if (answer === undefined || !REFUSALS.has(answer.end) || this.isMember(address)) continue;
      doubts.push(`seed ${address} refuses this node: ${answer.why || 'see the log'}`);
    }
    if (!this.mustBegin()) doubts.push(...seeds.problems());
    return doubts;
  }

  /** The operator said that this node is the first: what does not answer for long enough is not there. */
  private mustBegin(): boolean {
    return this.limits.beginAlone === 'always' && this.waitedMs >= this.limits.seedsUnreachableMs;
  }
}

const UNASKED: Answer = { end: 'unreachable', why: '', nobodySince: Infinity };

/** Ends of a dial that say for sure that nobody else is there, … */
const NOBODY: ReadonlySet<DialEnd> = new Set<DialEnd>(['refused', 'self']);
/** … or who is; */
const ANSWERS: ReadonlySet<DialEnd> = new Set<DialEnd>([...NOBODY, 'open', 'redirect', 'accused']);
/** that say nothing; */
const NOT_REACHED: ReadonlySet<DialEnd> = new Set<DialEnd>(['unreachable', 'reset', 'refused']);
/** and that prove a mesh which does not want this node. */
const REFUSALS: ReadonlySet<DialEnd> = new Set<DialEnd>(['denied', 'rejected']);

const STATES: Readonly<Record<DialEnd, string>> = {
  refused: 'refuses connections, perhaps not for long',
  self: 'is this node itself; others may follow',
  unreachable: 'does not answer',
  reset: 'broke the connection',
  ended: 'ended the connection',
  open: 'was met, and is gone',
  redirect: 'answered',
  accused: 'answered, and knows an earlier process of this name',
  denied: 'refuses this node',
  rejected: 'refuses this node',
};
