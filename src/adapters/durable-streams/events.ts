/** Encodes pages as the Server-Sent Events of the Durable Streams protocol. */
import type { Page, StreamSettings } from '../../core/history/durable/resumable/requests.js';
import type { HeaderList } from '../../gateway/http/response-headers.js';
import { formatOffset, JSON_FORMAT } from './requests.js';
import { bodyOf, nextCursor } from './responses.js';

const HEADERS: HeaderList = [
  ['connection', 'close'],
  // `no-transform` and `x-accel-buffering` keep proxies from buffering the events.
  ['cache-control', 'private, no-cache, no-transform'],
  ['x-accel-buffering', 'no'],
];

const isText = ({ format }: StreamSettings): boolean => format === JSON_FORMAT || format.startsWith('text/');

export function eventHeaders(settings: StreamSettings): HeaderList {
  return isText(settings) ? HEADERS : [...HEADERS, ['stream-sse-data-encoding', 'base64']];
}

/** Returns the page's `data` event, if it has data, and its `control` event. They must be written together. */
export function encodeEvents(page: Page, cursor: number): Buffer {
  const { next, isAtEnd, closed } = page;
  const control = {
    streamNextOffset: formatOffset(next),
    ...(closed ? { streamClosed: true } : { streamCursor: nextCursor(cursor) }),
    ...(isAtEnd ? { upToDate: true } : {}),
  };
  return Buffer.from(`${dataEvent(page)}event: control\ndata:${JSON.stringify(control)}\n\n`);
}

function dataEvent(page: Page): string {
  if (page.chunks.length === 0) return '';
  const text = bodyOf(page).toString(isText(page.settings) ? 'utf8' : 'base64');
  // A parser removes one space after the colon, so only a line that starts with a space needs another.
  return `event: data\ndata:${text.replace(/^ /, '  ').replace(/(?:\r\n?|\n)( ?)/g, '\ndata:$1$1')}\n\n`;
}
