/**
 * One WebSocket connection of the API. The `ws` server implements the protocol, but it is given a stream instead of
 * the socket. On a socket, `ws` emits every message of a 64 KB read at once (thousands of small calls) and makes one
 * system call per message sent. The stream passes input on in small slices under the fair scheduler, so a flood cannot
 * starve other clients, and it combines the frames that a slice produces into one write.
 */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { WebSocket, WebSocketServer } from 'ws';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { abortSocket } from '../../net/abort-socket.js';
import { retainedBytes } from '../../runtime/retained.js';
import { closeReason } from '../../wire/text-encoding.js';
import type { CallMode } from './call-mode.js';

export interface WebSocketLimits {
  /** The connection is aborted if its send buffer exceeds this size. */
  readonly maxBackpressureBytes: number;
  /** Idle timeout. A ping is sent after half of it. */
  readonly idleMs: number;
}

export interface WebSocketEvents {
  /** Delivers a complete message. The receiver may retain `bytes`. */
  message(bytes: Buffer, isBinary: boolean): void;
  /** The send buffer has become empty. */
  drained(): void;
  /** The operating system did not accept a write of this size immediately. */
  buffered(bytes: number): void;
  /** The connection is being aborted with unsent data. */
  tooSlow(): void;
  /** The client did not answer a ping, and the connection is being closed. */
  timedOut(): void;
  /**
   * No more messages can be sent. This event precedes `closed`, possibly by seconds. It is skipped if the connection
   * breaks.
   */
  closing(): void;
  closed(): void;
}

/** The target size of a slice, in bytes. */
const SLICE_BYTES = 2048;
/** The target number of messages in a slice. */
const SLICE_MESSAGES = 16;
/** The first slice is small because the message size is not known yet. */
const FIRST_SLICE_BYTES = 128;
/**
 * Each fragment costs memory, so a message is limited to BASE_FRAGMENTS fragments, plus one for every FRAGMENT_BYTES of
 * the message size limit.
 */
const BASE_FRAGMENTS = 1024;
const FRAGMENT_BYTES = 1024;
/** Reading pauses while the send buffer exceeds this size. */
const MAX_UNSENT_BYTES = 262_144;
const PING_FRAME_BYTES = 2;
/** Header size of a client's control frame. */
const CONTROL_HEADER_BYTES = 6;
/** The longest payload whose length fits in the two-byte frame header. */
const MAX_SHORT_BYTES = 125;
const SHORT_HEADER_BYTES = 2;
const FINAL_TEXT_FRAME = 0x81;
/** Time allowed for the client to complete the closing handshake. */
const CLOSE_TIMEOUT_MS = 5000;
const EMPTY = Buffer.alloc(0);
const NORMAL_CLOSURE = 1000;
const GOING_AWAY = 1001;
const TRY_AGAIN_LATER = 1013;
const TEXT = { binary: false };
const BINARY = { binary: true };

/** Collects outgoing frames. All connections share it, so it is flushed before another connection writes. */
const batch = Buffer.allocUnsafeSlow(131_072);
let batchLength = 0;
let batchOwner: ServerWebSocket | null = null;

const maxBytesOf = (chunk: string | Uint8Array): number =>
  typeof chunk === 'string' ? chunk.length * 3 : chunk.length;

/** Returns the number of bytes copied. */
function copyToBatch(chunk: string | Uint8Array, offset: number): number {
  if (typeof chunk === 'string') return batch.write(chunk, offset);
  batch.set(chunk, offset);
  return chunk.length;
}

/** The stream that `ws` uses as its socket. Writes bypass the stream's queue because the connection batches them. */
class FrameStream extends Duplex {
  constructor(private readonly output: (chunk: string | Uint8Array) => void) {
    super({ write: (chunk, _encoding, done) => done(void output(chunk)) });
  }

  override _read(): void {}
  override cork(): void {}
  override uncork(): void {}

  override write(chunk: string | Uint8Array, callback?: unknown): boolean {
    this.output(chunk);
    if (typeof callback === 'function') process.nextTick(callback);
    return true;
  }
}

