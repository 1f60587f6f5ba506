/**
 * Numbers the clients that subscribe while intervals are running, which must not receive the messages that were already
 * waiting. All gates of a pattern share this record, so a subscribe costs nothing for each of them.
 */
import type { Subscriber } from '../../core/ports.js';

/** An element of a doubly linked list, so that a publish visits only the most recent arrivals. */
interface Arrival {
  readonly client: Subscriber;
  readonly number: number;
  older: Arrival | null;
  newer: Arrival | null;
}

export class Arrivals {
  /** The number of the latest arrival. */
  last = 0;
  private byClient: Map<Subscriber, Arrival> | null = null;
  private newest: Arrival | null = null;

  add(client: Subscriber): void {
    this.delete(client);
    const arrival: Arrival = { client, number: ++this.last, older: this.newest, newer: null };
    if (this.newest !== null) this.newest.newer = arrival;
    this.newest = arrival;
    this.byClient ??= new Map();
    this.byClient.set(client, arrival);
  }

  delete(client: Subscriber): void {
    const arrival = this.byClient?.get(client);
    if (arrival === undefined) return;
    this.byClient!.delete(client);
    const { older, newer } = arrival;
    if (older !== null) older.newer = newer;
    if (newer === null) this.newest = older;
    else newer.older = older;
  }

  isAfter(client: Subscriber, number: number): boolean {
    return number < this.last && (this.byClient!.get(client)?.number ?? 0) > number;
  }

  after(number: number): Subscriber[] {
    const clients: Subscriber[] = [];
    for (let arrival = this.newest; arrival !== null && arrival.number > number; arrival = arrival.older)
      clients.push(arrival.client);
    return clients;
  }
}
