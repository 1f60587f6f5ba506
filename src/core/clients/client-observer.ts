/**
 * The interfaces through which listeners report what happens to their clients. node/activity implements them, for the
 * console's list of refusals and for traces.
 */

import type { Message, SubscribeOutcome } from '../message/message.js';
import type { Delivered, Subscriber } from '../ports.js';
import type { Refusal } from './client-refusal.js';
import type { DisconnectCause } from './disconnect-cause.js';
import { SUBSCRIBE_ERRORS } from './subscription-kind.js';

export interface ClientIdentity {
  /** Empty if the request was refused before it became a connection. */
  readonly id: string;
  readonly user: string;
  readonly remoteAddress: string;
}

export type Transport = 'websocket' | 'tcp' | 'sse' | 'http_stream';

export interface ObservedClient extends ClientIdentity, Subscriber {
  readonly isOpen: boolean;
  readonly transport: Transport;
  readonly adapter: { readonly protocol: string; readonly clientName?: string } | null;
  /** The time at which the connection opened or its user last changed, on the clock of runtime/record-time.ts. */
  readonly loginAt: number;
}

/** Why a subscriber did not receive a message: its filter, `on_publish`, the publisher's `exclude`, or a failed send. */
export type Miss = 'filtered' | 'skipped' | 'excluded' | 'failed';

/** One message's delivery to the local subscribers of one channel or pattern. */
export interface ObservedDelivery extends Delivered {
  readonly message: Message;
  /** The channel, or the internal name of the pattern. */
  readonly name: string;
  readonly subscribers: { has(subscriber: Subscriber): boolean };
  readonly misses: ReadonlyMap<Subscriber, Miss>;
}

/** How a connection closed. `server` is the close code and reason that the client gets if this node closed it. */
export interface Disconnect {
  readonly server: { readonly code: number; readonly reason: string } | null;
  /** Null for a clean close. */
  readonly error: string | null;
  readonly cause: DisconnectCause;
  /** The names of the subscriptions that ended with the connection, each followed by a newline. A long list is cut off. */
  readonly channels: string;
}

export interface ClientTracer {
  /** Called when a connection opens, and again whenever its user changes. */
  connected(client: ObservedClient): void;
  subscribed(client: ObservedClient, name: string): void;
  unsubscribed(client: ObservedClient, name: string): void;
  delivered(delivery: ObservedDelivery): void;
  /** `reason` is a key of DROPS. */
  dropped(client: ClientIdentity, reason: string): void;
  disconnected(client: ObservedClient, disconnect: Disconnect): void;
}

export interface ClientObserver {
  refused(client: ClientIdentity, refusal: Refusal): void;
  disconnected(client: ObservedClient, disconnect: Disconnect): void;
  /** Called before an open connection loses its user or gets another one. */
  loggedOut(client: ObservedClient): void;
  /** Called once for a message for which `on_publish` has returned nothing or has failed. */
  notFormatted(message: Message, miss: 'skipped' | 'failed'): void;
  /** Called after the delivery of a live message, but not after a replay from history. */
  deliveredLive(message: Message): void;
  /** Null unless a trace is running, so that tracing costs nothing at other times. */
  readonly tracer: ClientTracer | null;
}

export const NO_OBSERVER: ClientObserver = {
  refused() {},
  disconnected() {},
  loggedOut() {},
  notFormatted() {},
  deliveredLive() {},
  tracer: null,
};

const SUBSCRIBE_REFUSALS: Partial<Record<keyof typeof SUBSCRIBE_ERRORS, Refusal['reason']>> = {
  timeout: 'unavailable',
  not_ready: 'unavailable',
  leaving: 'unavailable',
  is_map: 'bad_request',
  not_a_map: 'bad_request',
  consumer_refused: 'bad_request',
  map_not_sent: 'script',
  not_sent: 'script',
};

/** Wraps the callback of a subscribe, so that a failure is reported as a refusal. */
export function reportingFailure(
  subscriber: Subscriber,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
): (outcome: SubscribeOutcome) => void {
  if (subscriber.refused === undefined) return done;
  return (outcome) => {
    if (!outcome.ok && outcome.reason !== 'closed' && outcome.reason !== 'unrecoverable') {
      const reason = SUBSCRIBE_REFUSALS[outcome.reason] ?? 'limit';
      const text = outcome.problem ?? SUBSCRIBE_ERRORS[outcome.reason];
      subscriber.refused?.({ action: 'subscribe', reason, channel, text });
    }
    done(outcome);
  };
}
