/** Implements a streaming gRPC response directly on an HTTP/2 stream, following gRPC's PROTOCOL-HTTP2.md. */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import grpc, { type StatusObject } from '@grpc/grpc-js';
import { ENCODINGS } from './frame-decoder.js';
import type { Batch } from './framed-writer.js';

const OK: StatusObject = { code: grpc.status.OK, details: '', metadata: new grpc.Metadata() };
const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };
/** The longest delay that setTimeout supports. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** Returns the call's grpc-timeout in milliseconds, or undefined if it is missing or invalid. */
function timeoutOf(headers: IncomingHttpHeaders): number | undefined {
  const [, amount, unit] = /^(\d{1,8})([HMSmun])$/.exec(String(headers['grpc-timeout'])) ?? [];
  return unit === undefined ? undefined : Number(amount) * UNIT_MS[unit];
}

/**
 * Removes a timeout of more than 24 days, which overflows in grpc-js and ends the call immediately. The client still
 * enforces it.
 */
export function dropLongDeadline(headers: IncomingHttpHeaders): void {
  if ((timeoutOf(headers) ?? 0) > MAX_TIMER_MS) delete headers['grpc-timeout'];
}

export class GrpcCall {
  private isClosing = false;

  constructor(
    readonly stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
  ) {
    stream.respond(
      {
        ':status': 200,
        'content-type': 'application/grpc+proto',
        'grpc-encoding': 'identity',
        'grpc-accept-encoding': ENCODINGS,
      },
      { waitForTrailers: true },
    );
    const timeoutMs = timeoutOf(headers);
    if (timeoutMs === undefined) return;
    const deadlineExceeded = {
      code: grpc.status.DEADLINE_EXCEEDED,
      details: 'Deadline exceeded',
      metadata: new grpc.Metadata(),
    };
    const timer = setTimeout(() => this.end(deadlineExceeded), timeoutMs);
    stream.once('close', () => clearTimeout(timer));
  }

  /** True once nothing more can be written. */
  get isFinished(): boolean {
    return this.isClosing || this.stream.closed;
  }

  /** Writes a batch and calls `written` when the stream can accept more. */
  write(batch: Batch, written: () => void): void {
    if (!this.isFinished) this.stream.write(batch.toBuffer(), written);
  }

  end(status: StatusObject = OK): void {
    if (this.isFinished) return;
    this.isClosing = true;
    const { code, details, metadata } = status;
    const trailers = { ...metadata.toHttp2Headers(), 'grpc-status': code, 'grpc-message': encodeURI(details) };
    this.stream.once('wantTrailers', () => {
      this.stream.sendTrailers(trailers);
      // Close without waiting for the rest of the request, but only after the trailers have been sent.
      setImmediate(() => this.stream.close());
    });
    this.stream.end();
  }
}
