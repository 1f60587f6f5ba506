/**
 * Maps the protocol's URL paths to transports: WebSocket, or a streaming HTTP response whose client either sends
 * emulation requests (emulation.ts) or is unidirectional.
 */

import type { Headers } from '../deps.js';
import { JsonFormat, ProtobufFormat, type ProtocolCodec, UnidirectionalCodec } from './codec.js';

/** The HTTP request that opens a connection. */
export interface Request {
  /** The path and query string. */
  readonly requestUri: string;
  readonly headers: Headers;
}

export interface Transport {
  readonly format: ProtocolCodec;
  /** The WebSocket subprotocol to confirm. */
  readonly protocol?: string;
  /** The first frame, if the client sent it in the URL. */
  readonly first?: Uint8Array;
  /** The client sends its frames in emulation requests. */
  readonly emulated?: boolean;
}

const JSON_TEXT = 'centrifuge-json';
const PROTOBUF = 'centrifuge-protobuf';
/** Formats by WebSocket subprotocol. JSON is the default if neither a subprotocol nor the URL selects one. */
const SUBPROTOCOLS: ReadonlyMap<string, ProtocolCodec> = new Map<string, ProtocolCodec>([
  [JSON_TEXT, new JsonFormat()],
  [PROTOBUF, new ProtobufFormat()],
]);
const EVENT = ['text/event-stream; charset=utf-8', 'data: ', '\n\n'] as const;
const LINE = ['application/json', '', '\n'] as const;
const LINES = new JsonFormat('json-lines', ...LINE);
const MESSAGES = new ProtobufFormat('protobuf-stream');
const EVENTS = new JsonFormat('json-events', ...EVENT);
/** Pushes without an envelope or delimiters. */
export const ONE_WAY = new UnidirectionalCodec('one-way');
const ONE_WAY_LINES = new UnidirectionalCodec('one-way-lines', ...LINE);
const ONE_WAY_EVENTS = new UnidirectionalCodec('one-way-events', ...EVENT);

const SOCKETS: Readonly<Record<string, (request: Request) => Transport>> = {
  '/connection/websocket': ofWebSocket,
  '/connection/uni_websocket': (request) => ({ format: ONE_WAY, first: connectParameterOf(request) }),
};
const STREAMS: Readonly<Record<string, (request: Request) => Transport>> = {
  '/connection/http_stream': (request) => ({ format: isBinary(request) ? MESSAGES : LINES, emulated: true }),
  '/connection/sse': (request) => ({ format: EVENTS, first: connectOf(request), emulated: true }),
  '/connection/uni_http_stream': () => ({ format: ONE_WAY_LINES }),
  '/connection/uni_sse': (request) => ({
    format: ONE_WAY_EVENTS,
    first: connectParameterOf(request) ?? Buffer.alloc(0),
  }),
};
const TRANSPORTS = { ...SOCKETS, ...STREAMS };

const withPrefix = (prefix: string, path: string): string => prefix.replace(/\/$/, '') + path;

export const socketPaths = (prefix: string): string[] => Object.keys(SOCKETS).map((path) => withPrefix(prefix, path));
export const streamPaths = (prefix: string): string[] => Object.keys(STREAMS).map((path) => withPrefix(prefix, path));
export const emulationPath = (prefix: string): string => withPrefix(prefix, '/emulation');

export function transportOf(request: Request): Transport {
  const [path] = request.requestUri.split('?', 1);
  return TRANSPORTS[path.slice(path.lastIndexOf('/connection/'))](request);
}

function ofWebSocket({ requestUri, headers }: Request): Transport {
  const offered = valuesOf(headers, 'sec-websocket-protocol').flatMap((text) => text.split(','));
  const protocol = offered.map((name) => name.trim()).find((name) => SUBPROTOCOLS.has(name));
  const wanted = protocol ?? (/[?&](cf_protocol|format)=protobuf(&|$)/.test(requestUri) ? PROTOBUF : JSON_TEXT);
  return { format: SUBPROTOCOLS.get(wanted)!, protocol };
}

/** Returns the `cf_connect` query parameter. EventSource can send data only in the URL. */
function connectParameterOf({ requestUri }: Request): Buffer | undefined {
  const text = new URLSearchParams(requestUri.split('?')[1] ?? '').get('cf_connect');
  return text === null ? undefined : Buffer.from(text);
}

/**
 * Returns only the first line, which is the connect command. Later commands are dropped to prevent CSRF: any page can
 * make a browser request a URL with the user's cookies and without an Origin header.
 */
function connectOf(request: Request): Buffer | undefined {
  const first = connectParameterOf(request);
  const end = first?.indexOf('\n') ?? -1;
  return end < 0 ? first : first?.subarray(0, end);
}

function isBinary({ headers }: Request): boolean {
  return valuesOf(headers, 'content-type').includes('application/octet-stream');
}

function valuesOf(headers: Headers, name: string): string[] {
  return headers.filter(([key]) => key === name).map(([, value]) => value);
}
