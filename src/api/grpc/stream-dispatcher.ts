/**
 * Calls of gRPC connections, before the library sees them. They begin by turns with everybody else (flow-control/fair-scheduler.ts), and some are
 * not the library's at all: of a stream it reads and decodes all that came before anybody can say stop, and takes ten times as long
 * for a small message as it takes to publish it.
 */
import { constants, type Http2Session, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Server } from '@grpc/grpc-js';
import { Fifo } from '../../core/util/fifo.js';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import { type InboundSource, PIECE_BYTES } from '../../flow-control/inbound-budget.js';
import { detachStreamHandler, type StreamHandler } from './grpc-js-internals.js';
import { forgetLongDeadline } from './raw-call.js';

/** The calls of one connection that have not begun. */
class Calls implements Schedulable {
  readonly waiting = new Fifo<() => void>();

  runSlice(): boolean {
    this.waiting.shift()?.();
    return this.waiting.length > 0;
  }

  endSlice(): void {}
}

/** The library gathers a request, and says nothing before it is whole. Refused, a client is told RESOURCE_EXHAUSTED (grpc's PROTOCOL-HTTP2.md). */
function watch(stream: ServerHttp2Stream, shares: FairScheduler): void {
  let bytes = 0;
  const sender: InboundSource = {
    remoteAddress: stream.session?.socket.remoteAddress,
    refuseUnfinished: () => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM),
  };
  stream.on('data', (part: Buffer) => {
    bytes += part.length + PIECE_BYTES;
    shares.keeps(sender, bytes);
  });
  const done = (): void => shares.keeps(sender, 0);
  stream.once('end', done).once('close', done);
}

/**
 * `own`: what is served without the library, by path; `before` sees any other call first. To be called when the server
 * has its connection injector, and no connection yet. Returns those that there will be, as they come and go.
 */
export function interceptStreams(
  server: Server,
  shares: FairScheduler,
  own: ReadonlyMap<string, StreamHandler>,
  before: StreamHandler,
): ReadonlySet<Http2Session> {
  const sessions = new Set<Http2Session>();
  const connections = new WeakMap<object, Calls>();
  const { http2, handler } = detachStreamHandler(server);
  http2.on('session', (session: Http2Session) => {
    sessions.add(session);
    session.once('close', () => sessions.delete(session));
  });
  http2.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    // Also where its connection has ended already: that is still to be told as an error.
    stream.on('error', ignore);
    const { session } = stream;
    if (session === undefined) return;
    let calls = connections.get(session);
    if (calls === undefined) {
      calls = new Calls();
      connections.set(session, calls);
      session.once('close', () => shares.forget(calls as Calls));
    }
    const isGrpc = headers['content-type']?.startsWith('application/grpc') && headers[':method'] === 'POST';
    forgetLongDeadline(headers);
    const begin = isGrpc ? own.get(headers[':path'] ?? '') : undefined;
    calls.waiting.push(() => {
      // Closed without an error, it would stay until somebody has read it to its end.
      if (stream.closed) stream.destroy();
      else if (begin !== undefined) begin(stream, headers);
      else {
        before(stream, headers);
        handler(stream, headers);
        watch(stream, shares);
      }
    });
    shares.wake(calls);
  });
  return sessions;
}

function ignore(): void {
  // 'close' follows.
}
