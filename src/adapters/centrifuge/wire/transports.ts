/**
 * The paths of the protocol, and how its frames come and go at each: over a WebSocket, or as the answer to a request that goes on, where
 * clients speak by other requests (emulation.ts) or only listen.
 */

import type { Headers } from '../deps.js';
import { JsonFormat, ProtobufFormat, type ProtocolCodec, UnidirectionalCodec } from './codec.js';

/** The first request of a client, as the gateway gives it. */
export interface Request {
  /** Path with query. */
  readonly requestUri: string;
  readonly headers: Headers;
}

export interface Transport {
  readonly format: ProtocolCodec;
  /** The subprotocol that the client is told. */
  readonly protocol?: string;
  /** What it says with its URL. */
  readonly first?: Uint8Array;
  /** Frames of the client come by requests of their own. */
  readonly emulated?: boolean;
}

const JSON_TEXT = 'centrifuge-json';
const PROTOBUF = 'centrifuge-protobuf';
/** By which a client names the format; without one, or a word in the URL, it is JSON. */
const SUBPROTOCOLS: ReadonlyMap<string, ProtocolCodec> = new Map<string, ProtocolCodec>([
  [JSON_TEXT, new JsonFormat()],
  [PROTOBUF, new ProtobufFormat()],
]);
const EVENT = ['text/event-stream; charset=utf-8', 'data: ', '\n\n'] as const;
const LINE = ['application/json', '', '\n'] as const;
const LINES = new JsonFormat('json-lines', ...LINE);
const MESSAGES = new ProtobufFormat('protobuf-stream');
const EVENTS = new JsonFormat('json-events', ...EVENT);
/** Pushes that stand for themselves, as text. */
export const ONE_WAY = new UnidirectionalCodec('one-way');
const ONE_WAY_LINES = new UnidirectionalCodec('one-way-lines', ...LINE);
const ONE_WAY_EVENTS = new UnidirectionalCodec('one-way-events', ...EVENT);

const SOCKETS: Readonly<Record<string, (request: Request) => Transport>> = {
  '/connection/websocket': ofWebSocket,
  '/connection/uni_websocket': (request) => ({ format: ONE_WAY, first: firstOf(request) }),
};
const STREAMS: Readonly<Record<string, (request: Request) => Transport>> = {
  '/connection/http_stream': (request) => ({ format: isBinary(request) ? MESSAGES : LINES, emulated: true }),
  '/connection/sse': (request) => ({ format: EVENTS, first: connectOf(request), emulated: true }),
  '/connection/uni_http_stream': () => ({ format: ONE_WAY_LINES }),
  '/connection/uni_sse': (request) => ({ format: ONE_WAY_EVENTS, first: firstOf(request) ?? Buffer.alloc(0) }),
};
const TRANSPORTS = { ...SOCKETS, ...STREAMS };

const under = (prefix: string, path: string): string => prefix.replace(/\/$/, '') + path;

export const socketPaths = (prefix: string): string[] => Object.keys(SOCKETS).map((path) => under(prefix, path));
export const streamPaths = (prefix: string): string[] => Object.keys(STREAMS).map((path) => under(prefix, path));
export const emulationPath = (prefix: string): string => under(prefix, '/emulation');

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

/** A browser's EventSource can say something in its URL only. */
function firstOf({ requestUri }: Request): Buffer | undefined {
  const text = new URLSearchParams(requestUri.split('?')[1] ?? '').get('cf_connect');
  return text === null ? undefined : Buffer.from(text);
}

/**
 * One command to a line, and the first one connects. What is behind it does not count: any page can make a browser ask for a URL, by an image or
 * a link, with the cookies of its user and without an Origin.
 */
function connectOf(request: Request): Buffer | undefined {
  const first = firstOf(request);
  const end = first?.indexOf('\n') ?? -1;
  return end < 0 ? first : first?.subarray(0, end);
}

function isBinary({ headers }: Request): boolean {
  return valuesOf(headers, 'content-type').includes('application/octet-stream');
}

function valuesOf(headers: Headers, name: string): string[] {
  return headers.filter(([key]) => key === name).map(([, value]) => value);
}
