/**
 * What goes to different clients within one turn of the event loop leaves together at its end. The first write wakes whoever waits for
 * it, which costs more than the write itself, and finds it awake for the next ones: a third less for a publish over HTTP
 * (bench/api-http.mjs).
 */
import type { Socket } from 'node:net';

/** More than this does not wait. */
const MOST_HELD_BYTES = 65_536;
let held: Socket[] = [];

/** `write` writes to that socket. */
export function writeCorked(socket: Socket, write: () => void): void {
  if (socket.writableCorked === 0) {
    socket.cork();
    if (held.push(socket) === 1) setImmediate(release);
  }
  write();
  if (socket.writableLength > MOST_HELD_BYTES) socket.uncork();
}

function release(): void {
  const sockets = held;
  held = [];
  for (const socket of sockets) socket.uncork();
}
