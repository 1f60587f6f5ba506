/**
 * Decides when a joining node becomes ready (rule 12). Until then the node does not accept clients, publish or
 * acknowledge, because other members would not know to send to it. In particular, a node may bootstrap a new mesh only
 * after it has tried every seed and found no other node.
 */
import type { MemberRecord } from '../frames/index.js';
import type { Tuning } from '../mesh-options.js';
import type { Clock, DialEnd } from '../ports.js';
import type { Seeds } from './seeds.js';

/** The part of PeerTable that the join gate reads. */
export interface JoinGatePeers {
  readonly inView: readonly {
    readonly nodeId: string;
    readonly record: Pick<MemberRecord, 'address' | 'role' | 'configuredRole'>;
    /** Null while the peer has no session. */
    readonly session: { readonly peerReady: boolean } | null;
    /** The last digest of this node's view that the peer acknowledged. */
    readonly acked: string;
  }[];
  readonly digest: string;
  isViewAcked(): boolean;
}

export type JoinGateLimits = Pick<Tuning, 'seedsRefusedMs' | 'seedsUnreachableMs' | 'watchMs' | 'beginAlone'>;

export interface JoinGateDeps {
  readonly peers: JoinGatePeers;
  readonly seeds: Pick<Seeds, 'count' | 'addresses' | 'problems'>;
  readonly clock: Clock;
  /** This node's advertised host:port. */
  readonly selfAddress: string;
  readonly isGateway: boolean;
  /** Returns the cause of the last failed dial to the address, or null if none has failed. */
  failureAt(address: string): string | null;
  /**
   * Clears the members' acknowledgements and announces the view again. Each response carries the records that its
   * sender has learned.
   */
  reannounceView(): void;
}

/** The result of the last dial to a seed address. */
interface DialResult {
  readonly end: DialEnd;
  readonly why: string;
  /**
   * The value of `waitedMs` when dials began to show that no other node is at the address, or Infinity if the last dial
   * did not show that.
   */
  readonly vacantSince: number;
}

export class JoinGate {
  /** True once this node may serve clients. */
  open = false;
  private started = false;
  private readonly results = new Map<string, DialResult>();
  private tickedAt = 0;
  private waitedMs = 0;
  /** The time to add to `waitedMs` if the next tick is late. It is nonzero only after a late tick. */
  private deferredMs = 0;
  /** True once the wait for other joining nodes is over and they have been asked for their records again. */
  private reannounced = false;

  constructor(
    private readonly deps: JoinGateDeps,
    private readonly limits: JoinGateLimits,
  ) {}

  start(): void {
    this.started = true;
    this.tickedAt = this.deps.clock.now();
  }

  /** Records the result of a dial. `why` is an optional description of the cause. */
  dialEnded(address: string, end: DialEnd, why: string): void {
    const isSelf = address === this.deps.selfAddress && NOT_REACHED.has(end);
    const before = this.results.get(address);
    const vacant = isSelf || VACANT.has(end);
    const since = before !== undefined && VACANT.has(before.end) ? before.vacantSince : this.waitedMs;
    const result = isSelf || end === 'self' ? ({ end: 'self', why: '' } as const) : { end, why };
    this.results.set(address, { ...result, vacantSince: vacant ? since : Infinity });
    // Forget addresses that no seed resolves to any longer. If such an address reappears, it is treated as not yet
    // dialed.
    const known = this.deps.seeds.addresses();
    if (this.results.size <= known.length) return;
    for (const other of this.results.keys()) if (!known.includes(other)) this.results.delete(other);
  }

  /**
   * Adds the time since the last call to `waitedMs`. Called every `watchMs`. An interval of at least twice `watchMs` is
   * not counted, because the process was stalled and the awaited response may still be unread. Consecutive late calls
   * after the first add `watchMs` each, so that the wait still ends.
   */
  tick(): void {
    const now = this.deps.clock.now();
    const sinceLast = now - this.tickedAt;
    this.tickedAt = now;
    const isLate = sinceLast >= 2 * this.limits.watchMs;
    this.waitedMs += isLate ? this.deferredMs : sinceLast;
    this.deferredMs = isLate ? this.limits.watchMs : 0;
    if (this.open || this.reannounced || this.waitedMs < this.waitLimitMs()) return;
    const { peers } = this.deps;
    if (
      peers.inView.length === 0 ||
      !peers.isViewAcked() ||
      this.pendingSeeds().length > 0 ||
      this.hiddenMeshSigns().length > 0
    )
      return;
    this.reannounced = true;
    this.deps.reannounceView();
  }

  /**
   * Returns true if this node is ready or has a session with a ready node, so that its view describes an established
   * mesh.
   */
  knowsMesh(): boolean {
    return this.open || this.deps.peers.inView.some(({ session }) => session?.peerReady);
  }

