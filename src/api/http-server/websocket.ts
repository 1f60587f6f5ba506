/**
 * One WebSocket connection of the API (RFC 6455), after its handshake. Frames are read by the receiver of the package ws, in
 * small pieces and by turns with others (flow-control/fair-scheduler.ts); what is written within a piece of work goes out together. What ends a
 * connection is `end`, with a close frame, from whichever side; `cut` does it without.
 */
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { FrameReader } from './frame-reader.js';
import * as frames from './websocket-frames.js';

export interface WebSocketLimits {
  /** A larger message ends the connection with 1009. */
  readonly maxPayloadBytes: number;
  /** Beyond it the connection is cut. */
  readonly maxBackpressureBytes: number;
  /** No byte for so long ends it; a ping asks after half of it. */
  readonly idleMs: number;
}

export interface WebSocketEvents {
  /** `bytes` is the taker's. */
  message(bytes: Buffer, isBinary: boolean): void;
  /** The operating system has taken all that was written. */
  drained(): void;
  /** The operating system did not take a write of this size at once. */
  buffered(bytes: number): void;
  /** It did not read what was written to it, and is cut off. */
  tooSlow(): void;
  /** It did not answer a ping, and is closed. */
  silent(): void;
  /** Nothing more is written to it, though it may take seconds until it is closed. Called before `closed`, unless the connection broke. */
  closing(): void;
  closed(): void;
}

const GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
/** Bytes, and messages, that are handled at a time, so that others can come in between. */
const PIECE_BYTES = 2048;
const PIECE_MESSAGES = 16;
/** Of the first piece: nobody knows yet how small the messages are. */
const FIRST_PIECE_BYTES = 128;
/** A message may have so many fragments, and one more for each of so many bytes that it may have: each takes some hundred bytes. */
const FEW_FRAGMENTS = 1024;
const FRAGMENT_BYTES = 1024;
/** A client that takes its answers more slowly than it asks is not read until it has taken them. */
const MAX_UNREAD_ANSWERS_BYTES = 262_144;
const PING_BYTES = 2;
/** How long the other side has to close, too, once it was told. */
const CLOSING_MS = 5000;
const NOTHING = Buffer.alloc(0);
const NORMAL = 1000;
const GOING_AWAY = 1001;
const NO_CODE = 1005;
const TRY_AGAIN = 1013;
/** Of a frame that a client sends with less than 126 bytes. */
const HEADER_BYTES = 6;
const PROTOCOL_ERROR = 1002;

/** The close codes of ws' errors; all others are breaches of the protocol. */
const CODES: Readonly<Record<string, number>> = {
  WS_ERR_INVALID_UTF8: 1007,
  WS_ERR_TOO_MANY_BUFFERED_PARTS: 1008,
  WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH: 1009,
  WS_ERR_UNSUPPORTED_MESSAGE_LENGTH: 1009,
};

/** The answer to a key (RFC 6455, 4.2.2). */
export function acceptOf(key: string): string {
  return createHash('sha1')
    .update(key + GUID)
    .digest('base64');
}

/** Whose frames are being put together. */
let filling: ServerWebSocket | null = null;

export class ServerWebSocket implements Schedulable, InboundSource {
  /** Null when nothing is read any more. */
  private receiver: Writable | null;
  private unread: Buffer = NOTHING;
  private paused = false;
  /** Asked for by whoever handles the messages. */
  private held = false;
  private corked = false;
  private closing = false;
  /** The other side sends nothing more: what it sent before is handled all the same. */
  private ended = false;
  private over = false;
  private lastByte: number;
  private pinged = false;
  private taken = 0;
  /** Bytes since the last message ended, those between messages not counted. */
  private begun = 0;
  /** Messages in the last piece, from which the length of the next one follows. */
  private messages = 0;
  private pieceBytes = FIRST_PIECE_BYTES;

