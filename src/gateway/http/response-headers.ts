/** Headers and helpers for plain HTTP responses. */
import type { HttpRequest, HttpResponse } from 'uWebSockets.js';
import { STATUS_CODES } from 'node:http';
import type { ServerConfig } from '../../config/schema.js';

export type HeaderList = readonly (readonly [string, string])[];

/** The part of ListenerContext that responses need. */
interface ResponseContext {
  readonly config: ServerConfig;
  closesAfterResponse(): boolean;
}

/** Headers of a response that stays open. */
export const STREAM_HEADERS: HeaderList = [
  ['connection', 'close'],
  // `no-transform` keeps compressing proxies from buffering the stream.
  ['cache-control', 'no-store, no-transform'],
  // Disables response buffering in nginx.
  ['x-accel-buffering', 'no'],
];

/** Returns the CORS headers. Credentials are allowed only if the listener has an `origins` list. */
export function corsHeaders(origin: string, { origins }: ServerConfig): HeaderList {
  if (origin === '') return [];
  if (origins.length === 0) return [['access-control-allow-origin', '*']];
  return [
    ['access-control-allow-origin', origin],
    ['access-control-allow-credentials', 'true'],
    ['vary', 'origin'],
  ];
}

/** Answers a CORS preflight request. All request headers are allowed, because `origins` controls access. */
export function respondToPreflight(shared: ResponseContext, res: HttpResponse, req: HttpRequest): void {
  respond(shared, res, 204, [
    ...corsHeaders(req.getHeader('origin'), shared.config),
    ['access-control-allow-methods', 'GET, POST, OPTIONS'],
    ['access-control-allow-headers', req.getHeader('access-control-request-headers')],
    ['access-control-max-age', '300'],
  ]);
}

/**
 * Sends a plain-text error and closes the connection. `headers` should include the CORS headers, without which a web
 * page sees only a network error.
 */
export function refuseStream(res: HttpResponse, status: number, body: string, headers: HeaderList): void {
  res.cork(() => {
    res.writeStatus(`${status} ${STATUS_CODES[status] ?? 'Refused'}`);
    for (const [name, value] of headers) res.writeHeader(name, value);
    res.writeHeader('content-type', 'text/plain; charset=utf-8');
    res.end(body, true);
  });
}

/** Sends a response with a JSON body, or with none. */
export function respond(
  shared: ResponseContext,
  res: HttpResponse,
  status: number,
  headers: HeaderList,
  json?: string,
): void {
  res.cork(() => {
    res.writeStatus(`${status} ${STATUS_CODES[status] ?? ''}`);
    for (const [name, value] of headers) res.writeHeader(name, value);
    if (json !== undefined) res.writeHeader('content-type', 'application/json');
    res.end(json, shared.closesAfterResponse());
  });
}