  /**
   * Returns the seed addresses whose first dial has not finished. Members are excluded, because the gate waits for
   * their sessions anyway.
   */
  private pendingSeeds(): string[] {
    return this.deps.seeds.addresses().filter((address) => !this.results.has(address) && !this.isMember(address));
  }
  private isMember(address: string): boolean {
    return this.deps.peers.inView.some(({ record }) => record.address === address);
  }

  /** Returns how long to wait for a ready node. The wait is shorter if every seed gave a definite result. */
  private waitLimitMs(): number {
    const { seeds } = this.deps;
    const definite = seeds
      .addresses()
      .every((address) => DEFINITE.has(this.results.get(address)?.end ?? 'unreachable') || this.isMember(address));
    return definite && seeds.problems().length === 0 ? this.limits.seedsRefusedMs : this.limits.seedsUnreachableMs;
  }

  /** Returns true if the seed is worth dialing again because no other node, or only gateways, have been found. */
  needs(address: string): boolean {
    const { peers, seeds } = this.deps;
    if (peers.inView.length > 0 && (!this.hasOnlyGateways() || this.isMember(address))) return false;
    if (!seeds.addresses().includes(address)) return false;
    return this.results.get(address)?.end !== 'self';
  }

  /** Returns true if this node has found other nodes, and all of them are starting gateways like itself. */
  private hasOnlyGateways(): boolean {
    const { inView } = this.deps.peers;
    if (!this.deps.isGateway || inView.length === 0 || this.knowsMesh()) return false;
    return inView.every(({ record }) => record.configuredRole === 'gateway');
  }

  /** Returns true if a seed address has turned out to be this node's own. */
  isOwnSeed(): boolean {
    return this.deps.seeds.addresses().some((address) => this.isOwnAddress(address));
  }

  /** Returns true if a seed is unresolved, or has an address that is not known to be this node's own. */
  hasOtherSeeds(): boolean {
    const { seeds } = this.deps;
    return seeds.problems().length > 0 || seeds.addresses().some((address) => !this.isOwnAddress(address));
  }

  isOwnAddress(address: string): boolean {
    return address === this.deps.selfAddress || this.results.get(address)?.end === 'self';
  }

  /** Returns the seed addresses that refused the connection, if no other node has been found. */
  refusedSeeds(): string[] {
    const { peers, seeds } = this.deps;
    if (peers.inView.length > 0) return [];
    return seeds.addresses().filter((address) => this.results.get(address)?.end === 'refused');
  }

  /** Returns true if a seed has neither responded nor refused the connection, so that it may belong to another mesh. */
  hasSilentSeeds(): boolean {
    return this.deps.seeds.addresses().some((address) => {
      const { end } = this.results.get(address) ?? NOT_DIALED;
      return NOT_REACHED.has(end) && !VACANT.has(end) && !this.isMember(address);
    });
  }

  /** Returns true if the last dial to a seed that is not a member reached no node. */
  hasUnreachedSeeds(): boolean {
    return this.deps.seeds.addresses().some((address) => {
      const result = this.results.get(address);
      return result !== undefined && NOT_REACHED.has(result.end) && !this.isMember(address);
    });
  }

  /** Returns the reasons why the node is not ready, or an empty array if the gate may open. */
  reasons(): string[] {
    return [...this.obstacles()];
  }

  mayOpen(): boolean {
    return this.obstacles().next().done === true;
  }

  /**
   * Returns true if this node may become an owner, which precedes opening the gate. Any acknowledged view is enough for
   * that. Otherwise nodes that join together would keep invalidating each other's view, and become owners one by one.
   */
  mayOwn(): boolean {
    if (!this.started || !this.deps.peers.inView.every(({ acked }) => acked !== '')) return false;
    return this.seedReasons().next().done === true;
  }

  private *obstacles(): Generator<string, void> {
    if (!this.started) return yield 'this node is starting and has not contacted its seeds yet';
    yield* this.seedReasons();
    const { peers } = this.deps;
    for (const peer of peers.inView) {
      const { nodeId, record } = peer;
      if (peer.session === null) yield this.describeUnreachable(nodeId, record.address);
      else if (peer.acked !== peers.digest) yield `member ${nodeId} has not confirmed the list of members yet`;
    }
  }

  /** Describes a member with which no connection has succeeded in either direction. */
  private describeUnreachable(nodeId: string, address: string): string {
    const failure = this.deps.failureAt(address);
    if (failure === null) return `not connected to member ${nodeId} at ${address} yet`;
    const { selfAddress } = this.deps;
    return `not connected to member ${nodeId}: cannot connect to ${address} (${failure}), and the member has not connected to this node at ${selfAddress}; one address must be reachable (check cluster.advertise and firewalls)`;
  }