  constructor(
    private readonly socket: Socket,
    private readonly limits: WebSocketLimits,
    private readonly shares: FairScheduler,
    private readonly now: () => number,
    private readonly events: WebSocketEvents,
  ) {
    this.lastByte = now();
    const { maxPayloadBytes: maxPayload } = limits;
    const maxFragments = FEW_FRAGMENTS + Math.floor(maxPayload / FRAGMENT_BYTES);
    const receiver = new FrameReader({ isServer: true, maxPayload, maxFragments });
    this.receiver = receiver;
    receiver.on('message', (bytes: Buffer, isBinary: boolean) => {
      this.messages++;
      if (!this.closing) this.events.message(bytes, isBinary);
    });
    receiver.on('ping', (bytes: Buffer) => {
      this.begun -= HEADER_BYTES + bytes.length;
      this.frame(frames.PONG, bytes);
    });
    receiver.on('pong', (bytes: Buffer) => {
      this.begun -= HEADER_BYTES + bytes.length;
    });
    receiver.on('conclude', (code: number) => this.concluded(code));
    receiver.on('error', (error: Error & { code?: string }) => {
      this.end(CODES[error.code ?? ''] ?? PROTOCOL_ERROR, error.message);
    });
  }

  /** From here on messages come. `unread` was sent right behind the request. */
  start(unread: Buffer): void {
    this.socket.on('data', (bytes: Buffer) => this.received(bytes));
    this.socket.on('end', () => {
      this.ended = true;
      this.endWhenHandled();
    });
    this.socket.on('drain', () => this.goOn());
    this.socket.on('close', () => this.closed());
    // The 'end' of a client that left before it was let in has been emitted already.
    this.ended = this.socket.readableEnded;
    if (unread.length > 0) this.received(unread);
    this.endWhenHandled();
  }

  tick(now: number): void {
    // A client that reads, however slowly, is alive. A ping is taken by the operating system, whoever is there.
    const taken = this.socket.bytesWritten - this.socket.writableLength;
    if (taken - this.taken > (this.pinged ? PING_BYTES : 0)) this.lastByte = now;
    this.taken = taken;
    const silent = now - this.lastByte;
    // It hears that it is to close when it has read what came before.
    const hears = this.closing && this.socket.writableLength === 0;
    if (silent >= (hears ? CLOSING_MS : this.limits.idleMs)) {
      if (this.closing) return this.cut();
      this.events.silent();
      return this.end(GOING_AWAY, 'no answer to a ping (api.idleTimeoutSeconds)');
    }
    if (!this.closing && !this.pinged && silent >= this.limits.idleMs / 2) {
      this.pinged = true;
      this.frame(frames.PING, NOTHING);
    }
  }

  // ── what comes ──
  private get reads(): boolean {
    return this.receiver !== null && !this.receiver.writableEnded && !this.receiver.errored;
  }

  private received(bytes: Buffer): void {
    if (!this.reads) return;
    if (!this.closing) this.lastByte = this.now();
    this.pinged = false;
    this.unread = this.unread.length === 0 ? bytes : Buffer.concat([this.unread, bytes]);
    this.goOn();
    // While it waits for its turn nothing more is read, or a flood would pile up here and be copied at every read.
    this.regulate();
  }

  private goOn(): void {
    if (this.mayRead()) this.shares.wake(this);
    else this.endSlice();
  }

  /** There are bytes, nobody asked to wait, and the client takes what it is answered. */
  private mayRead(): boolean {
    return this.unread.length > 0 && !this.held && !this.isFull();
  }

  private isFull(): boolean {
    return !this.over && this.socket.writableLength > MAX_UNREAD_ANSWERS_BYTES;
  }

  runSlice(): boolean {
    if (!this.mayRead()) return false;
    const piece = this.unread.subarray(0, this.pieceBytes);
    this.messages = 0;
    this.unread = this.unread.length === piece.length ? NOTHING : this.unread.subarray(piece.length);
    this.corked = true;
    this.receiver?.write(piece);
    this.begun = this.messages > 0 ? 0 : this.begun + piece.length;
    this.shares.keeps(this, this.begun);
    this.pieceBytes = Math.min(PIECE_BYTES, Math.ceil((piece.length * PIECE_MESSAGES) / Math.max(1, this.messages)));
    if (!this.reads) this.unread = NOTHING;
    return this.mayRead();
  }

