/**
 * The API's uses of grpc-js internals. The package is pinned to an exact version because of this file, and
 * test/api/grpc/grpc-js-internals.test.ts fails if the version or an assumption changes.
 */
import type { EventEmitter } from 'node:events';
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import type { Batch } from './framed-writer.js';

export type StreamHandler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

const FRAME_HEADER_BYTES = 5;

/**
 * Returns the HTTP/2 server behind a grpc-js server's connection injector, and removes and returns its `stream`
 * listener. grpc-js has no public way to delay a call, to stop reading one, or to reach its HTTP/2 stream. Fair
 * scheduling and the memory limits need those, and PublishStream is several times faster on the raw stream.
 */
export function detachStreamHandler(server: Server): { http2: EventEmitter; handler: StreamHandler } {
  // biome-ignore lint/complexity/useLiteralKeys: brackets reach a private member, and the compiler still checks its name
  const [http2] = server['http2Servers'].keys();
  const [handler] = http2.listeners('stream') as StreamHandler[];
  http2.removeAllListeners('stream');
  return { http2, handler };
}

/** Sets options of Node.js's HTTP/2 server that grpc-js does not expose. Call it before creating the connection injector. */
export function setHttp2Options(server: Server, options: object): void {
  // biome-ignore lint/complexity/useLiteralKeys: brackets reach a private member, and the compiler still checks its name
  Object.assign(server['commonServerOptions'], options);
}

/**
 * A `responseSerialize` function that sends a whole batch in one write. grpc-js writes one message at a time and waits
 * for each write. It allocates `byteLength` plus a frame header and calls `copy` on the serializer's result; this
 * result overwrites that header with the batch's own frames.
 */
export function serializeBatch(batch: Batch): Buffer {
  const frames = { byteLength: batch.byteLength - FRAME_HEADER_BYTES, copy: (target: Buffer) => batch.copy(target) };
  return frames as Buffer;
}
