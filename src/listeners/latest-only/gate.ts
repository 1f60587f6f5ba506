/**
 * The messages of one channel that wait for the end of an interval. All subscribers share one message, so a publish
 * costs nothing for each of them. Only the clients that must not receive that message have their own entry.
 */
import { bytesOf, type Message } from '../../core/message/message.js';
import type { Subscriber } from '../../core/ports.js';

/** An earlier message for a client that may not see the latest one, or null if the client gets nothing. */
export type Exceptions = ReadonlyMap<Subscriber, Message | null>;

/** The approximate memory of a gate with its timer entry, apart from the payloads. */
export const GATE_BYTES = 1024;

export class Gate {
  latest: Message | null = null;
  exceptions: Map<Subscriber, Message | null> | null = null;

  constructor(readonly intervalMs: number) {}

  get bytes(): number {
    let sum = GATE_BYTES;
    for (const message of new Set([this.latest, ...(this.exceptions?.values() ?? [])]))
      if (message !== null) sum += bytesOf(message);
    return sum;
  }

  messageFor(client: Subscriber): Message | null {
    const own = this.exceptions?.get(client);
    return own === undefined ? this.latest : own;
  }

  /**
   * Replaces the waiting message for all of the `clientCount` clients except those in `hiddenFrom`. Returns the number of
   * clients that skip a message as a result.
   */
  replace(message: Message, clientCount: number, hiddenFrom: ReadonlySet<Subscriber>): number {
    let skipped = this.latest === null ? 0 : clientCount - hiddenFrom.size;
    for (const [client, own] of this.exceptions ?? []) if (own === null && !hiddenFrom.has(client)) skipped--;
    this.exceptions =
      hiddenFrom.size === 0 ? null : new Map([...hiddenFrom].map((client) => [client, this.messageFor(client)]));
    this.latest = message;
    return skipped;
  }

  /** Withholds the message that is waiting now from the client. */
  skip(client: Subscriber): void {
    if (this.latest !== null) this.exceptions = (this.exceptions ?? new Map()).set(client, null);
  }

  clear(): void {
    this.latest = null;
    this.exceptions = null;
  }
}
