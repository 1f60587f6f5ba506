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

export const FULL_OR_DRAINING =
  'This server is full (maxConnections or memory), shutting down or cut off from its cluster.';

/** An EventSource has no backoff, so the delay is spread widely. */
const JITTER_MS = 4000;
const HEADERS: HeaderList = [...RETRY_AFTER, ['cache-control', 'no-store']];

export const isEventSource = (req: HttpRequest): boolean => /text\/event-stream/i.test(req.getHeader('accept'));

export function retryByStatus(responder: Responder, res: HttpResponse, cors: HeaderList): RetryLater {
  return (reason) => responder.refuse(res, 503, `${reason.trimEnd()}\n`, [...cors, ...HEADERS]);
}

/**
 * An EventSource gives up after any status but 200, so a request that accepts an event stream gets an empty one with a
 * reconnect delay. Other callers, such as `curl --fail`, would take that for a success.
 */
export function retryStream(
  responder: Responder,
  res: HttpResponse,
  req: HttpRequest,
  cors: HeaderList,
  random: Random,
): RetryLater {
  if (!isEventSource(req)) return retryByStatus(responder, res, cors);
  return (reason) => {
    const delayMs = RETRY_AFTER_SECONDS * 1000 + Math.floor(random.fraction() * JITTER_MS);
    // The reason can come from a script. A blank line would end an event, which makes some clients forget their last event ID.
    const comment = reason.replace(/[\r\n]+/g, ' ').trim();
    responder.refuse(res, 200, `retry: ${delayMs}\n: ${comment}\n`, [...cors, ...HEADERS], 'text/event-stream');
  };
}
