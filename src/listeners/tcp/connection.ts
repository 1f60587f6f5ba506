/**
 * A TCP client, whose framing the script defines. Writes within one tick are combined.
 *
 * After a half-close (`ended`), the script handles the remaining input and closes. A server-side close (`end`) flushes
 * queued output first. After the socket closes (`closed`), received input is still handled, and `on_close` runs last.
 */

import type { Socket } from 'node:net';
import type { Connection, SendOutcome } from '../../core/clients/connection.js';
import type { Message } from '../../core/message/message.js';
import { abortSocket } from '../../net/abort-socket.js';
import { retainedBytes } from '../../runtime/retained.js';
import { ClientConnection } from '../client-connection.js';
import { CHANGE_NOT_ENCODED, type CloseReason, IDLE, SLOW_CONSUMER } from '../close-reasons.js';
import type { TcpHandler } from '../handlers.js';
import type { ListenerContext } from '../listener-context.js';

export class TcpConnection extends ClientConnection<TcpHandler> implements Connection {
  /** Bytes sent to the client since its last activity. */
  bytesSinceActivity = 0;
  /** True during a history replay. */
  private replaying = false;
  private socketClosed = false;
  /** True if the client closed its side first. This node then closes too, but is not the cause. */
  private endedByClient = false;
  private corked = false;
  /** True if the socket still buffered output of an earlier tick when it was corked. */
  private hasBacklog = false;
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

  get transport(): 'tcp' {
    return 'tcp';
  }

  get bufferedBytes(): number {
    return this.socket.writableLength;
  }

  get isOpen(): boolean {
    return !this.socketClosed && this.closeReason === null;
  }

  received(chunk: Uint8Array): void {
    // Input after a close does not count as activity, so the client must finish closing within the idle timeout.
    if (!this.isOpen) return;
    this.recordActivity();
    this.shared.countReceived();
    this.shared.script.received(this, chunk);
  }

  private recordActivity(): void {
    this.lastActivityTick = this.shared.tick;
    this.bytesSinceActivity = 0;
  }

  /** Handles a half-close by the client. */
  ended(): void {
    if (!this.isOpen) return;
    this.endedByClient = true;
    this.shared.script.ended(this);
  }

  send(data: Uint8Array): SendOutcome {
    // Copy `data`, because Node.js may buffer it after this call returns.
    return this.write(Buffer.from(data));
  }

  deliver(data: Uint8Array): SendOutcome {
    const outcome = this.writeFramed(data);
    return outcome === 'skipped' ? 'refused' : outcome;
  }

  private writeFramed(data: Uint8Array): SendOutcome | 'skipped' {
    if (!this.isOpen) return this.refuseClosed();
    const framed = this.shared.script.encode(this, data);
    if (framed === null || framed === 'skipped') {
      this.shared.drop('encode_failed');
      return framed ?? 'refused';
    }
    return this.write(Buffer.from(framed));
  }

  onMessage(message: Message, name = message.channel): boolean {
    if (this.dropAfterGap(message, name)) return false;
    const outcome = this.writeMessage(message, name);
    if (outcome === 'dropped') this.dropped(message, name);
    return outcome === 'sent';
  }

  private writeMessage(message: Message, name: string): SendOutcome | 'skipped' {
    const { start, format } = this.recordOf(name);
    const sent = format === 'script' ? this.shared.publishHook.published(message) : message;
    if (sent === null && this.shared.isSkipped(message)) return 'skipped';
    const outcome = sent === null ? 'refused' : this.writeFramed(sent.data);
    const hasFailed = outcome === 'refused' || (outcome === 'skipped' && start === 'map');
    if (!hasFailed) return outcome;
    if (this.replaying) return 'refused';
    // The client would not notice the missing change. The subscribers must not change during a delivery.
    if (sent !== null && start === 'map') this.shared.batcher.atEnd(() => this.end(CHANGE_NOT_ENCODED));
    else this.notFormatted(message, name);
    return 'refused';
  }

  replay(messages: readonly Message[]): boolean {
    let isComplete = true;
    this.replaying = true;
    for (const message of messages) {
      const outcome = this.writeMessage(message, message.channel);
      if (outcome !== 'sent' && outcome !== 'skipped') isComplete = false;
    }
    this.replaying = false;
    return isComplete;
  }

  /** Takes ownership of `data`. */
  private write(data: Buffer): SendOutcome {
    const { socket, shared } = this;
    if (!this.isOpen) return this.refuseClosed();
    if (this.replaying) this.addReplayCredit(data.length);
    const outcome = this.replaying ? 'sent' : this.admit(data.length);
    if (outcome !== 'sent') return outcome;
    if (!this.corked) {
      this.corked = true;
      this.hasBacklog = socket.writableLength > 0;
      socket.cork();
      shared.batcher.atEnd(this.uncork);
    }
    this.bytesSinceActivity += data.length;
    socket.write(this.hasBacklog ? retainedBytes(data) : data);
    shared.outboundBudget.recordWrite(data.length);
    return 'sent';
  }

  protected override flushEarly(): void {
    if (this.corked && !this.hasBacklog) this.uncork();
  }

  private readonly uncork = (): void => {
    this.corked = false;
    this.socket.uncork();
  };

  /** Closes after flushing queued output. Slow and idle clients are aborted, because they would never read it. */
  end(closeReason: CloseReason): void {
    if (!this.isOpen) return;
    this.closeReason = closeReason;
    this.lastActivityTick = this.shared.tick;
    // A slow consumer is detected during a delivery, when the subscriber set must not change.
    if (closeReason !== SLOW_CONSUMER) this.shared.unsubscribe(this);
    this.shared.batcher.atEnd(() => {
      if (closeReason === SLOW_CONSUMER || closeReason === IDLE) abortSocket(this.socket);
      // Keep reading and discarding input. Unread bytes would make the kernel send a reset and lose the final output.
      else this.socket.resume().end();
    });
  }

  /** Closes immediately and discards queued output. */
  cut(): void {
    this.socket.destroy();
  }

  /** Also aborts a closing connection, which may still have buffered output. */
  override evict(): void {
    if (this.closeReason === null) super.evict();
    else abortSocket(this.socket);
  }

  pause(): void {
    this.paused = true;
    this.socket.pause();
  }

  resume(): void {
    this.paused = false;
    this.socket.resume();
  }

  /** Does nothing, because keep-alives are part of the script's protocol. */
  ping(): void {}

  /** Closes an idle client, or aborts one that did not finish closing within the timeout. */
  expire(): void {
    if (this.closeReason !== null) abortSocket(this.socket);
    // A paused connection cannot show activity.
    else if (this.paused) this.recordActivity();
    else {
      this.shared.drop('idle_timeout');
      this.end(IDLE);
    }
  }

  /** Cleans up after the socket has closed. `error` is the network error, if any. */
  closed(error: string | null): void {
    this.socketClosed = true;
    if (this.socket.writableLength > 0) this.shared.drop('unsent');
    this.shared.unsubscribe(this);
    this.reportDisconnect(error, this.endedByClient ? null : this.closeReason);
    this.shared.script.closed(this, this.closeReason === null ? error : this.closeReason.error);
  }
}