/** Reports every close, including those that `ws` starts after a protocol error or the client's close frame. */
class ObservedWebSocket extends WebSocket {
  override close(code = NORMAL_CLOSURE, reason?: string | Buffer): void {
    super.close(code, reason);
    this.emit('closing');
  }
}

/** Creates the `ws` server that `ServerWebSocket`s share. A message over `maxPayload` closes with code 1009. */
export function createWebSocketServer(maxPayload: number): WebSocketServer {
  const maxFragments = BASE_FRAGMENTS + Math.floor(maxPayload / FRAGMENT_BYTES);
  const options = { noServer: true, clientTracking: false, maxPayload, maxFragments };
  return new WebSocketServer({
    ...options,
    WebSocket: ObservedWebSocket as typeof WebSocket,
    handleProtocols: () => false,
  });
}

export class ServerWebSocket implements Schedulable, InboundSource {
  readonly isStream?: true;
  /** Null before the handshake, and once input is no longer parsed. */
  private webSocket: WebSocket | null = null;
  private stream: FrameStream | null = null;
  private unread: Buffer = EMPTY;
  private socketPaused = false;
  private held = false;
  private corked = false;
  private closing = false;
  private clientEnded = false;
  private socketClosed = false;
  private lastActivity: number;
  private pinged = false;
  /** Total bytes that the operating system had accepted for sending as of the last tick. */
  private sentBytes = 0;
  /** Bytes received so far for the current partial message, excluding control frames. */
  private partialBytes = 0;
  /** Messages in the current slice, which determine the size of the next slice. */
  private sliceMessages = 0;
  private sliceBytes = FIRST_SLICE_BYTES;

  constructor(
    private readonly socket: Socket,
    private readonly limits: WebSocketLimits,
    private readonly scheduler: FairScheduler,
    private readonly now: () => number,
    private readonly events: WebSocketEvents,
    mode: CallMode = 'ordered',
  ) {
    if (mode === 'ordered') this.isStream = true;
    this.lastActivity = now();
  }

  /** Completes the handshake and starts reading. `unread` holds the bytes that followed the upgrade request. */
  start(server: WebSocketServer, request: IncomingMessage, unread: Buffer): void {
    const { socket } = this;
    const stream = new FrameStream((chunk) => this.append(chunk));
    // `ws` ends the stream after the closing handshake or a protocol error.
    stream.once('finish', () => this.endSocket());
    server.handleUpgrade(request, stream, EMPTY, (webSocket) => this.attach(webSocket, stream));
    // `ws` responds with a plain 400 to a few malformed handshakes that pass the caller's checks.
    if (this.webSocket === null) this.stopSending();
    this.flush();
    socket.on('data', (bytes: Buffer) => this.onData(bytes));
    socket.on('end', () => {
      this.clientEnded = true;
      this.endWhenHandled();
    });
    socket.on('drain', () => this.schedule());
    socket.on('close', () => this.onClose());
    // The client may have disconnected during authentication, in which case 'end' was already emitted.
    this.clientEnded = socket.readableEnded;
    if (unread.length > 0) this.onData(unread);
    this.endWhenHandled();
  }

  private attach(webSocket: WebSocket, stream: FrameStream): void {
    this.webSocket = webSocket;
    this.stream = stream;
    const onControlFrame = (payload: Buffer): void => {
      this.partialBytes -= CONTROL_HEADER_BYTES + payload.length;
    };
    webSocket.on('message', (bytes: Buffer, isBinary) => {
      this.sliceMessages++;
      if (!this.closing) this.events.message(bytes, isBinary);
    });
    webSocket.on('ping', onControlFrame).on('pong', onControlFrame);
    webSocket.on('closing', () => {
      this.flush();
      this.stopSending();
    });
    webSocket.on('error', () => this.stopParsing());
  }

