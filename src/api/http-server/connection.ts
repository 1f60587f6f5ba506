/**
 * One connection of the API port: the life of its requests, in one place.
 *
 *   idle ─ first byte ─▶ begun ─ head ─▶ request (being served) ─ end of the body ─▶ received ─ answer ─▶ idle
 *
 * One request at a time: what is pipelined waits unread until the answer before it is written, so answers are in order
 * whatever waits, and calls take effect in the order in which they were sent. What ends a connection is `finish`, when an answer
 * says so, at a fault, in time or when the node drains: it closes our side and reads on for a bounded while, because a socket
 * that is closed with bytes unread is reset, and the client never sees the answer (RFC 9112, 9.6). `cut` ends it without a word.
 * A client that closes first is done when all its requests that were read whole have been carried out.
 */
import type { Socket } from 'node:net';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import { type InboundSource, PIECE_BYTES } from '../../flow-control/inbound-budget.js';
import { type Endpoint, endpointText } from '../../net/address.js';
import { writeCorked } from './cork.js';
import { type ConnectionLine, type Reply, Request, writeReply } from './request.js';
import { MAX_READ_BYTES, type ParseError, RequestParser } from './request-parser.js';

/** Times in milliseconds. */
export interface ConnectionLimits {
  readonly maxHeadBytes: number;
  /** A longer body that nobody wants is not read to its end: the connection is closed. */
  readonly maxBodyBytes: number;
  /** No request for so long ends a kept connection. */
  readonly keepAliveMs: number;
  /** A request must have arrived within this; its body may take longer while it comes at MIN_BYTES_PER_MS. */
  readonly requestMs: number;
  /** How long, and how many bytes, are read on after the last answer. */
  readonly lingerMs: number;
  readonly lingerBytes: number;
}

export interface HttpConnectionDeps {
  readonly limits: ConnectionLimits;
  readonly shares: FairScheduler;
  now(): number;
  /** Serves a request, of which the body may still come. */
  serve(request: Request): void;
  /** The answer to bytes that are no request, or come too slowly to be one. */
  faulty(fault: ParseError | null): Reply;
  /** This node leaves: connections are closed after their next answer. */
  draining(): boolean;
  /** It has written all it has to say, and reads on for a while. */
  finished(connection: HttpConnection): void;
  forget(connection: HttpConnection): void;
}

/** 16 KB per second. */
const MIN_BYTES_PER_MS = 16;
/** A head is looked for in so many bytes at once: of many small requests, each would else copy all that follow. */
const HEAD_READ_BYTES = 4096;
const NOTHING = Buffer.alloc(0);
const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n';

export class HttpConnection implements Schedulable, InboundSource {
  private readonly parser: RequestParser;
  private state: 'open' | 'finishing' | 'over' = 'open';
  private unread: Buffer = NOTHING;
  private paused = false;
  /** Bytes of a request have come. */
  private begun = false;
  private request: Request | null = null;
  private received = false;
  private answered = false;
  private bodyBytes = 0;
  private bodyParts = 0;
  /** The other side has closed its half: what it sent is answered all the same. */
  private ended = false;
  /** It has closed: nobody hears the answers to what it sent before. */
  private gone = false;
  private deadline: number;
  private lingered = 0;

  constructor(
    private readonly socket: Socket,
    readonly peer: Endpoint,
    private readonly shell: HttpConnectionDeps,
  ) {
    this.parser = new RequestParser(shell.limits.maxHeadBytes);
    this.deadline = shell.now() + shell.limits.keepAliveMs;
    socket.on('data', this.onBytes).on('end', this.onEnd).on('drain', this.goOn).on('close', this.onClose);
    socket.on('error', ignore);
  }

  /** Ends what has taken too long. */
  tick(now: number): void {
    if (now < this.deadline || this.state === 'over') return;
    if (this.state === 'finishing') this.cut();
    else if (this.begun && !this.received) this.fail(null);
    else if (this.request === null) this.finish();
  }

  /** The node goes: the connection ends as soon as what it was asked is answered. */
  drain(): void {
    if (!this.begun && this.unread.length === 0) this.finish();
  }

  cut(): void {
    if (this.gone) this.release();
    else this.socket.destroy();
  }

  // ── what comes ──
  private readonly onBytes = (bytes: Buffer): void => {
    if (this.state === 'open') {
      this.unread = this.unread.length === 0 ? bytes : Buffer.concat([this.unread, bytes]);
      this.goOn();
      // While it waits for its turn nothing more is read, or a flood would pile up here and be copied at every read.
      this.endSlice();
      return;
    }
    this.lingered += bytes.length;
    if (this.lingered > this.shell.limits.lingerBytes) this.cut();
  };

  private readonly onEnd = (): void => {
    this.ended = true;
    this.endWhenHandled();
  };

  /** All that came is handled, and no more will come. */
  private endWhenHandled(): void {
    if (this.ended && this.state === 'open' && this.unread.length === 0 && !this.received) this.finish();
  }

  private readonly goOn = (): void => {
    if (this.mayRead()) this.shell.shares.wake(this);
    else this.endSlice();
  };

  /** There are bytes, the request before them is answered, and the client takes its answers. */
  private mayRead(): boolean {
    return this.state === 'open' && this.unread.length > 0 && !this.received && !this.socket.writableNeedDrain;
  }

