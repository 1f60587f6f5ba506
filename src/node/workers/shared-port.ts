/**
 * The API port shared by workers (`--workers`). The supervisor opens it and passes each connection to a worker, so the
 * port survives the exit of any worker. This does not need SO_REUSEPORT, which Node.js supports only from 22.12. See
 * "Example: sending a socket object" in the Node.js child_process documentation.
 */
import type { ChildProcess } from 'node:child_process';
import { createServer, type Socket } from 'node:net';
import { API_CONNECTION } from '../../api/http/listener.js';
import { openServer, settingError } from '../../net/listen.js';

export interface SharedPort {
  readonly port: number;
  close(): void;
}

/** Maximum number of workers tried for one connection. A worker may exit while a connection is being passed to it. */
const MAX_ATTEMPTS = 3;

/**
 * Opens the port, or a free one for 0, and throws a MeshError on failure. `next` selects the worker for each
 * connection. If it returns null, the connection is closed.
 */
export async function openSharedPort(bind: string, port: number, next: () => ChildProcess | null): Promise<SharedPort> {
  const handOver = (socket: Socket, attempts: number): void => {
    const child = attempts > 0 ? next() : null;
    if (child === null) return void socket.destroy();
    const retry = (): void => handOver(socket, attempts - 1);
    // If a stalled worker exits, Node.js drops the handles queued for it without calling their callbacks.
    child.setMaxListeners(0).once('exit', retry);
    // Node.js would also leak a handle that is in transit when the worker exits, so the socket is kept open and closed
    // here once it has been sent.
    child.send(API_CONNECTION, socket, { keepOpen: true }, (error) => {
      child.off('exit', retry);
      if (error === null) socket.destroy();
      else retry();
    });
  };
  // The supervisor reads nothing, so that the worker receives all the data.
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {});
    handOver(socket, MAX_ATTEMPTS);
  });
  try {
    return { port: await openServer(server, bind, port), close: () => void server.close() };
  } catch (error) {
    throw settingError('api.port', error as Error);
  }
}
