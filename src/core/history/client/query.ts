/** What may be asked of a channel's history, checked once for scripts, the API and the library: positions, keys, how much. */

import { utf8Length } from '../../channel-name.js';
import type { Since } from '../../message.js';
import { bytesOf, type HistoryOutcome, type Message, type RecoveryFailure } from '../../message.js';
import { parsePosition, positionAt, positionIn, validatePosition } from '../position.js';
import { exceedsSize, type ReadReply, type ReadRequest } from '../replication/read-handler.js';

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

/** Messages that are answered with unless the question says otherwise. */
const DEFAULT_LIMIT = 100;

export interface ExtractDeps {
  /** Null: no sequencer answered in time. */
  read(request: ReadRequest, done: (answer: ReadReply | null) => void): void;
  messages(answer: ReadReply): Message[];
}

/** One question about what is kept of a channel, answered from as many reads as that takes. */
export class PagedRead {
  private readonly found: Message[] = [];
  private bytes = 0;
  private readonly most: number;
  /** What is too much falls off at the front: the newest messages are wanted. */
  private readonly newest: boolean;

  constructor(
    private readonly deps: ExtractDeps,
    /** Everything after the position that was asked for, or where the channel stands. */
    private readonly request: ReadRequest,
    private readonly question: HistoryQuery,
    private readonly maxBytes: number,
    private readonly done: (outcome: HistoryOutcome) => void,
  ) {
    this.most = Math.min(question.limit ?? DEFAULT_LIMIT, MAX_READ, request.size);
    this.newest = question.since === undefined || question.reverse === true;
  }

  start(): void {
    const { request, question, most } = this;
    // So many before the end are all asked for: the first of them are wanted.
    if (request.what === 'newest') this.read(request);
    else if (question.since !== undefined) this.read({ ...request, limit: Math.min(request.limit, this.rest) });
    else this.read({ ...request, what: most === 0 ? 'head' : 'newest', limit: most });
  }

  private read(request: ReadRequest): void {
    this.deps.read(request, (answer) => {
      if (answer === null) return this.done({ ok: false, reason: 'unavailable' });
      const { epochHistory, lastOffset } = answer;
      const isFirstPage = request.what === 'after' && this.found.length === 0;
      const outcome = isFirstPage && exceedsSize(answer, request.size) ? 'too_old' : answer.outcome;
      const position = positionAt(epochHistory, lastOffset);
      const { since } = this.question;
      const own = outcome === 'unknown_epoch' && since?.anyEpoch ? positionIn(answer, since) : null;
      if (own !== null && own.epoch !== request.epoch) return this.read({ ...request, ...own });
      if (outcome !== 'ok')
        return this.done({ ok: true, position, recovered: false, reason: outcome as RecoveryFailure, messages: [] });
      const messages = this.deps.messages(answer);
      this.add(messages);
      const last = messages.at(-1)?.position;
      if (last !== undefined && last.offset < lastOffset && (this.newest || !this.isFull))
        return this.read({ ...this.request, what: 'after', ...last, limit: this.rest });
      this.end(position);
    });
  }

  /** Messages that the next read may bring. */
  private get rest(): number {
    return this.newest ? this.request.limit : this.most - this.found.length;
  }

  private get isFull(): boolean {
    return this.found.length >= this.most || this.bytes >= this.maxBytes;
  }

  private add(messages: readonly Message[]): void {
    for (const message of messages) {
      if (!this.newest && this.isFull) return;
      this.found.push(message);
      this.bytes += bytesOf(message);
      while (this.newest && (this.found.length > this.most || (this.found.length > 1 && this.bytes > this.maxBytes)))
        this.bytes -= bytesOf(this.found.shift()!);
    }
  }

  private end(position: ReturnType<typeof positionAt>): void {
    const messages = this.question.reverse ? this.found.reverse() : this.found;
    this.done({ ok: true, position, recovered: true, reason: null, messages });
  }
}