  /**
   * Yields the reasons why seed discovery is incomplete. It is complete when every seed has responded or failed and a
   * ready node, which knows all members, has been found. If all known nodes are joining, one of them may be about to
   * find an existing mesh, so they wait and exchange records once more before they bootstrap together.
   */
  private *seedReasons(): Generator<string, void> {
    const { inView } = this.deps.peers;
    if (inView.length === 0) return yield* this.aloneReasons();
    const pending = this.pendingSeeds();
    if (pending.length > 0) return yield `no response from seed ${pending.join(', ')} yet`;
    if (this.deps.seeds.count === 0 || this.knowsMesh()) return;
    const signs = this.hiddenMeshSigns();
    if (signs.length > 0) return yield* signs;
    // Another node may have found the mesh after it acknowledged this view, and may since have become unreachable.
    if (!this.reannounced && !this.isAckedByOwner())
      yield 'all known nodes are also starting; they will form a cluster together shortly';
  }

  /** An owner has finished seed discovery, and its acknowledgement of this view carried every member that it found. */
  private isAckedByOwner(): boolean {
    const { inView, digest } = this.deps.peers;
    return inView.some(({ record, acked }) => record.role === 'full' && acked === digest);
  }

  /**
   * Yields the reasons not to bootstrap alone. A node bootstraps if it has no seeds, or if dials have shown for
   * `seedsRefusedMs` that no other node is at any seed address.
   */
  private *aloneReasons(): Generator<string, void> {
    const { seeds } = this.deps;
    if (this.limits.beginAlone === 'never') yield 'no other node has been found yet (cluster.bootstrap is never)';
    yield* this.hiddenMeshSigns();
    for (const address of seeds.addresses()) {
      const result = this.results.get(address) ?? NOT_DIALED;
      const { end, why, vacantSince } = result;
      if (this.waitedMs - vacantSince >= this.limits.seedsRefusedMs) continue;
      if (NOT_REACHED.has(end) && this.mustBootstrap()) continue;
      if (result === NOT_DIALED) yield `seed ${address} has not responded yet`;
      else if (!REJECTIONS.has(end)) yield `seed ${address} ${DESCRIPTIONS[end]}${why === '' ? '' : `: ${why}`}`;
    }
  }

  /**
   * Returns the signs of a mesh that this node cannot see: seeds that reject it, seed names that have not resolved, and
   * gateways without full nodes.
   */
  private hiddenMeshSigns(): string[] {
    const { seeds } = this.deps;
    const doubts: string[] = [];
    for (const address of seeds.addresses()) {
      const result = this.results.get(address);
      if (result === undefined || !REJECTIONS.has(result.end) || this.isMember(address)) continue;
      doubts.push(`seed ${address} rejected this node: ${result.why || 'see the log'}`);
    }
    if (!this.mustBootstrap()) doubts.push(...seeds.problems());
    if (this.hasOnlyGateways() && !this.mustBootstrap()) {
      const waiting = 'only gateways have been found; waiting for a node with node.role: full';
      if (this.limits.beginAlone === 'never') doubts.push(`${waiting} (cluster.bootstrap is never)`);
      else if (this.hasSilentSeeds()) doubts.push(`${waiting}, because a seed is unreachable`);
    }
    return doubts;
  }

  /** Returns true if `cluster.bootstrap` is `always` and the timeout for unreachable seeds has passed. */
  private mustBootstrap(): boolean {
    return this.limits.beginAlone === 'always' && this.waitedMs >= this.limits.seedsUnreachableMs;
  }
}

const NOT_DIALED: DialResult = { end: 'unreachable', why: '', vacantSince: Infinity };

/** Dial results that prove that no other node is at the address. */
const VACANT: ReadonlySet<DialEnd> = new Set<DialEnd>(['refused', 'self']);
/** Dial results that show definitely whether a node is at the address. */
const DEFINITE: ReadonlySet<DialEnd> = new Set<DialEnd>([...VACANT, 'open', 'redirect', 'accused']);
/** Dial results in which no node was reached. */
const NOT_REACHED: ReadonlySet<DialEnd> = new Set<DialEnd>(['unreachable', 'reset', 'refused']);
/** Dial results that prove that a mesh exists and rejects this node. */
const REJECTIONS: ReadonlySet<DialEnd> = new Set<DialEnd>(['denied', 'rejected']);

const DESCRIPTIONS: Readonly<Record<DialEnd, string>> = {
  refused: 'refused the connection; retrying',
  self: 'is this node; waiting for other nodes',
  unreachable: 'is unreachable',
  reset: 'reset the connection',
  ended: 'closed the connection',
  open: 'was connected but has disconnected',
  redirect: 'answered',
  accused: 'responded, but still lists an earlier process with this node ID',
  denied: 'rejected this node',
  rejected: 'rejected this node',
};
