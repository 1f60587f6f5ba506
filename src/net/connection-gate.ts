/**
 * Decides when a port starts each connection that it has accepted. Reducing the backlog does not remove the connections that
 * are already queued, and most of their callers would time out before the process had served them in order. The gate therefore
 * holds them unread, which is much faster than serving them, and starts them whenever no newer connection waits.
 * After the overload, they also take turns with newer ones, because a few busy callers can keep the queue from ever being empty.
 */
import { BacklogLimit } from './backlog-limit.js';
import { BACKLOG } from './listen.js';

export const SAMPLE_MS = 250;
/** A proxy may still be waiting until then: nginx does for 60 seconds by default. */
export const MAX_HOLD_MS = 60_000;
/** Accepting the old queue can take seconds, so one in this many of its connections starts at once. */
export const START_ONE_IN = 10;
/** Closing all expired connections at once would stall a process that is short of CPU time. */
export const MAX_EXPIRED_PER_SAMPLE = 64;
/** Held connections take turns with newer ones only while those wait less than this, so that they cause no new overload. */
const SHARING_WAIT_MS = 1000;
/** The port accepts one connection per iteration, so the held ones get most of the time at shutdown. */
const FLUSH_PER_ITERATION = 4;

export interface GateHost<T> {
  start(connection: T): void;
  /** Closes a held connection that will not be served. */
  expire(connection: T): void;
  /** Returns the number of further connections that may be open. */
  room(): number;
  /** Returns false if the process cannot afford to hold one more than `count` connections. */
  canHold(count: number): boolean;
  /** Calls `run` after the event loop has next polled for connections, like `setImmediate`. */
  defer(run: () => void): void;
}

export class ConnectionGate<T> {
  readonly limit = new BacklogLimit();
  /** The number of connections that were accepted since the previous sample. */
  accepted = 0;
  /** Oldest first. */
  private readonly held: { readonly connection: T; readonly since: number }[] = [];
  /** The number of connections at the front of the kernel's queue that exceed the reduced backlog. */
  private excess = 0;
  private hasHeldSinceSample = false;
  private hasAcceptedSinceTurn = false;
  /** True while a held connection starts in each iteration, even if newer ones wait. */
  private isSharing = false;
  private isTurnScheduled = false;
  private isFlushing = false;
  private readonly onEmpty: (() => void)[] = [];
  /** The sum of the durations of all samples. */
  private time = 0;

  constructor(private readonly host: GateHost<T>) {}

  get heldCount(): number {
    return this.held.length;
  }

  accept(connection: T): void {
    this.accepted++;
    this.hasAcceptedSinceTurn = true;
    if (this.excess === 0) return this.host.start(connection);
    this.excess--;
    if (this.excess % START_ONE_IN === 0 || !this.canHold()) return this.host.start(connection);
    this.held.push({ connection, since: this.time });
    this.hasHeldSinceSample = true;
    this.scheduleTurn();
  }

  /** `ms` is the time since the previous call, and `waiting` the length of the kernel's queue. */
  sample(ms: number, waiting: number): void {
    const { limit } = this;
    const wasReduced = limit.isReduced;
    // The rate at which connections are held says nothing about the rate at which they can be served.
    if (!this.hasHeldSinceSample) limit.update({ ms, accepted: this.accepted, waiting });
    const excess = limit.isReduced ? Math.max(0, waiting - limit.backlog) : 0;
    this.excess = wasReduced ? Math.min(this.excess, excess) : excess;
    this.isSharing = !limit.isReduced && waiting * ms < this.accepted * SHARING_WAIT_MS;
    this.accepted = 0;
    this.hasHeldSinceSample = false;
    this.time += ms;
    for (let i = 0; i < MAX_EXPIRED_PER_SAMPLE && this.isOldestExpired(); i++) this.host.expire(this.takeOldest());
    this.scheduleTurn();
  }

  /** Stops holding connections, and starts the held ones even if newer ones wait. Calls `done` once none is left. */
  flush(done: () => void): void {
    this.isFlushing = true;
    this.onEmpty.push(done);
    this.scheduleTurn();
  }

  expireAll(): void {
    while (this.held.length > 0) this.host.expire(this.takeOldest());
    this.scheduleTurn();
  }

  private canHold(): boolean {
    const count = this.held.length;
    return !this.isFlushing && count < Math.min(BACKLOG, this.host.room()) && this.host.canHold(count);
  }

  private isOldestExpired(): boolean {
    return this.held.length > 0 && this.time - this.held[0].since >= MAX_HOLD_MS;
  }

  private takeOldest(): T {
    return this.held.shift()!.connection;
  }

  private scheduleTurn(): void {
    if (this.held.length === 0) for (const done of this.onEmpty.splice(0)) done();
    if (this.held.length === 0 || this.isTurnScheduled) return;
    this.isTurnScheduled = true;
    this.host.defer(this.turn);
  }

  /** An iteration of the event loop that has accepted no connection shows that the kernel's queue is empty. */
  private readonly turn = (): void => {
    const mayStart = this.isSharing || !this.hasAcceptedSinceTurn;
    const count = this.isFlushing ? FLUSH_PER_ITERATION : Number(mayStart);
    this.hasAcceptedSinceTurn = false;
    this.isTurnScheduled = false;
    for (let i = 0; i < count && this.held.length > 0; i++) {
      // A full listener would close the connection. The next sample tries again.
      if (this.host.room() <= 0) return;
      this.host.start(this.takeOldest());
    }
    this.scheduleTurn();
  };
}
