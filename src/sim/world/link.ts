/** An in-memory link with two ordered lanes in each direction. network.ts opens and resets links. */
import type { Frame } from '../../core/frames/index.js';
import type { Lane, LinkEnd, LinkId } from '../../core/ports.js';
import type { Event, Host, VirtualTime } from './time.js';

/** A network address and the state of its host. */
export interface SimAddress {
  readonly index: number;
  readonly address: string;
  /** False if the host is down, in which case connections time out instead of being refused. */
  up: boolean;
}

/** The receiver of a link's events at one end (endpoint.ts). */
export interface LinkEndpoint {
  readonly place: SimAddress;
  readonly host: Host;
  received(link: LinkId, lane: Lane, frames: readonly Frame[], sentAt: number): void;
  drained(link: LinkId, lane: Lane): void;
  /** Called when the end marker of one lane arrives. */
  laneEnded(link: LinkId): void;
}

/** The routes between addresses (network.ts). */
export interface Routes {
  readonly time: VirtualTime;
  /** The number of in-flight batches at which a lane is full. */
  readonly laneBatches: number;
  /** Returns true if the route currently carries traffic on this lane. */
  passes(from: SimAddress, to: SimAddress, lane: Lane): boolean;
  /** Draws the latency of one batch, in milliseconds. */
  latency(from: SimAddress, to: SimAddress, lane: Lane): number;
  /** Returns the time for which a batch with this many frames occupies its lane. */
  transmissionMs(frames: number): number;
}

/** A batch of frames, or the lane's end marker if `frames` is null. */
interface Batch {
  readonly frames: readonly Frame[] | null;
  readonly sentAt: number;
  /** The arrival event. Null while the route is blocked. */
  event: Event | null;
}

/** One lane in one direction. */
class Pipe {
  /** The batches in flight, oldest first. */
  private readonly inFlight: Batch[] = [];
  private lastArrival = 0;
  private full = false;

  constructor(
    private readonly routes: Routes,
    readonly lane: Lane,
    readonly from: LinkEndpoint,
    readonly to: LinkEndpoint,
    /** The link's IDs at both ends. */
    private readonly fromId: LinkId,
    private readonly toId: LinkId,
  ) {}

  /** Sends a batch. Returns false if the lane is now full. */
  send(frames: readonly Frame[] | null): boolean {
    const batch: Batch = { frames, sentAt: this.routes.time.now, event: null };
    this.inFlight.push(batch);
    if (this.routes.passes(this.from.place, this.to.place, this.lane)) this.schedule(batch);
    this.full ||= this.inFlight.length >= this.routes.laneBatches;
    return !this.full;
  }

  /** Delays all later arrivals until at least `time`. */
  notBefore(time: number): void {
    this.lastArrival = Math.max(this.lastArrival, time);
  }

  /** Schedules the batches that were sent while the route was blocked. */
  release(): void {
    for (const batch of this.inFlight) if (batch.event === null) this.schedule(batch);
  }

  /** Drops all in-flight batches except the first `kept`. */
  lose(kept: number): void {
    for (const batch of this.inFlight.splice(kept)) if (batch.event !== null) batch.event.fn = null;
  }

  get waiting(): number {
    return this.inFlight.length;
  }

  /** The time at which the oldest batch in flight was sent, or infinity if there is none. */
  get oldestSentAt(): number {
    return this.inFlight[0]?.sentAt ?? Number.POSITIVE_INFINITY;
  }

  get frames(): Frame[] {
    return this.inFlight.flatMap(({ frames }) => frames ?? []);
  }

  private schedule(batch: Batch): void {
    const { time } = this.routes;
    this.lastArrival = Math.max(
      this.lastArrival,
      time.now + this.routes.latency(this.from.place, this.to.place, this.lane),
    );
    this.lastArrival += this.routes.transmissionMs(batch.frames?.length ?? 0);
    batch.event = time.at(this.lastArrival, this.to.host, () => this.arrive());
  }

  private arrive(): void {
    const { frames, sentAt } = this.inFlight.shift()!;
    if (this.full && 2 * this.inFlight.length <= this.routes.laneBatches) {
      this.full = false;
      const { time } = this.routes;
      time.at(time.now, this.from.host, () => this.from.drained(this.fromId, this.lane));
    }
    if (frames === null) this.to.laneEnded(this.toId);
    else this.to.received(this.toId, this.lane, frames, sentAt);
  }
}

export class SimLink<E extends LinkEndpoint = LinkEndpoint> {
  /** The pipes from the dialer to the acceptor, then those in the opposite direction. Empty until the link opens. */
  pipes: readonly Pipe[] = [];
  acceptor: E | null = null;
  /** True once the dial has succeeded, failed or been canceled. */
  dialFinished = false;
  /** The close reason, or null while the link is not closing. Frames that are sent after it is set are dropped. */
  ending: { readonly end: LinkEnd; readonly text: string } | null = null;

  constructor(
    /** The link's ID at the dialer. */
    readonly dialerId: LinkId,
    readonly dialer: E,
    readonly address: string,
  ) {}

  /** The link's ID at the acceptor. Each end has its own ID because a process may dial itself. */
  get acceptorId(): LinkId {
    return this.dialerId + 1;
  }

  open(routes: Routes, acceptor: E): void {
    this.acceptor = acceptor;
    const { dialer, dialerId, acceptorId } = this;
    this.pipes = [
      new Pipe(routes, 'control', dialer, acceptor, dialerId, acceptorId),
      new Pipe(routes, 'data', dialer, acceptor, dialerId, acceptorId),
      new Pipe(routes, 'control', acceptor, dialer, acceptorId, dialerId),
      new Pipe(routes, 'data', acceptor, dialer, acceptorId, dialerId),
    ];
  }

  /** Returns the outgoing pipe of the end with this ID. */
  pipe(end: LinkId, lane: Lane): Pipe {
    return this.pipes[(end === this.dialerId ? 0 : 2) + (lane === 'control' ? 0 : 1)];
  }

  /** Returns the frames that are in transit to this end. */
  framesTo(end: E): Frame[] {
    return this.pipes.flatMap((pipe) => (pipe.to === end ? pipe.frames : []));
  }

  /** Returns the opposite end. */
  across(end: LinkId): E {
    return end === this.dialerId ? this.acceptor! : this.dialer;
  }
}
