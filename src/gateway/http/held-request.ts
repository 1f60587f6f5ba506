/**
 * A request that waits for data: a long poll, or an event stream that its adapter encodes. It counts, drains and is listed
 * like any connection, but it receives no messages from the cluster.
 */
import type { SendOutcome } from '../../core/connection.js';
import type { CloseReason } from '../close-reasons.js';
import type { HeaderList } from './response-headers.js';
import { StreamConnection } from './stream-connection.js';

export interface HeldRequestEvents {
  /** The node is closing a connection whose response has not started. The adapter must respond now. */
  interrupted(): void;
  /** The last event. */
  closed(): void;
}

const COMMENT = Buffer.from(':\n\n');

export class HeldRequest extends StreamConnection {
  private head: HeaderList = [];
  private events!: HeldRequestEvents;
  protected readonly filler = COMMENT;

  get transport(): 'sse' | 'http_stream' {
    return this.phase === 'open' ? 'sse' : 'http_stream';
  }

  accept(head: HeaderList, events: HeldRequestEvents): void {
    this.head = head;
    this.events = events;
    this.phase = 'joining';
  }

  /** Starts an event stream with its first events. */
  beginEvents(headers: HeaderList, first: Buffer): void {
    this.enqueue(first, false);
    if (!this.isOpen) return;
    this.phase = 'open';
    this.response.begin([['content-type', 'text/event-stream'], ...this.head, ...headers]);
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
