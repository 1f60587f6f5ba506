/** Turns the listeners' reports into the events of the running traces. Events never contain message data. */

import { isInternalChannel } from '../../core/channels/internal-names.js';
import type {
  ClientIdentity,
  ClientTracer,
  Disconnect,
  Miss,
  ObservedClient,
  ObservedDelivery,
} from '../../core/clients/client-observer.js';
import { formatPosition } from '../../core/history/log/position.js';
import type { Message } from '../../core/message/message.js';
import { DROPS } from '../../core/monitoring/drop-reasons.js';
import type { Trace } from './trace.js';
import {
  counted,
  describeClient,
  describeDisconnect,
  describeSubscriptions,
  detailsOf,
  type Explanation,
} from './wording.js';

const MISSES: Readonly<Record<Miss, string>> = {
  filtered: 'not sent, because the subscription’s filter does not match',
  skipped: 'not sent, because on_publish returned nothing',
  excluded: 'not sent, because the publisher excluded this client',
  failed: 'could not be sent',
};

export type RecordOutcome = (event: 'publish' | 'refusal', outcome: Explanation) => void;

export class Tracer implements ClientTracer {
  readonly running = new Set<Trace>();

  connected(client: ObservedClient): void {
    for (const trace of this.running) {
      if (!trace.matchesClient(client)) trace.clients.delete(client);
      else if (!trace.clients.has(client)) introduce(trace, 'connect', client, describeClient(detailsOf(client)));
    }
  }

  /** Records a connection that was already open when the trace started. */
  found(trace: Trace, client: ObservedClient, names: readonly string[]): void {
    if (!this.running.has(trace) || trace.clients.has(client)) return;
    const subscriptions = describeSubscriptions(names.filter((name) => !isInternalChannel(name)));
    introduce(trace, 'existing', client, `${describeClient(detailsOf(client))}; ${subscriptions}`);
  }

  subscribed(client: ObservedClient, channel: string): void {
    if (isInternalChannel(channel)) return;
    for (const trace of this.running)
      if (trace.matchesClient(client) || trace.matchesChannel(channel)) trace.record('subscribe', client, { channel });
  }

  unsubscribed(client: ObservedClient, channel: string): void {
    if (isInternalChannel(channel)) return;
    for (const trace of this.running) {
      // A closing connection leaves all its channels. Its disconnect, which has the reason, is recorded instead.
      const isListed = trace.matchesChannel(channel)
        ? client.isOpen || !trace.follow(client)
        : client.isOpen && trace.matchesClient(client);
      if (isListed) trace.record('unsubscribe', client, { channel });
    }
  }

  refused(client: ClientIdentity, channel: string, explanation: Explanation): void {
    for (const trace of this.running)
      if (trace.matchesClient(client) || trace.matchesChannel(channel))
        trace.record('refusal', client, { channel, ...explanation });
  }

  /** `channel` is empty if it is unknown. The call may then concern the target of any trace. */
  refusedCall(channel: string, explanation: Explanation): void {
    for (const trace of this.running) {
      const guess = channel === '' ? 'uncertain' : trace.likelihoodOf(channel);
      if (guess !== null) trace.recordGuess(guess, 'refusal', { channel, ...explanation });
      else if (trace.target.channel === channel && trace.sample())
        trace.record('refusal', null, { channel, ...explanation });
    }
  }

  /** Returns the function that records the outcome of the publish, or null if no trace needs it. */
  published(channel: string, bytes: number): RecordOutcome | null {
    const recorders: RecordOutcome[] = [];
    for (const trace of this.running) {
      if (trace.target.channel === channel && trace.sample()) {
        // The event is recorded now, so that it precedes its deliveries.
        const number = trace.record('publish', null, { channel, text: `${counted(bytes, 'byte')}; in progress` });
        recorders.push((event, outcome) => trace.complete(number, event, { channel, ...outcome }));
      }
      const likelihood = trace.likelihoodOf(channel);
      if (likelihood !== null)
        recorders.push((event, outcome) => {
          // The trace of a user shows any other publish as a delivery.
          const isUndelivered = outcome.reason !== '' && outcome.reason !== 'failed';
          if (isUndelivered) trace.recordGuess(likelihood, event, { channel, ...outcome });
        });
    }
    if (recorders.length === 0) return null;
    return (event, outcome) => {
      for (const record of recorders) record(event, outcome);
    };
  }

  delivered({ message, name, subscribers, misses, success, fail }: ObservedDelivery): void {
    const { channel } = message;
    if (isInternalChannel(channel)) return;
    for (const trace of this.running) {
      if (trace.target.channel === channel && trace.sample()) {
        const skipped = [...misses.values()].filter((miss) => miss === 'skipped').length;
        const counts = [`sent to ${counted(success, 'subscriber')}`];
        if (skipped > 0) counts.push(`skipped by on_publish for ${skipped}`);
        if (fail > skipped) counts.push(`failed for ${fail - skipped}`);
        const text = `${describeMessage(message, name)}; ${counts.join(', ')}`;
        trace.record('delivery', null, { channel, reason: fail > skipped ? 'failed' : '', text });
      }
      if (trace.target.channel !== '') continue;
      for (const client of trace.clients) {
        if (!subscribers.has(client) || !trace.sample()) continue;
        const miss = misses.get(client);
        const text = `${describeMessage(message, name)}; ${miss === undefined ? 'sent' : MISSES[miss]}`;
        trace.record('delivery', client, { channel, reason: miss, text });
      }
    }
  }

  dropped(client: ClientIdentity, reason: string): void {
    for (const trace of this.running)
      if (trace.matchesClient(client) && trace.sample())
        trace.record('drop', client, { reason, text: DROPS[reason].what });
  }

  disconnected(client: ObservedClient, disconnect: Disconnect): void {
    for (const trace of this.running)
      if (trace.clients.delete(client) || trace.matchesClient(client))
        trace.record('disconnect', client, describeDisconnect(client, disconnect));
  }
}

function introduce(trace: Trace, event: 'connect' | 'existing', client: ObservedClient, text: string): void {
  const note = trace.follow(client) ? '' : 'deliveries are not traced, because the user has too many connections; ';
  trace.record(event, client, { text: note + text });
}

function describeMessage({ channel, data, position }: Message, name: string): string {
  const at = position === undefined ? '' : ` at position ${formatPosition(position)}`;
  return `${counted(data.length, 'byte')}${at}${name === channel ? '' : `, through the pattern ${name.trimStart()}`}`;
}