  runSlice(): boolean {
    if (!this.mayRead()) return false;
    if (!this.begun) {
      this.begun = true;
      this.deadline = this.shell.now() + this.shell.limits.requestMs;
    }
    const piece = this.unread.subarray(0, this.request === null ? HEAD_READ_BYTES : MAX_READ_BYTES);
    const { used, head, body, complete, fault } = this.parser.read(piece);
    this.unread = this.unread.length === used ? NOTHING : this.unread.subarray(used);
    if (fault !== null) this.fail(fault);
    else {
      if (head !== null) this.begin(new Request(head, this));
      for (const part of body) this.takeBody(part);
      if (complete) this.endOfBody();
      const isKept = this.request !== null && !this.received && !this.answered;
      this.shell.shares.keeps(this, isKept ? this.bodyBytes + this.bodyParts * PIECE_BYTES : 0);
    }
    return this.mayRead();
  }

  endSlice(): void {
    if (this.gone) {
      if (!this.received && this.unread.length === 0) this.release();
      return;
    }
    this.endWhenHandled();
    const pause = this.state === 'open' && this.unread.length > 0;
    if (pause === this.paused || this.state === 'over') return;
    this.paused = pause;
    if (pause) this.socket.pause();
    else this.socket.resume();
  }

  private begin(request: Request): void {
    this.request = request;
    const wrong = request.problem();
    if (wrong !== null) this.fail({ kind: 'syntax', text: wrong });
    else this.shell.serve(request);
  }

  private takeBody(part: Buffer): void {
    if (this.state !== 'open') return;
    this.bodyBytes += part.length;
    this.bodyParts++;
    this.deadline += part.length / MIN_BYTES_PER_MS;
    this.request?.take(part, false);
    if (this.answered && this.bodyBytes > this.shell.limits.maxBodyBytes) this.finish();
  }

  private endOfBody(): void {
    if (this.state !== 'open') return;
    this.received = true;
    this.deadline = Number.POSITIVE_INFINITY;
    this.request?.take(NOTHING, true);
    if (this.answered) this.next();
  }

  // ── what goes ──
  wantsBody(request: Request): void {
    if (request.expectsContinue && !this.received && this.bodyBytes === 0) this.socket.write(CONTINUE, 'latin1');
  }

  answer(request: Request, reply: Reply, close: boolean): void {
    request.end();
    if (request !== this.request || this.answered || this.state !== 'open') return;
    this.answered = true;
    const { keepAlive, minor } = request.head;
    const keeps = keepAlive && !close && !this.shell.draining() && (this.received || this.passesOver(request));
    const line = keeps ? (minor === 0 ? 'connection: keep-alive\r\n' : '') : 'connection: close\r\n';
    this.write(request.method, reply, line);
    if (!keeps) this.finish();
    else if (this.received) this.next();
  }

  /** Whether the rest of a body that nobody wants is worth reading for the sake of the connection. */
  private passesOver(request: Request): boolean {
    // Who asked before it sends its body may send it now or not: nobody could tell it from the next request.
    return !request.expectsContinue && (request.bodyLength ?? 0) <= this.shell.limits.maxBodyBytes;
  }

  /** Bytes that are no request, or (null) none in time. */
  private fail(fault: ParseError | null): void {
    const reply = this.shell.faulty(fault);
    if (this.request !== null) this.answer(this.request, reply, true);
    else this.write('', reply, 'connection: close\r\n');
    this.finish();
  }

  get remoteAddress(): string {
    return endpointText(this.peer);
  }

  refuseUnfinished(why: string): void {
    this.fail({ kind: 'memory', text: why });
  }

  private write(method: string, reply: Reply, line: ConnectionLine): void {
    if (this.gone) return;
    const write = (): void => writeReply(this.socket, method, reply, line);
    // Answers that had to wait for something come together anyway.
    if (this.shell.shares.isServing(this)) writeCorked(this.socket, write);
    else write();
  }

  private next(): void {
    this.request = null;
    this.begun = this.received = this.answered = false;
    this.bodyBytes = this.bodyParts = 0;
    this.deadline = this.shell.now() + this.shell.limits.keepAliveMs;
    this.goOn();
  }

  /** No further request: closes our side, and reads on so that the last answer arrives. */
  private finish(): void {
    if (this.state !== 'open') return;
    if (this.gone) return this.release();
    this.state = 'finishing';
    this.unread = NOTHING;
    this.abandon();
    // A long answer may still be on its way.
    this.deadline = this.shell.now() + this.shell.limits.lingerMs + this.socket.writableLength / MIN_BYTES_PER_MS;
    this.socket.end(() => this.shell.finished(this));
    this.endSlice();
  }

  private abandon(): void {
    this.request?.end();
    this.shell.shares.forget(this);
  }

  private readonly onClose = (): void => {
    if (this.state !== 'open') return this.release();
    this.gone = true;
    // What Node.js has read while this connection waited for its turn.
    const more: Buffer | null = this.socket.read();
    if (more !== null) this.unread = Buffer.concat([this.unread, more]);
    this.goOn();
  };

  private release(): void {
    if (this.state === 'over') return;
    this.state = 'over';
    this.abandon();
    this.parser.free();
    this.shell.forget(this);
  }

  handOver(request: Request): { readonly socket: Socket; readonly unread: Buffer } | null {
    if (request !== this.request || this.answered || this.state !== 'open') return null;
    const { socket, unread, gone } = this;
    for (const [event, listener] of [
      ['data', this.onBytes],
      ['end', this.onEnd],
      ['drain', this.goOn],
      ['close', this.onClose],
    ] as const) {
      socket.off(event, listener);
    }
    this.release();
    if (gone) return null;
    if (this.paused) socket.resume();
    return { socket, unread };
  }
}

function ignore(): void {
  // 'close' follows.
}
