/**
 * The messages of one channel that wait for the end of an interval. All subscribers share one message, so a publish
 * costs nothing for each of them. Only the clients that must not receive that message have their own entry.
 */
import { bytesOf, type Message } from '../../core/message/message.js';
import type { Cancel, Subscriber } from '../../core/ports.js';
import type { Arrivals } from './arrivals.js';

/** An earlier message for a client that may not see the latest one, or null if the client gets nothing. */
export type Exceptions = ReadonlyMap<Subscriber, Message | null>;

/** The approximate memory of a gate with its timer entry, apart from the payloads. */
export const GATE_BYTES = 1024;
/** The approximate memory of one client's own entry. */
export const EXCEPTION_BYTES = 64;

export class Gate {
  latest: Message | null = null;
  cancelTimer: Cancel | null = null;
  private exceptions: Map<Subscriber, Message | null> | null = null;
  /** The number of the last arrival before `latest`. */
  private lastArrival = 0;

  constructor(
    readonly intervalMs: number,
    private readonly arrivals: Arrivals,
  ) {}

  get bytes(): number {
    let sum = GATE_BYTES + (this.exceptions?.size ?? 0) * EXCEPTION_BYTES;
    for (const message of new Set([this.latest, ...(this.exceptions?.values() ?? [])]))
      if (message !== null) sum += bytesOf(message);
    return sum;
  }

  messageFor(client: Subscriber): Message | null {
    if (this.arrivals.isAfter(client, this.lastArrival)) return null;
    const own = this.exceptions?.get(client);
    return own === undefined ? this.latest : own;
  }

  /**
   * Replaces the waiting message for all of the `clientCount` clients except those in `hiddenFrom`. Returns the number of
   * clients that skip a message as a result.
   */
  replace(message: Message, clientCount: number, hiddenFrom: ReadonlySet<Subscriber>): number {
    let skipped = this.latest === null ? 0 : clientCount - hiddenFrom.size;
    for (const [client, own] of this.allExceptions() ?? []) if (own === null && !hiddenFrom.has(client)) skipped--;
    this.exceptions =
      hiddenFrom.size === 0 ? null : new Map([...hiddenFrom].map((client) => [client, this.messageFor(client)]));
    this.latest = message;
    this.lastArrival = this.arrivals.last;
    return skipped;
  }

  /** Returns the clients that do not receive `latest`, including those that have subscribed after it. */
  allExceptions(): Exceptions | null {
    const late = this.latest === null ? [] : this.arrivals.after(this.lastArrival);
    if (late.length === 0) return this.exceptions;
    const all = new Map(this.exceptions);
    for (const client of late) all.set(client, null);
    return all;
  }

  forget(client: Subscriber): void {
    this.exceptions?.delete(client);
  }

  clear(): void {
    this.latest = null;
    this.exceptions = null;
  }
}
