/**
 * One raw TCP client (node:net). The protocol is the script's: it gets the bytes as they come and frames what is delivered.
 * Everything written within one event-loop turn leaves as one write.
 *
 * How it ends: the client closes, or closes its half (`ended`): what it sent before is handled, then the script closes. This node
 * ends it (`end`): what is queued is sent. The socket is gone (`closed`): what had arrived is still handled, `on_close` comes last.
 */
import type { Socket } from 'node:net';
import type { Connection, SendOutcome } from '../../core/connection.js';
import type { Message } from '../../core/message.js';
import { ClientConnection } from '../client-connection.js';
import { type CloseReason, IDLE, SLOW_CONSUMER } from '../close-reasons.js';
import type { TcpHandler } from '../handlers.js';
import type { ListenerContext } from '../listener-context.js';

export class TcpConnection extends ClientConnection<TcpHandler> implements Connection {
  /** Bytes sent since the client was heard of. */
  bytesSinceActivity = 0;
  /** It is being given what it missed. */
  private catchesUp = false;
  private gone = false;
  private corked = false;
  private paused = false;

  constructor(
    id: string,
    remoteAddress: string,
    private readonly socket: Socket,
    shared: ListenerContext<TcpHandler>,
  ) {
    super(id, remoteAddress, shared);
  }

  get protocol(): 'socket' {
    return 'socket';
  }

  get bufferedBytes(): number {
    return this.socket.writableLength;
  }

  get isOpen(): boolean {
    return !this.gone && this.ending === null;
  }

  received(chunk: Uint8Array): void {
    // Who was closed is not heard: it has the timeout to close, too, whatever it still sends.
    if (!this.isOpen) return;
    this.hear();
    this.shared.countReceived();
    this.shared.script.received(this, chunk);
  }

  private hear(): void {
    this.lastActivityTick = this.shared.tick;
    this.bytesSinceActivity = 0;
  }

  /** The client has finished sending. */
  ended(): void {
    if (this.isOpen) this.shared.script.ended(this);
  }

  send(data: Uint8Array): SendOutcome {
    // Node.js keeps what the kernel does not take at once, and `data` is only lent.
    return this.write(Buffer.from(data));
  }

  deliver(data: Uint8Array): SendOutcome {
    if (!this.isOpen) return this.refuseClosed();
    const framed = this.shared.script.encode(this, data);
    if (framed === null) {
      this.shared.drop('encode_failed');
      return 'refused';
    }
    return this.write(Buffer.from(framed));
  }

  onMessage(message: Message, name = message.channel): boolean {
    const sent = this.usesPublishHook(name) ? this.shared.presentation.published(message) : message;
    return sent !== null && this.deliver(sent.data) === 'sent';
  }

  replay(messages: readonly Message[]): void {
    this.catchesUp = true;
    for (const message of messages) this.onMessage(message);
    this.catchesUp = false;
  }

  /** `data` is ours. */
  private write(data: Buffer): SendOutcome {
    const { socket, shared } = this;
    if (!this.isOpen) return this.refuseClosed();
    if (this.catchesUp) this.addReplayCredit(data.length);
    const outcome = this.catchesUp ? 'sent' : this.admit(data.length);
    if (outcome !== 'sent') return outcome;
    if (!this.corked) {
      this.corked = true;
      socket.cork();
      shared.turn.atEnd(this.uncork);
    }
    this.bytesSinceActivity += data.length;
    socket.write(data);
    shared.outboundBudget.gave(data.length);
    return 'sent';
  }

  private readonly uncork = (): void => {
    this.corked = false;
    this.socket.uncork();
  };

  /** Ends after what is queued; a client that is given up (slow, silent) is cut off, because it would never take the queue. */
  end(ending: CloseReason): void {
    if (!this.isOpen) return;
    this.ending = ending;
    this.lastActivityTick = this.shared.tick;
    // A slow consumer is found in the middle of a delivery, whose subscribers stay as they are.
    if (ending !== SLOW_CONSUMER) this.shared.unsubscribe(this);
    this.shared.turn.atEnd(() => {
      if (ending === SLOW_CONSUMER || ending === IDLE) this.socket.destroy();
      // What still comes is read and dropped: bytes left unread would make the kernel reset what was sent last.
      else this.socket.resume().end();
    });
  }

  /** Without a farewell. */
  cut(): void {
    this.socket.destroy();
  }

  /** One that is closed already still keeps what it has to read. */
  override cutOff(): void {
    if (this.ending === null) super.cutOff();
    else this.cut();
  }

  pause(): void {
    this.paused = true;
    this.socket.pause();
  }

  resume(): void {
    this.paused = false;
    this.socket.resume();
  }

  /** Raw TCP has no ping; what keeps a connection alive is the script's protocol. */
  ping(): void {}

  /** Silent for the whole timeout; one that was closed and did not take its last bytes in that time is cut off as well. */
  expire(): void {
    if (this.ending !== null) this.socket.destroy();
    // Not read, it cannot be heard.
    else if (this.paused) this.hear();
    else {
      this.shared.drop('idle_timeout');
      this.end(IDLE);
    }
  }

  /** The socket is gone. `error` is the network's. */
  closed(error: string | null): void {
    this.gone = true;
    if (this.socket.writableLength > 0) this.shared.drop('unsent');
    this.shared.unsubscribe(this);
    this.shared.script.closed(this, this.ending === null ? error : this.ending.error);
  }
}
