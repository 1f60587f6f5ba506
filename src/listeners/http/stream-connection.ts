/**
 * A receive-only client on a streaming HTTP response. A slow client is always disconnected, regardless of
 * `slowConsumerPolicy`, because it can reconnect and recover the missed messages.
 */

import type { FramedConnection, SendOutcome } from '../../core/clients/connection.js';
import type { Message } from '../../core/message/message.js';
import { endpointText } from '../../net/address.js';
import { ClientConnection } from '../client-connection.js';
import { type CloseReason, SLOW_CONSUMER } from '../close-reasons.js';
import { CoalescingQueue } from '../coalescing/queue.js';
import { engine } from '../engine/select.js';
import type { HttpResponse } from '../engine/types.js';
import type { WebSocketHandler } from '../handlers.js';
import type { ListenerContext } from '../listener-context.js';
import type { RetryLater } from './retry-later.js';
import { StreamingResponse } from './streaming-response.js';

/** Describes a stream that this node has ended without a close frame. */
const ABORTED: CloseReason = { code: 1006, reason: 'the stream was aborted', error: null };

export abstract class StreamConnection extends ClientConnection<WebSocketHandler> implements FramedConnection {
  readonly bytesSinceActivity = 0;
  protected readonly response: StreamingResponse;
  /** `asked`: waiting for the handler's decision. `joining`: accepted, but the response has not started. */
  protected phase: 'asked' | 'joining' | 'open' | 'over' = 'asked';
  private retryLater: RetryLater | null = null;
  /** True during `onCoalescedMessage`. */
  private isCoalescing = false;
  private isCut = false;

  constructor(
    id: string,
    remoteAddress: string,
    res: HttpResponse,
    shared: ListenerContext<WebSocketHandler>,
    private readonly onClosed: () => void,
  ) {
    super(id, remoteAddress, shared, { ...shared.sendLimit, skip: false });
    if (!shared.proxies.none) this.peerAddress = endpointText(engine().peerOf(res));
    this.response = new StreamingResponse(
      res,
      shared.batcher,
      () => this.filler,
      () => this.written(),
    );
    res.onAborted(() => this.cleanUp());
  }

  /** A no-op frame. */
  protected abstract readonly filler: Buffer;
  /** Returns the final frame, which carries the close reason. */
  protected abstract closeFrame(closeReason: CloseReason): Buffer;

  /** Writes a message and returns false on failure. The send buffer limit applies only if `bounded` is true. */
  protected abstract writeMessage(message: Message, bounded: boolean): boolean;
  abstract write(data: Uint8Array, binary: boolean): SendOutcome;
  abstract writeMissed(data: Uint8Array, binary: boolean): void;
  abstract ping(): void;

  /** Scripts see a stream as a client of the WebSocket listener. */
  get protocol(): 'websocket' {
    return 'websocket';
  }
  get bufferedBytes(): number {
    return this.phase === 'over' ? 0 : this.response.bufferedBytes;
  }
  override get socketBufferedBytes(): number {
    return this.response.ownBytes;
  }
  get sharedBuffers(): readonly Buffer[] {
    return this.response.sharedBuffers;
  }
  get isOpen(): boolean {
    return (this.phase === 'joining' || this.phase === 'open') && this.closeReason === null;
  }
  get isPending(): boolean {
    return this.phase === 'asked';
  }

  onMessage(message: Message): boolean {
    return this.writeMessage(message, true);
  }
  override onCoalescedMessage(message: Message): boolean {
    this.isCoalescing = true;
    try {
      return this.onMessage(message);
    } finally {
      this.isCoalescing = false;
    }
  }
  replay(messages: readonly Message[]): boolean {
    for (const message of messages) this.writeMessage(message, false);
    return true;
  }
  deliver(data: Uint8Array, binary: boolean): SendOutcome {
    return this.send(data, binary);
  }

  /** Calls the listener's handler unless the node is overloaded or the client leaves first. */
  whenAdmitted(request: unknown, retryLater: RetryLater, callHandler: () => void): void {
    this.retryLater = retryLater;
    this.shared.admit(request, {
      isCancelled: () => !this.isPending,
      start: () => this.shared.callHandler(() => this.isPending && callHandler()),
      refuse: () => this.cut('This server is overloaded.'),
    });
  }

