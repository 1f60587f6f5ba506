/**
 * Opens the WebSocket of Node.js through a dispatcher that makes the handshake with `node:http`. The connection therefore has
 * the same agent, proxy and certificates as the client's requests, and the client can unreference, cork and destroy it.
 */
import type { ClientRequest, IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { isLoopback } from '../address.js';
import type { HeaderValues } from '../exchange.js';
import { routeTo } from '../node-http.js';
import { createWebSocket, type Link } from './link.js';

/** The callbacks of undici's `Dispatcher.dispatch`. A replacement for the global WebSocket may lack them. */
interface DispatchHandler {
  onRequestUpgrade?(controller: object, status: number, headers: IncomingHttpHeaders, socket: Socket): void;
  onResponseError?(controller: object, error: Error): void;
}

const UPGRADE = { connection: 'upgrade', upgrade: 'websocket' };

export function openInNode(url: URL, headers: HeaderValues): Link {
  const { http, ...route } = routeTo(url, isLoopback(url));
  let request: ClientRequest | undefined;
  let socket: Socket | undefined;
  let refusalStatus: number | undefined;

  function dispatch(options: { path: string; headers: HeaderValues }, handler: DispatchHandler): boolean {
    request = http.request({ ...route, path: options.path, headers: { ...options.headers, ...UPGRADE } });
    request.on('socket', (assigned) => assigned.unref());
    request.on('error', (error) => handler.onResponseError?.({}, error));
    request.on('response', ({ statusCode }) => {
      refusalStatus = statusCode;
      request?.destroy(new Error('the upgrade was refused'));
    });
    request.on('upgrade', (response, upgraded, unread) => {
      // An error also closes the socket, which the WebSocket reports.
      socket = upgraded
        .setTimeout(0)
        .setNoDelay()
        .on('error', () => {});
      if (unread.length > 0) socket.unshift(unread);
      const rawHeaders = response.rawHeaders.map((text) => Buffer.from(text, 'latin1'));
      handler.onRequestUpgrade?.({ rawHeaders }, 101, response.headers, socket);
    });
    request.end();
    return true;
  }

  const webSocket = createWebSocket(url, { headers, dispatcher: { dispatch } });
  const uncork = (): void => socket?.uncork();
  return {
    webSocket,
    blocksExit: false,
    refusalStatus: () => refusalStatus,
    send(text) {
      // The calls of one tick share a system call.
      if (socket?.writableCorked === 0) {
        socket.cork();
        process.nextTick(uncork);
      }
      webSocket.send(text);
    },
    destroy: () => void (socket ?? request)?.destroy(),
  };
}
