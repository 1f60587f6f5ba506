/**
 * A command's WebSocket connection. It is opened in time or not at all; while it lasts it is asked now and then whether anybody is
 * still there; and when it is over nothing of it keeps the process.
 */
import { text } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { firstLine, readSaid, type TrustOptions, trust } from './api-client.js';
import { CommandError } from './exit.js';

/** There was no close frame. */
const BROKEN = 1006;
const MAX_UNREAD_BYTES = 64 * 1024 * 1024;

export interface WebSocketTarget extends TrustOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** Seconds that it may take to take the connection, and to answer later. */
  readonly patience: number;
}

export interface SessionHandlers {
  /** It is open. What is returned is sent, and something must come in time. */
  begun(socket: WebSocket): string | undefined;
  /** What this throws ends the conversation and is thrown on. */
  heard(data: Buffer, isBinary: boolean): void;
}

/**
 * Fulfilled with a close code and its words when it has been closed, by whichever side. Rejected when it did not come about or was not
 * answered: with a node's no, or what else is in the way.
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
    const late = setTimeout(() => fail(new Error(`no answer within ${patience} s`)), patienceMs);
    socket.on('error', fail);
    socket.on('unexpected-response', (_, answer) => {
      const said = (body: string) =>
        fail(refusalIn(body) ?? new Error(`${answer.statusCode} ${firstLine(body)}`.trim()));
      void text(answer).then(said, fail);
    });
    socket.on('open', () => {
      // After an error there is a close, which says it.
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
      resolve([code, code === BROKEN ? 'broken off' : `${code} ${escapeControlChars(reason.toString())}`.trim()]);
    });
  });
}

/** A node's own no to the connection; null when something else refused it. */
function refusalIn(body: string): CommandError | null {
  try {
    readSaid(body);
  } catch (error) {
    if (error instanceof CommandError) return error;
  }
  return null;
}

/** A process that stands still, or whose machine is gone, closes nothing: without an answer to a ping it is over. */
function watch(socket: WebSocket, everyMs: number): void {
  let isThere = true;
  const heard = (): void => {
    isThere = true;
  };
  const look = (): void => {
    // Its answer would not be read either.
    if (socket.isPaused) return heard();
    if (!isThere) return socket.terminate();
    isThere = false;
    socket.ping();
  };
  // Where we stood still ourselves, what came meanwhile is read first.
  const timer = setInterval(() => setImmediate(look), everyMs);
  const over = (): void => clearInterval(timer);
  socket.on('pong', heard).on('message', heard).on('close', over);
}

/** `lumesh subscribe … | less`: of what nobody reads yet, so much waits here; the rest at the node, which has a bound for it, too. */
function waitForReader(socket: WebSocket): void {
  const { stdout } = process;
  if (stdout.writableLength < MAX_UNREAD_BYTES || socket.isPaused) return;
  socket.pause();
  stdout.once('drain', () => socket.resume());
}
