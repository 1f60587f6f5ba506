/**
 * Sets the HTTP/2 receive window of a server-side gRPC call. The default of 64 KiB limits a dialer to 64 KiB per round
 * trip, and grpc-js has a public option for the window only on the client side.
 *
 * This file reads a private field of grpc-js. The version is pinned, and test/peer-transport/grpc-internals.test.ts
 * fails if the field changes. Without the field, links still work with the default window.
 */
import type { ServerHttp2Stream } from 'node:http2';
import type { ServerDuplexStream } from '@grpc/grpc-js';

export function setReceiveWindow(call: ServerDuplexStream<Buffer, Buffer>, windowBytes: number): void {
  const { stream } = (call as unknown as { call?: { stream?: ServerHttp2Stream } }).call ?? {};
  stream?.session?.setLocalWindowSize(windowBytes);
  stream?.session?.settings({ initialWindowSize: windowBytes });
}