  /** Sends pings and enforces the idle and close timeouts. */
  tick(now: number): void {
    // A client that reads data is alive, however slowly it reads. Sending a ping does not count as activity, because
    // the operating system always accepts those few bytes.
    const sentBytes = this.socket.bytesWritten - this.socket.writableLength;
    if (sentBytes - this.sentBytes > (this.pinged ? PING_FRAME_BYTES : 0)) this.lastActivity = now;
    this.sentBytes = sentBytes;
    const idleMs = now - this.lastActivity;
    // The close timeout starts only when the close frame has left the send buffer.
    const closeSent = this.closing && this.socket.writableLength === 0;
    if (idleMs >= (closeSent ? CLOSE_TIMEOUT_MS : this.limits.idleMs)) {
      if (this.closing) return this.abort();
      this.events.timedOut();
      return this.end(GOING_AWAY, 'ping timed out (api.idleTimeoutSeconds)');
    }
    if (!this.closing && !this.pinged && idleMs >= this.limits.idleMs / 2) {
      this.pinged = true;
      this.webSocket?.ping();
      this.flush();
    }
  }

  private onData(bytes: Buffer): void {
    if (this.stream === null) return;
    if (!this.closing) this.lastActivity = this.now();
    this.pinged = false;
    this.unread = this.unread.length === 0 ? bytes : Buffer.concat([this.unread, bytes]);
    this.schedule();
    // Pause the socket if the scheduler deferred the work, so that input cannot accumulate.
    this.applyBackpressure();
  }

  private schedule(): void {
    if (this.canRead()) this.scheduler.wake(this);
    else this.endSlice();
  }

  private canRead(): boolean {
    return this.unread.length > 0 && !this.held && !this.isSendBufferFull();
  }

  private isSendBufferFull(): boolean {
    return !this.socketClosed && this.socket.writableLength > MAX_UNSENT_BYTES;
  }

  runSlice(): boolean {
    if (!this.canRead()) return false;
    const slice = this.unread.subarray(0, this.sliceBytes);
    this.sliceMessages = 0;
    this.unread = this.unread.length === slice.length ? EMPTY : this.unread.subarray(slice.length);
    this.corked = true;
    // Unlike push(), emit() is always synchronous, so the scheduler measures the work.
    this.stream?.emit('data', slice);
    this.partialBytes = this.sliceMessages > 0 ? 0 : this.partialBytes + slice.length;
    this.scheduler.recordPartial(this, this.partialBytes);
    const bytesPerMessage = slice.length / Math.max(1, this.sliceMessages);
    this.sliceBytes = Math.min(SLICE_BYTES, Math.ceil(bytesPerMessage * SLICE_MESSAGES));
    return this.canRead();
  }

  endSlice(): void {
    this.uncork();
    this.applyBackpressure();
    this.endWhenHandled();
  }

  private endWhenHandled(): void {
    if (this.unread.length > 0) return;
    if (this.socketClosed) {
      this.scheduler.forget(this);
      this.stopParsing();
    } else if (this.clientEnded && !this.closing) this.endSocket();
  }

  private applyBackpressure(): void {
    const pause = this.unread.length > 0 || this.held || this.isSendBufferFull();
    if (pause === this.socketPaused || this.socketClosed) return;
    this.socketPaused = pause;
    if (pause) this.socket.pause();
    else this.socket.resume();
  }

  /** Suspends or resumes message handling, for calls that must wait for earlier ones. */
  hold(held: boolean): void {
    if (this.held === held || this.socketClosed) return;
    this.held = held;
    if (!held) this.schedule();
  }

  private endSocket(): void {
    this.flush();
    this.stopSending();
    this.socket.end();
  }

  private stopSending(): void {
    if (this.closing || this.socketClosed) return;
    this.closing = true;
    this.lastActivity = this.now();
    this.events.closing();
  }

  /** Releases the parser and any incomplete message. Further input is discarded. */
  private stopParsing(): void {
    this.stream?.destroy();
    this.stream = this.webSocket = null;
    this.unread = EMPTY;
    this.partialBytes = 0;
  }

