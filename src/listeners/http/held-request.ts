/**
 * A request that waits for data: a long poll, or an SSE connection whose events its adapter encodes. It counts, drains and is listed
 * like any connection, but it receives no messages from the cluster.
 */
import type { SendOutcome } from '../../core/clients/connection.js';
import type { CloseReason } from '../close-reasons.js';
import type { HeldExchange, HeldExchangeEvents } from '../exchange.js';
import type { HeaderList } from './response-headers.js';
import { StreamConnection } from './stream-connection.js';

const COMMENT = Buffer.from(':\n\n');

export class HeldRequest extends StreamConnection implements HeldExchange {
  private head: HeaderList = [];
  private events!: HeldExchangeEvents;
  private isLastWritten = false;
  private hasEvents = false;
  protected readonly filler = COMMENT;

  get transport(): 'sse' | 'http_stream' {
    return this.hasEvents ? 'sse' : 'http_stream';
  }

  protected override get isLongPoll(): boolean {
    return !this.hasEvents;
  }

  accept(head: HeaderList, events: HeldExchangeEvents): void {
    this.head = head;
    this.events = events;
    this.phase = 'joining';
    this.response.pacer = this.shared.outputPacer;
  }

  beginEvents(headers: HeaderList, first: readonly Buffer[]): void {
    this.writeEvents(first);
    if (!this.isOpen) return;
    this.phase = 'open';
    this.hasEvents = true;
    this.response.begin([['content-type', 'text/event-stream'], ...this.head, ...headers]);
  }

  writeEvents(events: readonly Buffer[]): void {
    for (const event of events) this.writeMissed(event);
  }

  closeWhenFlushed(): void {
    this.isLastWritten = true;
    if (this.bufferedBytes === 0) this.close();
  }

  protected override written(): void {
    super.written();
    if (this.isLastWritten) this.closeWhenFlushed();
  }

  /** Ignores the send buffer limit. The adapter paces itself with `hasRoom`. */
  writeMissed(events: Buffer): void {
    if (this.isOpen) this.enqueue(events, false);
  }

  ping(): void {
    if (this.phase === 'open' && this.bufferedBytes === 0) this.writeMissed(COMMENT);
  }

  /** Does nothing, because the adapter limits the wait. */
  override expire(): void {}

  override end(closeReason: CloseReason): void {
    if (this.phase === 'joining' && !this.isSlow) this.events.interrupted();
    else super.end(closeReason);
  }

  protected closeFrame(): Buffer {
    return COMMENT;
  }
  protected writeMessage(): boolean {
    return false;
  }
  send(): SendOutcome {
    return 'refused';
  }
  write(): SendOutcome {
    return 'refused';
  }
}
