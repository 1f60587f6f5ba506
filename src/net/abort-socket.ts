/** Drops the connection of a client that has stopped reading. */
import type { Socket } from 'node:net';
import { tcpSocketOf } from './tls.js';

/**
 * Closes a socket immediately, and resets the connection if it has unsent output. After an ordinary close, the kernel would
 * keep the send buffer of a stalled client for minutes, and that memory counts toward a container's limit.
 */
export function abortSocket(socket: Socket): void {
  // A reset fails during a shutdown, but Node.js starts the shutdown only once it has no more output.
  if (socket.writableLength > 0 && !socket.destroyed) tcpSocketOf(socket).resetAndDestroy();
  socket.destroy();
}