  /** Messages that were already read are still handled: some clients send their calls and disconnect without waiting. */
  private onClose(): void {
    this.socketClosed = true;
    this.held = false;
    if (this.closing) this.unread = EMPTY;
    this.events.closed();
    this.schedule();
  }

  /** Returns the number of bytes that the operating system has not accepted yet. */
  getBufferedAmount(): number {
    return this.socket.writableLength;
  }

  /** Combines the messages that `write` sends into one write. */
  cork(write: () => void): void {
    const wasCorked = this.corked;
    this.corked = true;
    write();
    if (!wasCorked) this.uncork();
  }

  /** Sends a message. The bytes are copied, so the caller may reuse them. */
  send(message: string | Uint8Array, isBinary: boolean): void {
    if (this.closing || this.socketClosed) return;
    if (isBinary || !this.appendShortText(message)) this.webSocket?.send(message, isBinary ? BINARY : TEXT);
    if (!this.corked) this.flush();
  }

  /**
   * Frames a text message of up to 125 bytes directly in the batch (RFC 6455, 5.2), and returns false for a longer one.
   * `ws` allocates several objects per frame, which is about 15% of the cost of a pipelined publish.
   */
  private appendShortText(message: string | Uint8Array): boolean {
    if (message.length > MAX_SHORT_BYTES || this.webSocket === null) return false;
    this.reserve(SHORT_HEADER_BYTES + maxBytesOf(message));
    const size = copyToBatch(message, batchLength + SHORT_HEADER_BYTES);
    if (size > MAX_SHORT_BYTES) return false;
    batch[batchLength] = FINAL_TEXT_FRAME;
    batch[batchLength + 1] = size;
    batchLength += SHORT_HEADER_BYTES + size;
    return true;
  }

  /** Starts the closing handshake. */
  end(code: number, reason: string): void {
    if (!this.closing && !this.socketClosed) this.webSocket?.close(code, Buffer.from(closeReason(reason)));
  }

  get remoteAddress(): string | undefined {
    return this.socket.remoteAddress;
  }

  rejectPartial(reason: string): void {
    this.end(TRY_AGAIN_LATER, reason);
    this.stopParsing();
    this.applyBackpressure();
  }

  /** Aborts the connection without a close frame. */
  abort(): void {
    if (this.socket.writableLength > 0) this.events.tooSlow();
    abortSocket(this.socket);
  }

  private uncork(): void {
    this.corked = false;
    this.flush();
  }

  private append(chunk: string | Uint8Array): void {
    const maxBytes = maxBytesOf(chunk);
    this.reserve(maxBytes);
    if (maxBytes > batch.length) this.write(Buffer.from(chunk as string));
    else batchLength += copyToBatch(chunk, batchLength);
  }

  /** Takes over the shared batch, after flushing it if it belongs to another connection or has too little room. */
  private reserve(bytes: number): void {
    // Flushing runs event handlers, which may write to yet another connection.
    while (batchLength > 0 && (batchOwner !== this || batchLength + bytes > batch.length)) batchOwner?.flush();
    batchOwner = this;
  }

  private flush(): void {
    if (batchOwner !== this || batchLength === 0) return;
    const bytes = Buffer.allocUnsafe(batchLength);
    batch.copy(bytes, 0, 0, batchLength);
    batchLength = 0;
    this.write(bytes);
  }

  /**
   * Reports an empty send buffer after a write. The socket's 'drain' event is not enough, because it fires only after
   * the high-water mark was reached.
   */
  private readonly onWritten = (error?: Error | null): void => {
    if (!error && this.socket.writableLength === 0) this.events.drained();
  };

  private write(bytes: Buffer): void {
    if (this.socketClosed || this.socket.writableEnded) return;
    this.socket.write(this.socket.writableLength > 0 ? retainedBytes(bytes) : bytes, this.onWritten);
    if (this.socket.writableLength > this.limits.maxBackpressureBytes) this.abort();
    else if (this.socket.writableLength > 0) this.events.buffered(bytes.length);
  }
}
