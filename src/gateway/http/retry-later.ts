/**
 * Refuses a stream for a temporary reason, with a response that its client retries. The socket must not simply be closed: a
 * proxy would respond with 502, which ends an EventSource, and nginx would stop using the node for all clients.
 */

import type { Random } from '../../core/ports.js';
import { RETRY_AFTER_SECONDS } from '../../flow-control/admission.js';
import type { HttpRequest, HttpResponse } from '../engine/types.js';
import type { Responder } from './responder.js';
import { type HeaderList, RETRY_AFTER } from './response-headers.js';

export type RetryLater = (reason: string) => void;

export const FULL_OR_DRAINING = 'This server is full (maxConnections) or shutting down.';

/** An EventSource has no backoff, so the delay is spread widely. */
const JITTER_MS = 4000;
const HEADERS: HeaderList = [...RETRY_AFTER, ['cache-control', 'no-store']];

export const isEventSource = (req: HttpRequest): boolean => req.getHeader('accept').includes('text/event-stream');

export function retryByStatus(responder: Responder, res: HttpResponse, cors: HeaderList): RetryLater {
  return (reason) => responder.refuse(res, 503, `${reason}\n`, [...cors, ...HEADERS]);
}

/** An EventSource gives up after any status but 200, so it gets an empty stream with a reconnect delay. */
export function retryByEmptyStream(
  responder: Responder,
  res: HttpResponse,
  cors: HeaderList,
  random: Random,
): RetryLater {
  return (reason) => {
    const delayMs = RETRY_AFTER_SECONDS * 1000 + Math.floor(random.fraction() * JITTER_MS);
    // The reason can come from a script. A blank line would end an event, which makes some clients forget their last event ID.
    const comment = reason.replace(/[\r\n]+/g, ' ').trim();
    responder.refuse(res, 200, `retry: ${delayMs}\n: ${comment}\n`, [...cors, ...HEADERS], 'text/event-stream');
  };
}
