/**
 * The provenance of a message: the client that published it, and the message of which it is a copy. It is stored in the
 * headers, whose top-level members only nodes can set.
 */

import type { Message } from './message.js';
import { parseJsonOrNull } from './util/json.js';

export interface Sender {
  /** Empty for an anonymous client. */
  readonly user: string;
  readonly client: string;
}

export interface Source {
  readonly channel: string;
  readonly position: string;
}

/** Where a message ran out of attempts. */
export interface DeadLetter extends Source {
  readonly consumer: string;
  readonly attempts: number;
  readonly error?: string;
}

export interface Provenance {
  readonly sender?: Sender;
  /** The message that a forwarding rule copied. */
  readonly source?: Source;
  readonly deadLetter?: DeadLetter;
  /** The failure of a dead letter that was published again. Only that consumer's workers receive the message. */
  readonly retryOf?: DeadLetter;
}

/** The sender is stored as `info`, which is the form that Centrifugo clients receive. */
type Stored = Omit<Provenance, 'sender'> & { readonly info?: Partial<Sender> };

const NONE: Provenance = {};

export function provenanceOf({ headers }: Pick<Message, 'headers'>): Provenance {
  if (!headers) return NONE;
  const { info, source, deadLetter, retryOf } = (parseJsonOrNull(headers) ?? {}) as Stored;
  return {
    ...(info && { sender: { user: info.user ?? '', client: info.client ?? '' } }),
    ...(source && { source }),
    ...(deadLetter && { deadLetter }),
    ...(retryOf && { retryOf }),
  };
}

/** Returns headers that contain only the provenance, or undefined if it is empty. */
export function provenanceHeaders(provenance: Provenance): string | undefined {
  if (provenance === NONE) return undefined;
  const { sender: info, ...rest } = provenance;
  const headers = JSON.stringify({ info, ...rest });
  return headers === '{}' ? undefined : headers;
}

/** A faster form of `provenanceHeaders` for client publishes. A client ID consists of digits. */
export const senderHeaders = (user: string, client: string): string =>
  `{"info":{"user":${JSON.stringify(user)},"client":"${client}"}}`;

/** Records a failure in headers, which are empty or a JSON object. It replaces an earlier failure. */
export function withFailure(headers: string | undefined, { deadLetter, retryOf }: Provenance): string {
  return JSON.stringify({ ...(parseJsonOrNull(headers || '{}') as object | null), deadLetter, retryOf });
}
