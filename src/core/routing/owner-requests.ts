/**
 * Sends lookup requests to one owner during one peer session, and detects when that owner stops responding (rule 17).
 *
 * A session delivers every frame unless it closes, so requests are never resent. The timeout applies to the time since the
 * owner's last response instead of to each request, so an owner that is working through a burst does not count as silent.
 */

import type { Peer, Session } from '../peers/peer.js';
import type { Clock } from '../ports.js';
import { SetQueue } from '../util/set-queue.js';

/**
 * The maximum number of unanswered requests to one owner. Further lookups wait on this node. Without the limit, a burst
 * would fill the control lane and delay the failure detector's probes. The burst could also take so long to transmit that
 * a healthy owner would count as silent.
 */
export const MAX_OUTSTANDING = 2048;
/** Caps the measured round trip, because a higher value indicates a paused process and not a distant one. */
const MAX_ROUND_TRIP_MS = 1000;

export interface SentRequest<Lookup> {
  readonly lookup: Lookup;
  readonly id: number;
  readonly digest: string;
  readonly sentAt: number;
  /**
   * The response applies only to publishes that were queued before the request was sent. This is their number, including
   * those that have already left the channel's queue.
   */
  readonly covers: number;
}

export interface RequestSender<Lookup> {
  readonly clock: Clock;
  send(owner: Peer, lookup: Lookup): SentRequest<Lookup>;
  /** Returns the round trip of the last canary, if one has returned. */
  roundTripTo(owner: Peer): number | undefined;
}

export class OwnerRequests<Lookup> {
  respondedAt = Number.NEGATIVE_INFINITY;
  /** The time of the last response, or of the oldest outstanding request if that is later. */
  waitingSince = 0;
  roundTripMs = 0;
  /** Set by `checkSilence`, and cleared by the next response. */
  isSilent = false;
  private lastResponseMs: number | undefined;
  private isRestartDeferred = false;
  private readonly outstanding = new Map<number, SentRequest<Lookup>>();
  private readonly unsent = new SetQueue<Lookup>();

  constructor(
    readonly peer: Peer,
    readonly session: Session,
    private readonly sender: RequestSender<Lookup>,
  ) {}

  add(lookup: Lookup): void {
    if (this.outstanding.size === 0) this.restartWait();
    if (this.outstanding.size < MAX_OUTSTANDING) this.send(lookup);
    else this.unsent.add(lookup);
  }

  /** Removes a lookup whose request has not been sent yet. */
  cancel(lookup: Lookup): void {
    this.unsent.delete(lookup);
  }

  /** Records a response, and returns its request. */
  complete(id: number): SentRequest<Lookup> | undefined {
    const request = this.outstanding.get(id);
    if (request === undefined) return undefined;
    this.outstanding.delete(id);
    this.isSilent = false;
    this.respondedAt = this.sender.clock.now();
    this.lastResponseMs = this.respondedAt - request.sentAt;
    const next = this.unsent.shift();
    if (next !== undefined) this.send(next);
    if (this.outstanding.size > 0) this.restartWait();
    return request;
  }

  /** Returns the time at which the next response will be `toleranceMs` overdue. */
  silentAt(toleranceMs: number): number {
    return this.waitingSince + this.roundTripMs + toleranceMs;
  }

  /** Call this only after pending input has been read. Otherwise a busy node would mistake its own delay for silence. */
  checkSilence(now: number, toleranceMs: number): void {
    this.isSilent = this.outstanding.size > 0 && now >= this.silentAt(toleranceMs);
  }

  private send(lookup: Lookup): void {
    const request = this.sender.send(this.peer, lookup);
    this.outstanding.set(request.id, request);
  }

  private restartWait(): void {
    if (this.isRestartDeferred) return;
    const { clock } = this.sender;
    this.waitingSince = clock.now();
    // Either measurement can include time in a queue, so the lower one is closer to the link's round trip.
    const canaryMs = this.sender.roundTripTo(this.peer) ?? this.lastResponseMs ?? 0;
    this.roundTripMs = Math.min(canaryMs, this.lastResponseMs ?? canaryMs, MAX_ROUND_TRIP_MS);
    // Requests are written at the end of the event-loop iteration, which can be much later during a burst.
    this.isRestartDeferred = true;
    clock.defer(() => {
      this.isRestartDeferred = false;
      this.waitingSince = clock.now();
    });
  }
}
