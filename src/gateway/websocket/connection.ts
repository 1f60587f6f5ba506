/**
 * One WebSocket client. It is small, because there may be a hundred thousand of it: no timers, no closures, no sets of its own.
 * When it is paused, what arrives is held, in order, and after some of it reading from the client stops (read-throttle.ts), which the client
 * feels. What still comes is bounded by the server's maxBackpressureBytes and one read; beyond it the client is closed with 1008
 * and counted. Not read, it cannot be lost.
 */
import type { TemplatedApp, WebSocket } from 'uWebSockets.js';
import type { ChannelView, FramedConnection, SendOutcome } from '../../core/connection.js';
import type { Message } from '../../core/message.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { ChannelViews } from '../channel-views.js';
import { ClientConnection } from '../client-connection.js';
import {
  type CloseReason,
  CUT_OFF,
  endOfClose,
  IDLE,
  SLOW_CONSUMER,
  TOO_LARGE,
  TOO_MANY_PINGS,
  UNREAD,
} from '../close-reasons.js';
import type { Codec, MessageEncoder, WebSocketHandler } from '../handlers.js';
import { InboundBuffer } from '../inbound-buffer.js';
import type { ListenerContext } from '../listener-context.js';
import type { SocketPauser, Source } from '../read-throttle.js';

/** Reading from a client stops when so many of its messages are held here. */
const HELD_MESSAGES = 64;
const HELD_BYTES = 65_536;
/** More messages than this in one turn are no use of a client's, and handing them over alone would hold up the node. */
const ONE_TURN_MESSAGES = 40_000;
/** Pings and pongs of a client within a tenth of its idle timeout. One read brings up to 80,000, and nothing else takes turns with them. */
const MOST_CONTROLS = 1000;

/** A message that waits for the end of the turn; a list, because most sockets get one message per turn. */
interface Queued {
  readonly data: Uint8Array;
  readonly binary: boolean;
  /** Its place among the messages of topics (write-batcher.ts). */
  readonly place: number;
  next: Queued | null;
}

/** What uWebSockets.js carries for us with each of its sockets. */
export interface Attached {
  readonly connection: WebSocketConnection;
}