  endSlice(): void {
    this.uncork();
    this.regulate();
    this.endWhenHandled();
  }

  private endWhenHandled(): void {
    if (this.unread.length > 0) return;
    if (this.over) this.shares.forget(this);
    else if (this.ended && !this.closing) this.otherSideEnded();
  }

  /** Reads on only when what came is handled, and its answers are taken. */
  private regulate(): void {
    const pause = this.unread.length > 0 || this.held || this.isFull();
    if (pause === this.paused || this.over) return;
    this.paused = pause;
    if (pause) this.socket.pause();
    else this.socket.resume();
  }

  /** Handles no more messages until it is let go: what they ask has to wait for what was asked before. */
  hold(held: boolean): void {
    if (this.held === held || this.over) return;
    this.held = held;
    if (!held) this.goOn();
  }

  private concluded(code: number): void {
    this.end(code === NO_CODE ? NORMAL : code, '');
    this.otherSideEnded();
  }

  private otherSideEnded(): void {
    this.flush();
    this.stopSending();
    this.socket.end();
  }

  private stopSending(): void {
    if (this.closing) return;
    this.closing = true;
    this.events.closing();
  }

  /** What came before is still handled: some send their calls, and leave without a look at the answers. */
  private closed(): void {
    this.over = true;
    this.held = false;
    if (this.closing) this.unread = NOTHING;
    this.events.closed();
    this.goOn();
  }

  // ── what goes ──
  /** Bytes that the operating system has not taken yet. */
  getBufferedAmount(): number {
    return this.socket.writableLength;
  }

  /** What `write` sends goes out in one piece. */
  cork(write: () => void): void {
    const outer = this.corked;
    this.corked = true;
    write();
    if (!outer) this.uncork();
  }

  send(message: string | Uint8Array, isBinary: boolean): void {
    if (this.closing || this.over) return;
    const isText = typeof message === 'string';
    if (message.length > frames.MAX_COPIED_BYTES) {
      this.flush();
      const bytes = Buffer.from(message as string);
      this.write(frames.frameHeader(isBinary ? frames.BINARY : frames.TEXT, bytes.length));
      this.write(bytes);
      return;
    }
    this.fill(isText ? message.length * 3 : message.length);
    if (isText) frames.addText(message);
    else frames.addBytes(isBinary ? frames.BINARY : frames.TEXT, message);
    if (!this.corked) this.flush();
  }

  /** Says why, and waits for the other side to close. */
  end(code: number, reason: string): void {
    if (this.closing || this.over) return;
    this.frame(frames.CLOSE, frames.closePayload(code, reason));
    this.lastByte = this.now();
    this.stopSending();
  }

  get remoteAddress(): string | undefined {
    return this.socket.remoteAddress;
  }

  refuseUnfinished(why: string): void {
    this.end(TRY_AGAIN, why);
    this.receiver = null;
  }

  cut(): void {
    if (this.socket.writableLength > 0) this.events.tooSlow();
    this.socket.destroy();
  }

  private frame(opcode: number, payload: Buffer): void {
    if (this.closing || this.over) return;
    this.fill(payload.length);
    frames.addBytes(opcode, payload);
    if (!this.corked) this.flush();
  }

  private uncork(): void {
    this.corked = false;
    this.flush();
  }

  /** Makes room for a frame of this connection. */
  private fill(size: number): void {
    if (filling !== this) filling?.flush();
    filling = this;
    if (!frames.hasRoom(size)) this.flush();
  }

  private flush(): void {
    if (filling !== this) return;
    const bytes = frames.takeFrames();
    if (bytes.length > 0) this.write(bytes);
  }

  /** 'drain' would not do: it comes only after much has had to wait. */
  private readonly written = (error?: Error | null): void => {
    if (!error && this.socket.writableLength === 0) this.events.drained();
  };

  private write(bytes: Buffer): void {
    if (this.over) return;
    this.socket.write(bytes, this.written);
    if (this.socket.writableLength > this.limits.maxBackpressureBytes) this.cut();
    else if (this.socket.writableLength > 0) this.events.buffered(bytes.length);
  }
}
