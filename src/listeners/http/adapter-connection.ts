/**
 * An adapter's client that receives frames in a streaming HTTP response. The client sends commands in separate
 * requests, which can reach any node.
 */

import type { SendOutcome } from '../../core/clients/connection.js';
import type { Message } from '../../core/message/message.js';
import type { ReplayPacing } from '../../core/ports.js';
import type { CloseReason } from '../close-reasons.js';
import type { StreamCodec } from '../handlers.js';
import { StreamConnection } from './stream-connection.js';

export class HttpStreamConnection extends StreamConnection {
  private codec!: StreamCodec;

  /** Starts the response and enables sending. */
  get transport(): 'http_stream' {
    return 'http_stream';
  }

  begin(codec: StreamCodec, head: readonly (readonly [string, string])[]): void {
    this.codec = codec;
    this.phase = 'open';
    this.response.begin([['content-type', codec.contentType], ...head]);
  }

  get replayWindow(): ReplayPacing | undefined {
    return this.adapter?.replayWindow;
  }

  protected get filler(): Buffer {
    return bufferOf(this.codec.filler);
  }

  protected writeMessage(message: Message, bounded: boolean): boolean {
    if (!this.isOpen) return this.refuseClosed() === 'sent';
    const view = this.viewOf(message.channel);
    const sent = (view ?? this.codec).published(message);
    if (sent === null) return false;
    if (this.enqueue(bufferOf(sent.data), bounded) === 'sent') return true;
    view?.dropped?.();
    return false;
  }

  send(data: Uint8Array, binary: boolean): SendOutcome {
    return this.deliver(data, binary);
  }
  override deliver(data: Uint8Array, binary: boolean, isString?: boolean): SendOutcome {
    return this.isOpen ? this.write(this.codec.sent(data, binary, isString).data) : this.refuseClosed();
  }
  write(data: Uint8Array): SendOutcome {
    // Copy `data`, which is valid only during the call.
    return this.isOpen ? this.enqueue(Buffer.from(data), true) : this.refuseClosed();
  }
  writeMissed(data: Uint8Array): void {
    if (this.isOpen) this.enqueue(bufferOf(data), false);
  }

  /** Does nothing, because the adapter sends its own pings. */
  ping(): void {}

  protected override translateClose(closeReason: CloseReason): CloseReason {
    return this.codec.closeReason(closeReason);
  }

  protected closeFrame(closeReason: CloseReason): Buffer {
    return bufferOf(this.codec.encodeClose(this.translateClose(closeReason)));
  }
}

function bufferOf({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}
