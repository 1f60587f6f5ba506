/**
 * The WebSocket client for CLI commands. It enforces a connection timeout, pings the server to detect a dead
 * connection, and leaves no timers or sockets open when it ends.
 */
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { firstLine, readSaid, type TrustOptions, trust } from './api-client.js';
import { CommandError } from './exit.js';

/** The connection closed without a close frame. */
const BROKEN = 1006;
const MAX_UNREAD_BYTES = 64 * 1024 * 1024;

export interface WebSocketTarget extends TrustOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** Timeout in seconds for the handshake, the first response and each ping. */
  readonly patience: number;
}

export interface SessionHandlers {
  /** Called when the socket opens. A returned string is sent, and a response must then arrive within the timeout. */
  begun(socket: WebSocket): string | undefined;
  /** Called for each message. An exception ends the session and rejects its promise. */
  heard(data: Buffer, isBinary: boolean): void;
}

/**
 * Resolves with the close code and a description when either side closes the connection. Rejects if the handshake
 * fails, the request times out or a handler throws.
 */
export function runWebSocketSession(
  url: string | URL,
  { patience, headers, ...trusted }: WebSocketTarget,
  { begun, heard }: SessionHandlers,
): Promise<readonly [code: number, words: string]> {
  const patienceMs = patience * 1000;
  const socket = new WebSocket(url, { ...trust(trusted), headers });
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      clearTimeout(late);
      reject(error);
      socket.terminate();
    };
    const late = setTimeout(() => fail(new Error(`timed out after ${patience} s`)), patienceMs);
    socket.on('error', fail);
    socket.on('unexpected-response', (_, answer) => {
      const said = (body: string) =>
        fail(refusalIn(body) ?? new Error(`${answer.statusCode} ${firstLine(body)}`.trim()));
      void text(answer).then(said, fail);
    });
    socket.on('open', () => {
      // From here on, the close event that follows an error reports the failure.
      socket.off('error', fail).on('error', () => undefined);
      watch(socket, patienceMs);
      const question = begun(socket);
      if (question === undefined) clearTimeout(late);
      else socket.send(question);
    });
    socket.on('message', (data: Buffer, isBinary) => {
      clearTimeout(late);
      try {
        heard(data, isBinary);
      } catch (error) {
        fail(error);
      }
      waitForReader(socket);
    });
    socket.on('close', (code, reason) => {
      clearTimeout(late);
      resolve([code, code === BROKEN ? 'connection lost' : `${code} ${escapeControlChars(reason.toString())}`.trim()]);
    });
  });
}

/** Returns the API error in a rejected handshake's body, or null if the body is not an API error. */
function refusalIn(body: string): CommandError | null {
  try {
    readSaid(body);
  } catch (error) {
    if (error instanceof CommandError) return error;
  }
  return null;
}

/** Terminates the connection if a ping gets no response, because a hung process or a lost host sends no close frame. */
function watch(socket: WebSocket, everyMs: number): void {
  let isThere = true;
  const heard = (): void => {
    isThere = true;
  };
  const look = (): void => {
    // A paused socket cannot read the pong.
    if (socket.isPaused) return heard();
    if (!isThere) return socket.terminate();
    isThere = false;
    socket.ping();
  };
  // If this process was stalled, setImmediate lets it read pending input before the check.
  const timer = setInterval(() => setImmediate(look), everyMs);
  const over = (): void => clearInterval(timer);
  socket.on('pong', heard).on('message', heard).on('close', over);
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