  /** A write counts as activity, so the next keep-alive follows half an idle timeout later. */
  protected written(): void {
    this.lastActivityTick = this.shared.tick;
  }

  protected enqueue(chunk: Buffer, bounded: boolean): SendOutcome {
    const { response, shared } = this;
    if (!bounded) this.addReplayCredit(chunk.length);
    else if (this.admit(chunk.length) !== 'sent') return 'slow_consumer';
    if (this.isCoalescing && this.phase === 'open' && response.bufferedBytes === 0) {
      response.coalesced ??= new CoalescingQueue(this, shared.coalescing, shared.maxBufferedBytes);
      if (response.coalesced.fits(chunk.length)) {
        response.coalesced.add({ data: chunk, binary: false });
        return 'sent';
      }
    }
    const delayedBytes = response.coalesced?.bytes ?? 0;
    // The node has delayed these bytes, so they must not make the client exceed its limit in this tick.
    this.addReplayCredit(delayedBytes);
    response.add(chunk);
    shared.outboundBudget.recordWrite(delayedBytes + chunk.length);
    return 'sent';
  }

  protected override flushEarly(): void {
    this.response.flushEarly();
  }

  writeCoalesced(): void {
    this.response.takeCoalesced();
    this.response.flush();
    this.shared.outboundBudget.recordWrite(this.bufferedBytes);
  }

  /** Returns false, because the stream's request or codec determines the message format. */
  override usesPublishHook(): boolean {
    return false;
  }

  /** Refuses a stream whose authorization or subscriptions did not complete within the idle timeout. */
  expire(): void {
    if (this.phase === 'open') return;
    this.shared.recordClientDrop('handshake_timeout', this);
    this.cut('The handshake timed out.');
  }
  /** Does nothing, because a stream has no input. */
  pause(): void {}
  resume(): void {}

  /** Closes the stream at the end of the tick, after earlier messages. */
  end(closeReason: CloseReason): void {
    if (this.closeReason !== null || this.phase === 'over') return;
    this.closeReason = closeReason;
    // A slow consumer is detected during a delivery, when the subscriber set must not change.
    if (closeReason !== SLOW_CONSUMER) this.shared.unsubscribe(this);
    this.shared.batcher.atEnd(() => this.finish(closeReason));
  }

  private finish(closeReason: CloseReason): void {
    if (this.phase !== 'open' || closeReason === SLOW_CONSUMER) return this.cut();
    if (this.response.coalesced?.isEmpty === false) this.writeCoalesced();
    const { bufferedBytes } = this;
    if (bufferedBytes > 0 && !this.shared.outboundBudget.reserveForClose(bufferedBytes)) return this.cut();
    this.response.add(this.closeFrame(closeReason));
    this.response.end();
    this.cleanUp();
  }

  /** Ends the stream so that the client retries. A response that has started is aborted. */
  cut(reason = 'The stream was closed before it started.'): void {
    if (this.phase === 'over') return;
    this.isCut = true;
    if (this.phase === 'open' || this.retryLater === null) this.response.abort();
    else this.retryLater(reason);
    this.cleanUp();
  }

  /** Cleans up after the response has ended. */
  cleanUp(): void {
    const { phase } = this;
    if (phase === 'over') return;
    this.phase = 'over';
    this.response.markEnded();
    this.shared.unsubscribe(this);
    this.onClosed();
    // If the handler has not decided yet, it releases its own state when it decides.
    if (phase === 'asked') return;
    this.reportDisconnect(null, this.closeReason ?? (this.isCut ? ABORTED : null));
    this.shared.callHandler(() => this.shared.script.closed(this, this.closeReason?.error ?? null));
  }
}

/**
 * Returns a function that removes a connection from its table. A closure in the request handler would retain the request's
 * headers and body for as long as the connection lives.
 */
export function remover(connections: Map<string, unknown>, id: string): () => void {
  return () => void connections.delete(id);
}
