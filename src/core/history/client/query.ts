/** Validates and runs history queries for scripts, the API and the library. */

import { utf8Length } from '../../channel-name.js';
import type { Since } from '../../message.js';
import { bytesOf, type HistoryOutcome, type Message, type RecoveryFailure } from '../../message.js';
import { exceedsSize, messagesOf, type ReadRequest } from '../leader/read-handler.js';
import { parsePosition, positionAt, positionIn, validatePosition } from '../log/position.js';
import type { Reader } from './reader.js';

export interface HistoryQuery {
  /** Sets `ageMs` on each message. */
  readonly withAges?: boolean;
  /** Returns the messages after this position. If omitted, the query returns the newest messages. */
  readonly since?: Since;
  /** The maximum number of messages to return. */
  readonly limit?: number;
  /** Returns the newest message first. */
  readonly reverse?: boolean;
}

/** The maximum number of messages that one query returns. */
export const MAX_READ = 10_000;
/** The maximum length of an idempotency key, which is stored with its message. */
const MAX_KEY_BYTES = 255;

/**
 * Returns an error message if the key is invalid, or null if it is valid or absent. `name` is the field name to use in
 * the message.
 */
export function validateKey(key: unknown, name = 'key'): string | null {
  if (key === undefined || key === null) return null;
  if (typeof key !== 'string') return `${name} must be a string, not ${typeof key}`;
  // A lone surrogate does not survive UTF-8 encoding, so the key would differ between nodes.
  if (!key.isWellFormed()) return `${name} must not contain half of a surrogate pair`;
  const bytes = utf8Length(key);
  return bytes >= 1 && bytes <= MAX_KEY_BYTES ? null : `${name} must have 1 to ${MAX_KEY_BYTES} bytes, not ${bytes}`;
}

/** Converts untrusted input to a query, or returns an error message. Null fields are treated as omitted. */
export function parseHistoryQuery(input: {
  readonly since?: unknown;
  readonly limit?: unknown;
  readonly reverse?: unknown;
}): HistoryQuery | string {
  const since = input.since ?? undefined;
  const limit = input.limit ?? undefined;
  const reverse = input.reverse ?? false;
  const error = since === undefined ? null : validatePosition(since);
  if (error !== null) return `since: ${error}`;
  if (limit !== undefined && !(Number.isInteger(limit) && (limit as number) >= 0 && (limit as number) <= MAX_READ))
    return `limit must be a whole number from 0 to ${MAX_READ}, not ${describeValue(limit)}`;
  if (typeof reverse !== 'boolean') return 'reverse must be true or false';
  return {
    reverse,
    ...(since === undefined ? {} : { since: parsePosition(since as string)! }),
    ...(limit === undefined ? {} : { limit: limit as number }),
  };
}

/** Formats a value for an error message. Objects are not converted, because their `toString` may not be callable. */
const describeValue = (value: unknown): string =>
  typeof value === 'object' ? 'an object' : String(value).slice(0, 24);

const DEFAULT_LIMIT = 100;

/** Runs one history query, reading as many pages as it needs. */
export class PagedRead {
  private readonly found: Message[] = [];
  private bytes = 0;
  private readonly maxMessages: number;
  /** True if the newest messages are wanted, so the oldest are discarded when a limit is exceeded. */
  private readonly newest: boolean;

  constructor(
    private readonly reader: Pick<Reader, 'read'>,
    /** The initial request: for all entries after `query.since`, or for the channel's latest position. */
    private readonly request: ReadRequest,
    private readonly query: HistoryQuery,
    private readonly maxBytes: number,
    private readonly done: (outcome: HistoryOutcome) => void,
  ) {
    this.maxMessages = Math.min(query.limit ?? DEFAULT_LIMIT, MAX_READ, request.size);
    this.newest = query.since === undefined || query.reverse === true;
  }

  start(): void {
    const { request, query, maxMessages } = this;
    // A negative offset -N starts the result N entries before the end, so all N are requested regardless of `limit`.
    if (request.what === 'newest') this.read(request);
    else if (query.since !== undefined) this.read({ ...request, limit: Math.min(request.limit, this.nextPageLimit) });
    else this.read({ ...request, what: maxMessages === 0 ? 'head' : 'newest', limit: maxMessages });
  }

  private read(request: ReadRequest): void {
    this.reader.read(request, (response) => {
      if (response === null) return this.done({ ok: false, reason: 'unavailable' });
      const { epochHistory, lastOffset } = response;
      const isFirstPage = request.what === 'after' && this.found.length === 0;
      const outcome = isFirstPage && exceedsSize(response, request.size) ? 'too_old' : response.outcome;
      const position = positionAt(epochHistory, lastOffset);
      const { since } = this.query;
      const resolved = outcome === 'unknown_epoch' && since?.anyEpoch ? positionIn(response, since) : null;
      if (resolved !== null && resolved.epoch !== request.epoch) return this.read({ ...request, ...resolved });
      if (outcome !== 'ok')
        return this.done({ ok: true, position, recovered: false, reason: outcome as RecoveryFailure, messages: [] });
      const messages = messagesOf(request.channel, response);
      const withAge = (message: Message, i: number): Message => ({ ...message, ageMs: response.entries[i].ageMs });
      this.add(this.query.withAges ? messages.map(withAge) : messages);
      const last = messages.at(-1)?.position;
      if (last !== undefined && last.offset < lastOffset && (this.newest || !this.isFull))
        return this.read({ ...this.request, what: 'after', ...last, limit: this.nextPageLimit });
      this.end(position);
    });
  }

  /** The maximum number of messages for the next page. */
  private get nextPageLimit(): number {
    return this.newest ? this.request.limit : this.maxMessages - this.found.length;
  }

  private get isFull(): boolean {
    return this.found.length >= this.maxMessages || this.bytes >= this.maxBytes;
  }

  private add(messages: readonly Message[]): void {
    for (const message of messages) {
      if (!this.newest && this.isFull) return;
      this.found.push(message);
      this.bytes += bytesOf(message);
      while (
        this.newest &&
        (this.found.length > this.maxMessages || (this.found.length > 1 && this.bytes > this.maxBytes))
      )
        this.bytes -= bytesOf(this.found.shift()!);
    }
  }

  private end(position: ReturnType<typeof positionAt>): void {
    const messages = this.query.reverse ? this.found.reverse() : this.found;
    this.done({ ok: true, position, recovered: true, reason: null, messages });
  }
}