export class WebSocketConnection
  extends ClientConnection<WebSocketHandler>
  implements FramedConnection, Source, InboundSource
{
  /** Null where messages go to the client as they are. */
  idiom: Codec | null = null;
  /** Bytes sent since the client was heard of, those of wide channels not counted. */
  bytesSinceActivity = 0;
  /** Pings and pongs since it was first heard of after the last sweep. */
  private controls = 0;
  /** What the intake notes of it (Source). */
  stopped = false;
  burst = 0;
  known = false;
  proven = false;
  /** Native topics that it is on: its sends keep their place between those of the topics (write-batcher.ts). */
  topics = 0;
  views: ChannelViews | undefined;
  wants: ((message: Message) => boolean) | undefined;
  /** Null before the handshake's end and after the close. */
  private ws: WebSocket<Attached> | null = null;
  private held: InboundBuffer | null = null;
  /** How often it was paused and not resumed: an adapter and its script both may. */
  private pauses = 0;
  /** The socket is gone, and messages that came before are still to be handled. */
  private gone: { readonly error: string | null } | null = null;
  /** Sends that leave at the end of the turn. */
  private first: Queued | null = null;
  private last: Queued | null = null;
  private queuedBytes = 0;

  constructor(
    id: string,
    remoteAddress: string,
    /** Owner of this connection's native topics. */
    readonly app: TemplatedApp,
    shared: ListenerContext<WebSocketHandler>,
    readonly valve: SocketPauser,
  ) {
    super(id, remoteAddress, shared);
  }

  get protocol(): 'websocket' {
    return 'websocket';
  }

  get isOpen(): boolean {
    return this.ws !== null && this.ending === null;
  }

  get native(): WebSocket<unknown> | null {
    return this.ws;
  }

  get bufferedBytes(): number {
    return this.ws === null ? 0 : this.ws.getBufferedAmount() + this.queuedBytes;
  }

  /** What is queued here is shared by all who get the same message. */
  override get socketBufferedBytes(): number {
    return this.ws?.getBufferedAmount() ?? 0;
  }

  opened(ws: WebSocket<Attached>): void {
    this.ws = ws;
    this.lastActivityTick = this.shared.tick;
  }

  send(data: Uint8Array, binary: boolean): SendOutcome {
    if (this.idiom === null) return this.write(data, binary);
    const frame = this.idiom.sent(data, binary);
    return this.write(frame.data, frame.binary);
  }

  write(data: Uint8Array, binary: boolean): SendOutcome {
    const outcome = this.admitIfOpen(data.length);
    if (outcome !== 'sent') return outcome;
    this.bytesSinceActivity += data.length;
    // What waits here has its place among the messages of topics, which must not change.
    const hasPlace = this.first !== null && this.topics > 0 && this.shared.turn.place > 0;
    // The library gathers what is sent within the read of the same socket, and copies it.
    if (this.shared.inside === this && !hasPlace) {
      this.flush();
      this.ws?.send(data, binary);
      this.gave(data.length);
    }
    // A copy, because `data` is lent. (Not slice(): that of a Buffer copies nothing.)
    else this.queue(new Uint8Array(data), binary);
    return 'sent';
  }

  deliver(data: Uint8Array, binary: boolean): SendOutcome {
    return this.send(data, binary);
  }

  onMessage(message: Message, name = message.channel): boolean {
    const sent = this.worded(message, name);
    if (sent === null) return false;
    if (this.admitIfOpen(sent.data.length) !== 'sent') {
      this.views?.get(name)?.dropped?.();
      return false;
    }
    this.bytesSinceActivity += sent.data.length;
    this.queue(sent.data, sent.binary);
    return true;
  }

  replay(messages: readonly Message[]): void {
    for (const message of messages) {
      const sent = this.worded(message, message.channel);
      if (sent !== null) this.writeMissed(sent.data, sent.binary);
    }
  }

  writeMissed(data: Uint8Array, binary: boolean): void {
    if (!this.isOpen) return;
    this.bytesSinceActivity += data.length;
    this.queue(data, binary);
    this.addReplayCredit(data.length);
  }

  /** What it gets in the place of a channel's messages, or a pattern's; null: themselves. */
  wordingOf(channel: string): MessageEncoder | null {
    return this.idiom ?? (this.usesPublishHook(channel) ? this.shared.presentation : null);
  }

  setView(channel: string, view: ChannelView | null): void {
    this.views = ChannelViews.update(this.views, channel, view);
    this.wants = this.views?.wants;
  }

  private worded(message: Message, name: string): Message | null {
    const wording = this.views?.get(name) ?? this.wordingOf(name);
    return wording === null ? message : wording.published(message);
  }

  private admitIfOpen(bytes: number): SendOutcome {
    return this.ws === null || this.ending !== null ? this.refuseClosed() : this.admit(bytes);
  }

  private queue(data: Uint8Array, binary: boolean): void {
    const { turn } = this.shared;
    const queued = { data, binary, place: turn.place, next: null };
    if (this.last?.place !== queued.place) turn.send(this);
    if (this.last === null) this.first = queued;
    else this.last.next = queued;
    this.last = queued;
    this.queuedBytes += data.length;
  }

  /** Hands what waits to the socket, up to a place: in one write, where it fits. Called by the turn. */
  flush(upTo = Number.POSITIVE_INFINITY): void {
    const { ws, first } = this;
    if (first === null || first.place > upTo) return;
    const before = this.queuedBytes;
    let last = first;
    this.queuedBytes -= last.data.length;
    while (last.next !== null && last.next.place <= upTo) {
      last = last.next;
      this.queuedBytes -= last.data.length;
    }
    this.first = last.next;
    if (this.first === null) this.last = null;
    last.next = null;
    if (ws === null) return;
    if (first !== last) {
      ws.cork(() => sendAll(ws, first));
      this.gave(before - this.queuedBytes);
      // 1: nothing of it waits, which would cost a call to ask.
    } else if (ws.send(first.data, first.binary) !== 1) this.shared.outboundBudget.gave(first.data.length);
  }

  /** The socket has got so much, and keeps what the kernel does not take. */
  private gave(bytes: number): void {
    if (this.socketBufferedBytes > 0) this.shared.outboundBudget.gave(bytes);
  }

  /** At once, because a turn may have more to send than there is memory for. Its channels hear of it when everything is sent. */
  protected override abort(): void {
    this.ending = CUT_OFF;
    this.ws?.close();
  }

  /** Closes at the end of the turn; what was sent before is sent first. */
  end(ending: CloseReason): void {
    if (!this.isOpen) return;
    this.ending = ending;
    // A slow consumer is found in the middle of a delivery, whose subscribers stay as they are.
    if (ending !== SLOW_CONSUMER) this.shared.unsubscribe(this);
    this.shared.turn.atEnd(() => this.finish(ending));
  }

  private finish(ending: CloseReason): void {
    const { code, reason } = this.idiom === null ? ending : this.idiom.ending(ending);
    this.flush();
    // What is not read cannot be answered either: the client's own close frame, and the end of the connection, must be seen.
    if (this.stopped) this.shared.intake.start(this);
    const { bufferedBytes: waiting } = this;
    if (waiting === 0 || this.shared.outboundBudget.mayKeep(waiting)) this.ws?.end(code, reason);
    else this.ws?.close();
  }

  /** A message came in. */
  received(message: ArrayBuffer, binary: boolean): void {
    const { shared } = this;
    this.hear();
    if (this.ending !== null) return;
    if (message.byteLength > shared.maxPayload) {
      shared.gaveUp('too_large', this);
      return this.end({ ...TOO_LARGE, reason: `message too large: over ${shared.maxPayload} bytes` });
    }
    shared.countReceived();
    const data = new Uint8Array(message);
    if (this.pauses > 0 || this.held !== null) this.hold(data, binary);
    else {
      shared.intake.took(this);
      shared.inside = this;
      shared.script.message(this, data, binary);
      shared.inside = null;
    }
  }

  private hear(): void {
    if (this.lastActivityTick !== this.shared.tick) this.controls = 0;
    this.lastActivityTick = this.shared.tick;
    this.bytesSinceActivity = 0;
  }

  private hold(data: Uint8Array, binary: boolean): void {
    const { shared } = this;
    this.held ??= new InboundBuffer();
    const { held } = this;
    held.push(data, binary);
    this.burst++;
    shared.intake.held(this);
    shared.unfinished.keeps(this, held.size);
    if (this.ending !== null) return;
    // A turn brings all that the kernel has of a client, stopped or not, and that is no flood. In a later turn than it was stopped,
    // something restarted it: a send that the kernel did not take.
    const isRestarted = held.stoppedIn !== 0 && held.stoppedIn !== shared.turn.number;
    if ((isRestarted && held.bytes > shared.bound) || this.burst > ONE_TURN_MESSAGES) {
      shared.gaveUp('unanswered', this);
      this.end(UNREAD);
      // At once, or the rest of what was read would still be handed over message by message.
      return this.finish(UNREAD);
    }
    if (held.count < HELD_MESSAGES && held.bytes < HELD_BYTES) return;
    if (held.stoppedIn === shared.turn.number) return;
    held.stoppedIn = shared.turn.number;
    shared.intake.stop(this);
  }

  /** What it sent while nobody took it is freed at once: a callback may wait for long. */
  refuseUnfinished(reason: string): void {
    if (!this.isOpen) return;
    this.held = null;
    const ending = { ...UNREAD, reason, error: reason };
    this.end(ending);
    this.finish(ending);
  }

  pause(): void {
    this.pauses++;
  }

  /** Hands over what was held, until it is paused again; when nothing is left the client is read again. */
  resume(): void {
    if (this.pauses === 0 || --this.pauses > 0) return;
    const { held } = this;
    if (held === null) return;
    while (held.count > 0 && this.pauses === 0 && this.ending === null) {
      const { data, binary } = held.shift();
      this.shared.script.message(this, data, binary);
    }
    if (this.ws !== null) this.shared.unfinished.keeps(this, held.count > 0 ? held.size : 0);
    if (held.count > 0 && this.ending === null) return;
    this.held = null;
    if (this.stopped) this.shared.intake.restart(this);
    if (this.gone !== null) this.shared.script.closed(this, this.gone.error);
  }

  /** The client pinged; uWebSockets.js has answered. A client that only pings and never reads must not fill the memory. */
  pinged(): void {
    this.ponged();
    if (this.isOpen && !this.fits(0)) this.closeSlow();
  }

  ponged(): void {
    this.hear();
    if (++this.controls <= MOST_CONTROLS || !this.isOpen) return;
    this.shared.gaveUp('control_frames', this);
    this.end(TOO_MANY_PINGS);
    // At once, as above.
    this.finish(TOO_MANY_PINGS);
  }

  ping(): void {
    this.ws?.ping();
  }

  expire(): void {
    if (!this.isOpen) return;
    // Not read, it cannot be heard.
    if (this.held !== null || this.stopped) return this.hear();
    this.shared.drop('idle_timeout');
    this.end(IDLE);
  }

  subscribe(topic: string): void {
    this.topics++;
    this.ws?.subscribe(topic);
  }

  unsubscribe(topic: string): void {
    this.topics--;
    this.ws?.unsubscribe(topic);
  }

  /** The socket is gone; nothing may be sent from here on. */
  closed(code: number, reason: string): void {
    this.ws = null;
    if (this.ending === CUT_OFF) this.shared.turn.atEnd(() => this.left(code, reason));
    else this.left(code, reason);
  }

  private left(code: number, reason: string): void {
    const { shared } = this;
    let error = this.ending?.error ?? null;
    if (this.ending === null) {
      const end = endOfClose(code, reason);
      error = end.error;
      if (end.drop !== null) shared.gaveUp(end.drop, this);
    }
    if (this.queuedBytes > 0) shared.drop('unsent');
    shared.unsubscribe(this);
    shared.unfinished.forget(this);
    // What arrived before is handled first, unless this node ended it.
    if (this.held !== null && this.ending === null) this.gone = { error };
    else shared.script.closed(this, error);
  }
}

function sendAll(ws: WebSocket<Attached>, first: Queued): void {
  for (let queued: Queued | null = first; queued !== null; queued = queued.next) ws.send(queued.data, queued.binary);
}
