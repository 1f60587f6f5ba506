/** What may be asked of a channel's history, checked once for scripts, the API and the library: positions, keys, how much. */
import { utf8Length } from '../../channel-name.js';
import type { Since } from '../../message.js';
import { parsePosition, validatePosition } from '../position.js';

export interface HistoryQuery {
  /** What came after it; left out: the newest messages. */
  readonly since?: Since;
  /** So many messages at most. */
  readonly limit?: number;
  /** Newest first. */
  readonly reverse?: boolean;
}

/** Messages that one question is answered with, at most. */
export const MAX_READ = 10_000;
/** An idempotency key may have so many bytes: it is kept with each message. */
const MAX_KEY_BYTES = 255;

/** What is wrong with an idempotency key that the caller names `name`; null when there is none, or a good one. */
export function validateKey(key: unknown, name = 'key'): string | null {
  if (key === undefined || key === null) return null;
  if (typeof key !== 'string') return `${name} must be a string, not ${typeof key}`;
  // It would be another one on each node that it is written to.
  if (!key.isWellFormed()) return `${name} must not contain half of a surrogate pair`;
  const bytes = utf8Length(key);
  return bytes >= 1 && bytes <= MAX_KEY_BYTES ? null : `${name} must have 1 to ${MAX_KEY_BYTES} bytes, not ${bytes}`;
}

/** The question that three values from outside make; a text: what is wrong with them. Null is as good as left out. */
export function parseHistoryQuery(asked: {
  readonly since?: unknown;
  readonly limit?: unknown;
  readonly reverse?: unknown;
}): HistoryQuery | string {
  const since = asked.since ?? undefined;
  const limit = asked.limit ?? undefined;
  const reverse = asked.reverse ?? false;
  const wrong = since === undefined ? null : validatePosition(since);
  if (wrong !== null) return `since: ${wrong}`;
  if (limit !== undefined && !(Number.isInteger(limit) && (limit as number) >= 0 && (limit as number) <= MAX_READ))
    return `limit must be a whole number from 0 to ${MAX_READ}, not ${shown(limit)}`;
  if (typeof reverse !== 'boolean') return 'reverse must be true or false';
  return {
    reverse,
    ...(since === undefined ? {} : { since: parsePosition(since as string)! }),
    ...(limit === undefined ? {} : { limit: limit as number }),
  };
}

/** An object may have a toString that is no function. */
const shown = (value: unknown): string => (typeof value === 'object' ? 'an object' : String(value).slice(0, 24));
