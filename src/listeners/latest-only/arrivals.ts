/**
 * Numbers the clients that subscribe while intervals are running, which must not receive the messages that were already
 * waiting. All gates of a pattern share this record, so a subscribe costs nothing for each of them.
 */
import type { Subscriber } from '../../core/ports.js';

export class Arrivals {
  /** The number of the latest arrival. */
  last = 0;
  private numbers: Map<Subscriber, number> | null = null;

  add(client: Subscriber): void {
    this.numbers ??= new Map();
    this.numbers.set(client, ++this.last);
  }

  delete(client: Subscriber): void {
    this.numbers?.delete(client);
  }

  isAfter(client: Subscriber, number: number): boolean {
    return number < this.last && (this.numbers!.get(client) ?? 0) > number;
  }

  after(number: number): Subscriber[] {
    const clients: Subscriber[] = [];
    if (number < this.last) for (const [client, own] of this.numbers!) if (own > number) clients.push(client);
    return clients;
  }
}
