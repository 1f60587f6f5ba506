/** `lumesh connect`: an interactive WebSocket client that sends each input line and prints each received message. */

import { createInterface } from 'node:readline';
import type { WebSocket } from 'ws';
import { redactUrls } from '../config/redact.js';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { causeOf, hintOf, type TrustOptions } from './api-client.js';
import { CommandError, EXIT } from './exit.js';
import { runWebSocketSession } from './websocket-client.js';

export interface ConnectOptions extends TrustOptions {
  /** Prints messages without escaping control characters. */
  readonly raw?: boolean;
  /** Seconds to wait for the connection, and for replies after the last input line. */
  readonly wait: number;
}

type Print = (text: string) => void;

/** How long to wait for further messages after the last expected reply. */
const QUIET_MS = 300;
const NORMAL = 1000;
/** The peer closed without a status code, which counts as a normal close. */
const NO_CODE = 1005;

/**
 * Runs until the server closes the connection, or the input ends and its replies have arrived. `printError` receives
 * status lines.
 */
export async function connect(url: string, options: ConnectOptions, print: Print, tell: Print): Promise<void> {
  if (!/^wss?:\/\/[^#]+$/.test(url) || !URL.canParse(url))
    throw new CommandError(EXIT.usage, `invalid WebSocket URL "${url}"; expected ws://host:port/path`);
  let answers: Answers | undefined;
  const begun = (socket: WebSocket): undefined => {
    tell(`connected to ${redactUrls(url)}; type a line to send it`);
    const waiting = new Answers(options.wait * 1000, () => socket.close(NORMAL));
    answers = waiting;
    const lines = createInterface({ input: process.stdin });
    lines.on('line', (line) => {
      if (line === '') return;
      socket.send(line);
      waiting.asked();
    });
    lines.on('close', () => waiting.thatWasAll());
  };
  const heard = (data: Buffer, isBinary: boolean): void => {
    const text = isBinary ? `base64:${data.toString('base64')}` : data.toString();
    print(options.raw ? text : escapeControlChars(text));
    answers?.came();
  };
  let closed: readonly [code: number, words: string];
  try {
    closed = await runWebSocketSession(url, { ...options, patience: options.wait }, { begun, heard });
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const cause = causeOf(error);
    const why = [cause, hintOf(url, cause)].filter(Boolean).join('; ');
    throw new CommandError(EXIT.unreachable, `cannot reach ${url} (${why})`);
  }
  answers?.stop();
  process.stdin.pause();
  const [code, words] = closed;
  if (code !== NORMAL && code !== NO_CODE) throw new CommandError(EXIT.unreachable, `closed (${words})`);
  tell(`closed (${words})`);
}

/**
 * Decides when to close after piped input ends: when one message has arrived for each line sent, or after a timeout.
 * The timeout is needed because some protocols do not reply to every line and a busy channel is never idle.
 */
class Answers {
  private open = 0;
  private ended = false;
  /** The time at which to close even if messages are still arriving. */
  private end = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly longestMs: number,
    private readonly over: () => void,
  ) {}

  asked(): void {
    this.open++;
  }

  came(): void {
    this.open--;
    if (this.ended) this.waitFor();
  }

  thatWasAll(): void {
    this.ended = true;
    this.end = performance.now() + this.longestMs;
    this.waitFor();
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  private waitFor(): void {
    clearTimeout(this.timer);
    const now = performance.now();
    if (this.open >= 0) this.end = now + this.longestMs;
    this.timer = setTimeout(this.over, this.open > 0 ? this.longestMs : Math.min(QUIET_MS, this.end - now));
  }
}
