/** Presents the requests of node:http to the listener. */
import type { IncomingMessage } from 'node:http';
import { headerValues } from '../../../net/raw-headers.js';
import type { HttpRequest, InvalidRequest } from '../types.js';

const MAX_HEADER_FIELDS = 100;
const WEBSOCKET_KEY_LENGTH = 24;

/** node:http decodes bytes as Latin-1, but the listener expects UTF-8. */
const decoded = (text: string): string => (/[\x80-\xff]/.test(text) ? Buffer.from(text, 'latin1').toString() : text);

export function requestOf({ url = '', method = '', rawHeaders }: IncomingMessage): HttpRequest {
  const [path, query] = decoded(url).split(/\?(.*)/s);
  return {
    getUrl: () => path,
    getQuery: () => query,
    getMethod: () => method.toLowerCase(),
    getHeader: (name) => decoded(headerValues(rawHeaders, name)[0] ?? ''),
    forEach(visit) {
      for (let i = 0; i < rawHeaders.length; i += 2) visit(rawHeaders[i].toLowerCase(), decoded(rawHeaders[i + 1]));
    },
  };
}

export const isHandshake = ({ method, headers }: IncomingMessage): boolean =>
  method === 'GET' && headers['sec-websocket-key']?.length === WEBSOCKET_KEY_LENGTH;

/** Checks for requests that uWebSockets.js refuses too, so that a setup works on both engines or on neither. */
export function unsupportedRequest({ httpVersion, url, rawHeaders }: IncomingMessage): InvalidRequest | null {
  if (httpVersion !== '1.1') return { status: 505, why: `the request uses HTTP/${httpVersion} instead of HTTP/1.1` };
  if (!url?.startsWith('/')) return { status: 400, why: 'the request target must be a path' };
  if (headerValues(rawHeaders, 'host').length !== 1)
    return { status: 400, why: 'a request must have exactly one Host header' };
  if (rawHeaders.length <= 2 * MAX_HEADER_FIELDS) return null;
  return { status: 431, why: `a request must not have more than ${MAX_HEADER_FIELDS} header fields` };
}

/** Describes the refusal that node:http has sent for a socket's error. Returns null if the connection merely broke. */
export function parserRefusal({ code = '', message }: NodeJS.ErrnoException): InvalidRequest | null {
  if (!code.startsWith('HPE_') || code === 'HPE_INVALID_EOF_STATE') return null;
  if (code === 'HPE_INVALID_URL')
    return { status: 400, why: 'the URL has an invalid character; percent-encode all non-ASCII characters' };
  if (code === 'HPE_HEADER_OVERFLOW') return { status: 431, why: 'the headers are too large (maxHeaderBytes)' };
  return { status: code === 'HPE_CHUNK_EXTENSIONS_OVERFLOW' ? 413 : 400, why: `invalid HTTP request (${message})` };
}

/** Formats a start line and alternating header names and values. */
export function encodeHead(startLine: string, headers: readonly string[]): Buffer {
  const fields = headers.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  return Buffer.from(`${startLine}\r\n${fields.join('')}\r\n`, 'latin1');
}
