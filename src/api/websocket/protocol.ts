/** What differs between the versions of the WebSocket API: the form of requests, responses and events. */
import type { MeshError } from '../../errors.js';
import type { Endpoint, JsonRequest } from '../dispatcher.js';
import type { Receipt } from '../methods/publishing.js';
import type { EventName, EventOf } from '../methods/table.js';
import type { CallMode } from './call-mode.js';
import type { PublishFastPath } from './publish-fast-path.js';

/** The ID of a request as JSON text, or null if the request has none. */
export type RequestId = string | null;

export interface ParsedRequest extends JsonRequest {
  readonly endpoint: Endpoint;
  readonly id: RequestId;
  /** The whole parsed message. */
  readonly envelope: { readonly traceparent?: unknown };
}

export interface InvalidRequest {
  readonly error: MeshError;
  /** Null if the request gets no response. */
  readonly response: string | null;
}

export interface Protocol {
  readonly path: string;
  readonly fastPath: PublishFastPath;
  parse(text: string): ParsedRequest | InvalidRequest;
  /** Returns the ID with which to refuse a message that is not run. `text` is empty if it could not be decoded. */
  idOfRefused(text: string): RequestId;
  /** Encodes the result of a publish that took the fast path. */
  receipt(receipt: Receipt): string;
  /** These return null if the request gets no response. */
  result(json: string, id: RequestId): string | null;
  error(error: MeshError, id: RequestId, mode: CallMode): string | null;
  event<Name extends Exclude<EventName, 'queues.value'>>(name: Name, params: EventOf<Name>): string;
  /** Converts a value from the form in which the queue stores it. */
  queueEvent(stored: string): string;
}
