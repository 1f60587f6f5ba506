/** Validates and runs history queries for scripts, the API and the library. */

import { utf8Length } from '../../channels/channel-name.js';
import type { Since } from '../../message/message.js';
import { bytesOf, type HistoryOutcome, type Message } from '../../message/message.js';
import type { ReadRequest } from '../leader/read-handler.js';
import { parsePosition, positionAt, validatePosition } from '../log/position.js';
import { BackwardRead } from './backward-read.js';
import { endOfPage, fromOldest, isExpired, notRecovered, resolve, visibleMessages } from './query-page.js';
import type { Reader } from './reader.js';

export interface HistoryQuery {
  /** Sets `ageMs` on each message. */
  readonly withAges?: boolean;
  /** Omits the payloads and all headers except those of an erasure. */
  readonly withoutData?: boolean;
  /** Also returns tombstones. It cannot be combined with `since`. */
  readonly withErased?: boolean;
  /** Returns the messages after this position. If omitted, the query returns the newest messages. */
  readonly since?: Since;
  /** Starts at the oldest retained message if those right after `since` are gone, instead of reporting `too_old`. */
  readonly skipsExpired?: boolean;
  /** Returns the last messages before the one at this position. It cannot be combined with `since`. */
  readonly before?: Since;
  /** The maximum number of messages to return. */
  readonly limit?: number;
  /** Returns the newest message first. */
  readonly reverse?: boolean;
}

/** Returns the query for the last `limit` entries up to an offset, including tombstones. */
export const entriesUpTo = (offset: number, limit: number): HistoryQuery => ({
  before: { epoch: '', offset: offset + 1, anyEpoch: true },
  limit,
  withErased: true,
});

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

/** Centrifugo clients know only the offsets of their messages, so `before` also takes an offset without an epoch. */
function parseBefore(before: unknown): Since | null {
  if (typeof before !== 'string') return null;
  if (/^[1-9][0-9]{0,14}$/.test(before)) return { epoch: '', offset: Number(before), anyEpoch: true };
  const position = parsePosition(before);
  return position?.epoch ? position : null;
}

/** Returns an error message if the value is neither the position nor the offset of a message, otherwise null. */
export function validateBefore(before: unknown): string | null {
  if (parseBefore(before) !== null) return null;
  return `before must be a string with the position or offset of a message, such as "1k2f9x-3:57" or "57", not ${describeValue(before)}`;
}

/** Converts untrusted input to a query, or returns an error message. Null fields are treated as omitted. */
export function parseHistoryQuery(input: {
  readonly since?: unknown;
  readonly before?: unknown;
  readonly limit?: unknown;
  readonly reverse?: unknown;
}): HistoryQuery | string {
  const since = input.since ?? undefined;
  const limit = input.limit ?? undefined;
  const reverse = input.reverse ?? false;
  const error = since === undefined ? null : validatePosition(since);
  if (error !== null) return `since: ${error}`;
  const before = input.before ?? undefined;
  const beforeError = before === undefined ? null : validateBefore(before);
  if (beforeError !== null) return beforeError;
  if (before !== undefined && since !== undefined)
    return 'since and before cannot be combined; pass since to page forward, or before to page backward';
  if (limit !== undefined && !(Number.isInteger(limit) && (limit as number) >= 0 && (limit as number) <= MAX_READ))
    return `limit must be a whole number from 0 to ${MAX_READ}, not ${describeValue(limit)}`;
  if (typeof reverse !== 'boolean') return 'reverse must be true or false';
  return {
    reverse,
    ...(since === undefined ? {} : { since: parsePosition(since as string)! }),
    ...(before === undefined ? {} : { before: parseBefore(before)! }),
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
    private readonly reader: Pick<Reader, 'read' | 'erasedRuns'>,
    /** The initial request: for all entries after `query.since`, or for the channel's latest position. */
    private readonly request: ReadRequest,
    private readonly query: HistoryQuery,
    private readonly maxBytes: number,
    private readonly done: (outcome: HistoryOutcome) => void,
  ) {
    this.maxMessages = Math.min(query.limit ?? DEFAULT_LIMIT, MAX_READ, request.size);
    this.newest = query.reverse === true;
  }

  start(): void {
    const { request, query, maxMessages, maxBytes } = this;
    if (query.since === undefined)
      new BackwardRead(this.reader, request, { ...query, maxMessages, maxBytes }, this.done).start();
    // A negative offset -N starts the result N entries before the end, so all N are requested regardless of `limit`.
    else if (request.what === 'newest') this.read(request);
    else this.read({ ...request, limit: Math.min(request.limit, this.nextPageLimit) });
  }

  private read(request: ReadRequest): void {
    this.reader.read({ ...request, lookBack: 1 }, (response) => {
      if (response === null) return this.done({ ok: false, reason: 'unavailable' });
      const { epochHistory, lastOffset } = response;
      const { since, skipsExpired } = this.query;
      const isFirstPage = this.found.length === 0;
      const outcome = isFirstPage && isExpired(request, response) ? 'too_old' : response.outcome;
      const resolved = isFirstPage && outcome === 'unknown_epoch' ? resolve(response, since!) : null;
      const precedesEpochs = resolved !== null && resolved.offset < epochHistory[0].from - 1;
      if (skipsExpired && (outcome === 'too_old' || precedesEpochs)) return this.read(fromOldest(request));
      if (resolved !== null && resolved.epoch !== request.epoch) return this.read({ ...request, ...resolved });
      if (outcome !== 'ok') return this.done(notRecovered(response, outcome));
      const visible = visibleMessages(request.channel, response, this.query);
      this.add(visible);
      // The pages grow across erased messages, so that a small limit does not cost a round trip for each.
      const limit = Math.max(this.nextPageLimit, 2 * (response.entries.length - visible.length));
      const { erasedRuns } = this.reader;
      const end = endOfPage(response);
      erasedRuns.note(request.channel, response);
      const reached = erasedRuns.at(request.channel, response, end.offset + 1)?.last ?? end;
      if (response.entries.length > 0 && reached.offset < lastOffset && (this.newest || !this.isFull))
        return this.read({ ...this.request, what: 'after', ...reached, limit });
      this.end(positionAt(epochHistory, lastOffset));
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
