/**
 * The WebSocket client for CLI commands. It enforces a connection timeout, pings the server to detect a dead
 * connection, and leaves no timers or sockets open when it ends.
 */
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { CommandError } from '../exit.js';
import { errorOf, firstLine, type TrustOptions, tlsOptions } from './api-client.js';

/** The connection closed without a close frame. */
const ABNORMAL_CLOSURE = 1006;
const MAX_UNREAD_BYTES = 64 * 1024 * 1024;

export interface WebSocketTarget extends TrustOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** Timeout in seconds for the handshake, the first response and each ping. */
  readonly timeoutSeconds: number;
}

export interface ConnectionHandlers {
  /** Called when the socket opens. A returned string is sent, and a response must then arrive within the timeout. */
  onOpen(socket: WebSocket): string | undefined;
  /** Called for each message. An exception ends the session and rejects its promise. */
  onMessage(data: Buffer, isBinary: boolean): void;
}

/**
 * Resolves with the close code and a description when either side closes the connection. Rejects if the handshake
 * fails, the request times out or a handler throws.
 */
export function runWebSocketClient(
  url: string | URL,
  { timeoutSeconds, headers, ...trusted }: WebSocketTarget,
  { onOpen, onMessage }: ConnectionHandlers,
): Promise<readonly [code: number, words: string]> {
  const timeoutMs = timeoutSeconds * 1000;
  const socket = new WebSocket(url, { ...tlsOptions(trusted), headers });
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      clearTimeout(deadline);
      reject(error);
      socket.terminate();
    };
    const deadline = setTimeout(() => fail(new Error(`timed out after ${timeoutSeconds} s`)), timeoutMs);
    socket.on('error', fail);
    socket.on('unexpected-response', (_, response) => {
      const onBody = (body: string) =>
        fail(parseApiError(body) ?? new Error(`${response.statusCode} ${firstLine(body)}`.trim()));
      void text(response).then(onBody, fail);
    });
    socket.on('open', () => {
      // From here on, the close event that follows an error reports the failure.
      socket.off('error', fail).on('error', () => undefined);
      watch(socket, timeoutMs);
      const request = onOpen(socket);
      if (request === undefined) clearTimeout(deadline);
      else socket.send(request);
    });
    socket.on('message', (data: Buffer, isBinary) => {
      clearTimeout(deadline);
      try {
        onMessage(data, isBinary);
      } catch (error) {
        fail(error);
      }
      waitForReader(socket);
    });
    socket.on('close', (code, reason) => {
      clearTimeout(deadline);
      resolve([
        code,
        code === ABNORMAL_CLOSURE ? 'connection lost' : `${code} ${escapeControlChars(reason.toString())}`.trim(),
      ]);
    });
  });
}

/** Returns the API error in a rejected handshake's body, or null if the body is not an API error. */
function parseApiError(body: string): CommandError | null {
  try {
    const error = errorOf(body);
    return error instanceof CommandError ? error : null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
}

/** Terminates the connection if a ping gets no response, because a hung process or a lost host sends no close frame. */
function watch(socket: WebSocket, intervalMs: number): void {
  let isAlive = true;
  const markAlive = (): void => {
    isAlive = true;
  };
  const check = (): void => {
    // A paused socket cannot read the pong.
    if (socket.isPaused) return markAlive();
    if (!isAlive) return socket.terminate();
    isAlive = false;
    socket.ping();
  };
  // If this process was stalled, setImmediate lets it read pending input before the check.
  const timer = setInterval(() => setImmediate(check), intervalMs);
  const stop = (): void => clearInterval(timer);
  socket.on('pong', markAlive).on('message', markAlive).on('close', stop);
}

/**
 * Pauses the socket while standard output is backed up, as in `lumesh subscribe … | less`. Further messages then queue
 * on the node, which has its own limit.
 */
function waitForReader(socket: WebSocket): void {
  const { stdout } = process;
  if (stdout.writableLength < MAX_UNREAD_BYTES || socket.isPaused) return;
  socket.pause();
  stdout.once('drain', () => socket.resume());
}
