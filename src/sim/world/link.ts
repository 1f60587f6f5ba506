/** One link in memory: two lanes in each direction, in order each, and how it ends. network.ts opens and breaks them. */
import type { Frame } from '../../core/frames/index.js';
import type { Lane, LinkEnd, LinkId } from '../../core/ports.js';
import type { Event, Host, VirtualTime } from './time.js';

/** An address, and whether there is anybody. */
export interface SimAddress {
  readonly index: number;
  readonly address: string;
  /** False: the host is off, and nobody even refuses. */
  up: boolean;
}

/** Where a link ends: what its pipes tell the process there (endpoint.ts). */
export interface End {
  readonly place: SimAddress;
  readonly host: Host;
  received(link: LinkId, lane: Lane, frames: readonly Frame[], sentAt: number): void;
  drained(link: LinkId, lane: Lane): void;
  /** The end of one lane has arrived. */
  laneEnded(link: LinkId): void;
}

/** The ways between places (network.ts). */
export interface Routes {
  readonly time: VirtualTime;
  /** Batches under way on one lane from which it counts as full. */
  readonly laneBatches: number;
  /** Something moves now from one to the other. */
  passes(from: SimAddress, to: SimAddress, lane: Lane): boolean;
  /** How long a batch takes, ms; another number at each call. */
  latency(from: SimAddress, to: SimAddress, lane: Lane): number;
}

/** What travels: frames, or the end of the lane. */
interface Batch {
  readonly frames: readonly Frame[] | null;
  readonly sentAt: number;
  /** Its arrival; null while the way is held. */
  event: Event | null;
}

/** One lane in one direction. */
class Pipe {
  /** Sent, not arrived; oldest first. */
  private readonly underWay: Batch[] = [];
  private lastArrival = 0;
  private full = false;

  constructor(
    private readonly ways: Routes,
    readonly lane: Lane,
    readonly from: End,
    readonly to: End,
    /** The link's ids at both ends. */
    private readonly fromId: LinkId,
    private readonly toId: LinkId,
  ) {}

  /** False when the lane is full now. */
  send(frames: readonly Frame[] | null): boolean {
    const batch: Batch = { frames, sentAt: this.ways.time.now, event: null };
    this.underWay.push(batch);
    if (this.ways.passes(this.from.place, this.to.place, this.lane)) this.schedule(batch);
    this.full ||= this.underWay.length >= this.ways.laneBatches;
    return !this.full;
  }

  /** Nothing arrives before that moment. */
  notBefore(time: number): void {
    this.lastArrival = Math.max(this.lastArrival, time);
  }

  /** The way is free again: what waited goes on. */
  release(): void {
    for (const batch of this.underWay) if (batch.event === null) this.schedule(batch);
  }

  /** Loses what is under way from the `kept`-th on. */
  lose(kept: number): void {
    for (const batch of this.underWay.splice(kept)) if (batch.event !== null) batch.event.fn = null;
  }

  get waiting(): number {
    return this.underWay.length;
  }

  private schedule(batch: Batch): void {
    const { time } = this.ways;
    this.lastArrival = Math.max(
      this.lastArrival,
      time.now + this.ways.latency(this.from.place, this.to.place, this.lane),
    );
    batch.event = time.at(this.lastArrival, this.to.host, () => this.arrive());
  }

  private arrive(): void {
    const { frames, sentAt } = this.underWay.shift()!;
    if (this.full && 2 * this.underWay.length <= this.ways.laneBatches) {
      this.full = false;
      const { time } = this.ways;
      time.at(time.now, this.from.host, () => this.from.drained(this.fromId, this.lane));
    }
    if (frames === null) this.to.laneEnded(this.toId);
    else this.to.received(this.toId, this.lane, frames, sentAt);
  }
}

export class SimLink<E extends End = End> {
  /** From the dialer to the acceptor and back; empty while it is being opened. */
  pipes: readonly Pipe[] = [];
  acceptor: E | null = null;
  /** The dialer gave up, or was told, before it was open. */
  given = false;
  /** How it ends; null while it does not. Nothing that is sent from then on arrives. */
  ending: { readonly end: LinkEnd; readonly text: string } | null = null;

  constructor(
    /** Its id at the dialer's end. */
    readonly dialerId: LinkId,
    readonly dialer: E,
    readonly address: string,
  ) {}

  /** Its id at the acceptor's end. A process may dial itself, so each end has its own. */
  get acceptorId(): LinkId {
    return this.dialerId + 1;
  }

  open(ways: Routes, acceptor: E): void {
    this.acceptor = acceptor;
    const { dialer, dialerId, acceptorId } = this;
    this.pipes = [
      new Pipe(ways, 'control', dialer, acceptor, dialerId, acceptorId),
      new Pipe(ways, 'data', dialer, acceptor, dialerId, acceptorId),
      new Pipe(ways, 'control', acceptor, dialer, acceptorId, dialerId),
      new Pipe(ways, 'data', acceptor, dialer, acceptorId, dialerId),
    ];
  }

  /** Out of the end with that id. */
  pipe(end: LinkId, lane: Lane): Pipe {
    return this.pipes[(end === this.dialerId ? 0 : 2) + (lane === 'control' ? 0 : 1)];
  }

  /** Who is at the other end. */
  across(end: LinkId): E {
    return end === this.dialerId ? this.acceptor! : this.dialer;
  }
}
