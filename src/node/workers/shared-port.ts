/**
 * The API port of several nodes on one machine (`--workers`): opened once, by the process that forked them, which hands each
 * connection to one of them. So the port belongs to none of them, and any may die; and it needs nothing of the operating system or
 * of Node.js (whose net shares ports only from 22.12 on). Source: Node.js' documentation, child_process, "Example: sending a
 * socket object".
 */
import type { ChildProcess } from 'node:child_process';
import { createServer, type Socket } from 'node:net';
import { API_CONNECTION } from '../../api/http/listener.js';
import { MeshError } from '../../errors.js';
import { openServer } from '../../net/listen.js';

export interface SharedPort {
  readonly port: number;
  close(): void;
}

/** A process may die with a connection on its way to it; then another one is asked for, so often. */
const TRIES = 3;

/**
 * Opens the port, any free one for 0; a MeshError says why it could not. `next`: the process that the next connection is for; without
 * one the connection is closed.
 */
export async function openSharedPort(bind: string, port: number, next: () => ChildProcess | null): Promise<SharedPort> {
  const hand = (socket: Socket, tries: number): void => {
    const child = tries > 0 ? next() : null;
    if (child === null) return void socket.destroy();
    const again = (): void => hand(socket, tries - 1);
    // Node.js forgets those that wait behind one which a frozen process has not taken yet, callbacks included.
    child.setMaxListeners(0).once('exit', again);
    // It would not close that first one either: so it is closed here when it is on its way.
    child.send(API_CONNECTION, socket, { keepOpen: true }, (error) => {
      child.off('exit', again);
      if (error === null) socket.destroy();
      else again();
    });
  };
  // Nothing is read here: the node that gets the connection reads it.
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {});
    hand(socket, TRIES);
  });
  try {
    return { port: await openServer(server, bind, port), close: () => void server.close() };
  } catch (error) {
    throw new MeshError('invalid_argument', `api.port: ${(error as Error).message}`);
  }
}
