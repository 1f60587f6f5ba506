/** Heads of answers to requests over plain HTTP. */
import type { HttpRequest, HttpResponse } from 'uWebSockets.js';
import { STATUS_CODES } from 'node:http';
import type { ServerConfig } from '../../config/schema.js';

export type Head = readonly (readonly [string, string])[];

/** The server of a request; see listener-context.ts. */
interface Answering {
  readonly config: ServerConfig;
  endsWithAnswer(): boolean;
}

/** Headers of a response that stays open. */
export const STREAM_HEAD: Head = [
  ['connection', 'close'],
  // `no-transform` keeps compressing proxies from buffering the stream.
  ['cache-control', 'no-store, no-transform'],
  // nginx passes on what comes, when it comes.
  ['x-accel-buffering', 'no'],
];

/** Pages of any origin may read, without credentials; those that are named, with. */
export function crossOrigin(origin: string, { origins }: ServerConfig): Head {
  if (origin === '') return [];
  if (origins.length === 0) return [['access-control-allow-origin', '*']];
  return [
    ['access-control-allow-origin', origin],
    ['access-control-allow-credentials', 'true'],
    ['vary', 'origin'],
  ];
}

/** A browser asks whether a page of another origin may send headers of its own. Which does not matter here: `origins` says who may. */
export function answerPreflight(shared: Answering, res: HttpResponse, req: HttpRequest): void {
  answer(shared, res, 204, [
    ...crossOrigin(req.getHeader('origin'), shared.config),
    ['access-control-allow-methods', 'GET, POST, OPTIONS'],
    ['access-control-allow-headers', req.getHeader('access-control-request-headers')],
    ['access-control-max-age', '300'],
  ]);
}

/** Sends a plain-text error and closes the connection. Without the CORS headers in `head`, a page would see only a network error. */
export function refuseStream(res: HttpResponse, status: number, body: string, head: Head): void {
  res.cork(() => {
    res.writeStatus(`${status} ${STATUS_CODES[status] ?? 'Refused'}`);
    for (const [name, value] of head) res.writeHeader(name, value);
    res.writeHeader('content-type', 'text/plain; charset=utf-8');
    res.end(body, true);
  });
}

/** Sends a response with a JSON body, or with none. */
export function answer(shared: Answering, res: HttpResponse, status: number, head: Head, json?: string): void {
  res.cork(() => {
    res.writeStatus(`${status} ${STATUS_CODES[status] ?? ''}`);
    for (const [name, value] of head) res.writeHeader(name, value);
    if (json !== undefined) res.writeHeader('content-type', 'application/json');
    res.end(json, shared.endsWithAnswer());
  });
}
