/** Converts the results of stream requests to the responses of the Durable Streams protocol. */
import type { Failure, Page, ProducerStamp, Written } from '../../core/history/streams/requests.js';
import type { Position } from '../../core/message/message.js';
import type { Reply } from '../../listeners/exchange.js';
import type { HeaderList } from '../../listeners/http/response-headers.js';
import { cursorFrom } from './cursor.js';
import { Refused } from './refused.js';
import { formatOffset, JSON_FORMAT } from './requests.js';

type Header = HeaderList[number];

export const NO_BODY = Buffer.alloc(0);
const NO_STORE: Header = ['cache-control', 'no-store'];
/** A shared cache must never store a response, because it would serve it without checking the reader's token. */
const REVALIDATE: Header = ['cache-control', 'private, no-cache'];
const CLOSED: Header = ['stream-closed', 'true'];
const [OPEN_ARRAY, COMMA, CLOSE_ARRAY] = ['[', ',', ']'].map((text) => Buffer.from(text));

function endHeaders(next: Position, closed: boolean): Header[] {
  const offset: Header = ['stream-next-offset', formatOffset(next)];
  return closed ? [offset, CLOSED] : [offset];
}

export function writeReply(status: number, { tail, closed, producer }: Written, others: HeaderList = []): Reply {
  const headers = [...endHeaders(tail, closed), ...others];
  if (producer !== undefined)
    headers.push(['producer-epoch', `${producer.epoch}`], ['producer-seq', `${producer.seq}`]);
  return { status, headers, body: NO_BODY };
}

export function headReply({ settings, idleLimitMs, next, closed }: Page): Reply {
  const { contentType, expiresAt } = settings;
  const headers: Header[] = [['content-type', contentType], NO_STORE, ...endHeaders(next, closed)];
  if (idleLimitMs > 0) headers.push(['stream-ttl', `${Math.floor(idleLimitMs / 1000)}`]);
  if (expiresAt !== null) headers.push(['stream-expires-at', new Date(expiresAt).toISOString()]);
  return { status: 200, headers, body: null };
}

export function bodyOf({ settings, chunks }: Page): Buffer {
  if (settings.format !== JSON_FORMAT) return Buffer.concat(chunks);
  return Buffer.concat([
    OPEN_ARRAY,
    ...chunks.flatMap((chunk, i) => (i === 0 ? [chunk] : [COMMA, chunk])),
    CLOSE_ARRAY,
  ]);
}

export interface PageOptions {
  /** False for a read from `now`, whose result depends on the time. */
  readonly isCacheable: boolean;
  /** The lowest cursor of a long poll's response. */
  readonly cursor?: number;
  readonly ifNoneMatch?: string;
}

/** `body` returns the result of `bodyOf`. */
export function pageReply(page: Page, body: () => Buffer, { isCacheable, cursor, ifNoneMatch }: PageOptions): Reply {
  const { settings, from, next, chunks, isAtEnd, closed } = page;
  const headers = endHeaders(next, closed);
  if (isAtEnd) headers.push(['stream-up-to-date', 'true']);
  if (cursor !== undefined && !closed) headers.push(['stream-cursor', cursorFrom(cursor)]);
  if (cursor !== undefined && chunks.length === 0)
    return { status: 204, headers: [...headers, NO_STORE], body: NO_BODY };
  // A cache keeps the headers that a 304 omits, so the tag changes when the page stops being the end.
  const etag = `"${formatOffset(from)}:${formatOffset(next)}${closed ? ':closed' : isAtEnd ? '' : ':more'}"`;
  headers.push(...(isCacheable ? [REVALIDATE, ['etag', etag] as const] : [NO_STORE]));
  if (isCacheable && ifNoneMatch?.includes(etag)) return { status: 304, headers, body: null };
  return { status: 200, headers: [['content-type', settings.contentType], ...headers], body: body() };
}

/** `sent` is the producer of a failed append. */
export function failureReply({ outcome, tail, producer, problem = '' }: Failure, sent?: ProducerStamp | null): Refused {
  switch (outcome) {
    case 'not_found':
      return new Refused(404, 'The stream does not exist. It may have expired or been deleted.');
    case 'gone':
      return new Refused(410, 'The offset is not in this stream. The stream may have been deleted and created again.');
    case 'settings_differ':
      return new Refused(409, 'The stream exists with another content type, expiry or closed state.');
    case 'closed':
      return new Refused(409, 'The stream is closed.', endHeaders(tail!, true));
    case 'format_differs':
      return new Refused(409, 'Content-Type differs from the content type of the stream.');
    case 'stale_epoch':
      return new Refused(403, 'A newer Producer-Epoch has replaced this one.', [
        ['producer-epoch', `${producer!.epoch}`],
      ]);
    case 'epoch_start':
      return new Refused(400, 'A new Producer-Epoch must start with Producer-Seq 0.');
    case 'producer_gap':
      return new Refused(
        409,
        'An earlier write of this producer has not arrived; send its writes in the order of Producer-Seq.',
        [
          ['producer-expected-seq', `${producer === undefined ? 0 : producer.seq + 1}`],
          ['producer-received-seq', `${sent!.seq}`],
        ],
      );
    case 'stale_seq':
      return new Refused(409, 'Stream-Seq must sort after that of the previous append.');
    case 'stream_full':
      return new Refused(413, `Cannot append: ${problem}.`);
    case 'node_full':
      return new Refused(429, `Cannot store more data: ${problem}.`);
    case 'unavailable':
      return new Refused(503, `The stream is unavailable: ${problem}.`);
  }
}
