/**
 * Intercepts gRPC calls before grpc-js sees them. Calls start under the fair scheduler, and some bypass grpc-js
 * entirely, because it decodes all buffered messages of a stream at once and is slow for small messages.
 */
import { constants, type Http2Session, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { Fifo } from '../../core/util/fifo.js';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import { CHUNK_OVERHEAD_BYTES, type InboundSource } from '../../flow-control/inbound-budget.js';
import type { GrpcConnections } from './connections.js';
import { detachStreamHandler, type StreamHandler } from './grpc-js-internals.js';
import { dropLongDeadline } from './raw-call.js';

/** The calls of one connection that have not started yet. */
class Calls implements Schedulable {
  readonly waiting = new Fifo<() => void>();

  runSlice(): boolean {
    this.waiting.shift()?.();
    return this.waiting.length > 0;
  }

  endSlice(): void {}
}

/**
 * Counts a request that grpc-js is still buffering against the partial-request limit. A rejected client sees
 * RESOURCE_EXHAUSTED.
 */
function watch(stream: ServerHttp2Stream, scheduler: FairScheduler): void {
  let bytes = 0;
  const sender: InboundSource = {
    remoteAddress: stream.session?.socket.remoteAddress,
    rejectPartial: () => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM),
  };
  stream.on('data', (part: Buffer) => {
    bytes += part.length + CHUNK_OVERHEAD_BYTES;
    scheduler.recordPartial(sender, bytes);
  });
  const done = (): void => scheduler.recordPartial(sender, 0);
  stream.once('end', done).once('close', done);
}

/**
 * Routes the requests in `own` to their handlers, and passes other calls to `before` and then to grpc-js. A key of `own` is
 * the path of a gRPC method, or the method and path of another request. Call this after creating the connection injector
 * and before the first connection.
 */
export function interceptStreams(
  server: Server,
  connections: GrpcConnections,
  scheduler: FairScheduler,
  own: ReadonlyMap<string, StreamHandler>,
  before: StreamHandler,
): void {
  const queues = new WeakMap<Http2Session, Calls>();
  const { http2, handler } = detachStreamHandler(server);
  http2.on('session', (session: Http2Session) => connections.add(session));
  http2.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    // Attach the error listener first: a stream can emit an error even if its session has already ended.
    stream.on('error', ignore);
    const { session } = stream;
    if (session === undefined || !connections.admit(session, stream, headers)) return;
    let calls = queues.get(session);
    if (calls === undefined) {
      calls = new Calls();
      queues.set(session, calls);
      session.once('close', () => scheduler.forget(calls as Calls));
    }
    const isGrpc = headers['content-type']?.startsWith('application/grpc') && headers[':method'] === 'POST';
    dropLongDeadline(headers);
    const begin = own.get(isGrpc ? `${headers[':path']}` : `${headers[':method']} ${headers[':path']}`);
    calls.waiting.push(() => {
      // A stream that closed without an error stays in memory until it is read or destroyed.
      if (stream.closed) stream.destroy();
      else if (begin !== undefined) begin(stream, headers);
      else {
        before(stream, headers);
        handler(stream, headers);
        watch(stream, scheduler);
      }
    });
    scheduler.wake(calls);
  });
}

function ignore(): void {
  // A 'close' event always follows.
}
