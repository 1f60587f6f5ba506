/** `lumesh connect`: a WebSocket client for the terminal. What is typed is sent, what arrives is printed. */

import { createInterface } from 'node:readline';
import type { WebSocket } from 'ws';
import { redactUrls } from '../config/redact.js';
import { escapeControlChars } from '../observability/escape-control-chars.js';
import { causeOf, hintOf, type TrustOptions } from './api-client.js';
import { CommandError, EXIT } from './exit.js';
import { runWebSocketSession } from './websocket-client.js';

export interface ConnectOptions extends TrustOptions {
  /** Messages as they are, whatever they do to a terminal. */
  readonly raw?: boolean;
  /** Seconds to wait for a connection, and, after the last line, for the answers. */
  readonly wait: number;
}

type Print = (text: string) => void;

/** After the last answer that was expected, so much time for what else was under way. */
const QUIET_MS = 300;
const NORMAL = 1000;
/** Closed without a code, which is as good. */
const NO_CODE = 1005;

/** Runs until the input ends and its lines are answered, or the node closes. `tell` is for what is no message. */
export async function connect(url: string, options: ConnectOptions, print: Print, tell: Print): Promise<void> {
  if (!/^wss?:\/\/[^#]+$/.test(url) || !URL.canParse(url))
    throw new CommandError(EXIT.usage, `"${url}" is no WebSocket address; expected ws://host:port/path`);
  let answers: Answers | undefined;
  const begun = (socket: WebSocket): undefined => {
    tell(`connected to ${redactUrls(url)}; each line you type is sent`);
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
    throw new CommandError(EXIT.unreachable, `${url} cannot be reached (${why})`);
  }
  answers?.stop();
  process.stdin.pause();
  const [code, words] = closed;
  if (code !== NORMAL && code !== NO_CODE) throw new CommandError(EXIT.unreachable, `closed (${words})`);
  tell(`closed (${words})`);
}

/**
 * When a conversation that was piped in is over: a message has come for each line, or none will. Protocols differ in what they
 * answer, and a busy channel never falls silent, so there is a longest time as well.
 */
class Answers {
  private open = 0;
  private ended = false;
  /** When it is over at the latest. */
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
