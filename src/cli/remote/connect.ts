/** `lumesh connect`: an interactive WebSocket client that sends each input line and prints each received message. */

import type { WebSocket } from 'ws';
import { redactUrls } from '../../config/redact.js';
import { escapeControlChars } from '../../observability/escape-control-chars.js';
import { forEachLine } from '../../runtime/lines.js';
import { CommandError, EXIT } from '../exit.js';
import { causeOf, hintOf, type TrustOptions } from './api-client.js';
import { runWebSocketClient } from './websocket-client.js';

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
export async function connect(url: string, options: ConnectOptions, print: Print, printError: Print): Promise<void> {
  if (!/^wss?:\/\/[^#]+$/.test(url) || !URL.canParse(url))
    throw new CommandError(EXIT.usage, `invalid WebSocket URL "${url}"; expected ws://host:port/path`);
  let replies: ReplyTracker | undefined;
  const onOpen = (socket: WebSocket): undefined => {
    printError(`connected to ${redactUrls(url)}; type a line to send it`);
    const tracker = new ReplyTracker(options.wait * 1000, () => socket.close(NORMAL));
    replies = tracker;
    forEachLine(process.stdin, (line) => {
      if (line === '') return;
      socket.send(line);
      tracker.onSent();
    }).on('end', () => tracker.onInputEnd());
  };
  const onMessage = (data: Buffer, isBinary: boolean): void => {
    const text = isBinary ? `base64:${data.toString('base64')}` : data.toString();
    print(options.raw ? text : escapeControlChars(text));
    replies?.onReceived();
  };
  let closed: readonly [code: number, words: string];
  try {
    closed = await runWebSocketClient(url, { ...options, timeoutSeconds: options.wait }, { onOpen, onMessage });
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const cause = causeOf(error);
    const detail = [cause, hintOf(url, cause)].filter(Boolean).join('; ');
    throw new CommandError(EXIT.unreachable, `cannot reach ${url} (${detail})`);
  }
  replies?.stop();
  process.stdin.pause();
  const [code, description] = closed;
  if (code !== NORMAL && code !== NO_CODE) throw new CommandError(EXIT.unreachable, `closed (${description})`);
  printError(`closed (${description})`);
}

/**
 * Decides when to close after piped input ends: when one message has arrived for each line sent, or after a timeout.
 * The timeout is needed because some protocols do not reply to every line and a busy channel is never idle.
 */
class ReplyTracker {
  private pending = 0;
  private ended = false;
  /** The time at which to close even if messages are still arriving. */
  private deadline = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly timeoutMs: number,
    private readonly onDone: () => void,
  ) {}

  onSent(): void {
    this.pending++;
  }

  onReceived(): void {
    this.pending--;
    if (this.ended) this.schedule();
  }

  onInputEnd(): void {
    this.ended = true;
    this.deadline = performance.now() + this.timeoutMs;
    this.schedule();
  }

  stop(): void {
    clearTimeout(this.timer);
  }

  private schedule(): void {
    clearTimeout(this.timer);
    const now = performance.now();
    if (this.pending >= 0) this.deadline = now + this.timeoutMs;
    this.timer = setTimeout(this.onDone, this.pending > 0 ? this.timeoutMs : Math.min(QUIET_MS, this.deadline - now));
  }
}
