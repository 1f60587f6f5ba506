/** A client of an adapter that hears by an HTTP answer, frame after frame, and speaks by requests of its own, which may come to any node. */
import type { SendOutcome } from '../../core/connection.js';
import type { Message } from '../../core/message.js';
import type { CloseReason } from '../close-reasons.js';
import type { StreamIdiom } from '../handlers.js';
import { StreamConnection } from './stream-connection.js';

export class HttpStreamConnection extends StreamConnection {
  private idiom!: StreamIdiom;

  /** From here on it may be sent something. */
  begin(idiom: StreamIdiom, head: readonly (readonly [string, string])[]): void {
    this.idiom = idiom;
    this.phase = 'open';
    this.response.begin([['content-type', idiom.contentType], ...head]);
  }

  protected get filler(): Buffer {
    return bufferOf(this.idiom.filler);
  }

  protected give(message: Message, bounded: boolean): boolean {
    if (!this.isOpen) return this.refuseClosed() === 'sent';
    const view = this.views?.get(message.channel);
    const sent = (view ?? this.idiom).published(message);
    if (sent === null) return false;
    if (this.put(bufferOf(sent.data), bounded) === 'sent') return true;
    view?.dropped?.();
    return false;
  }

  send(data: Uint8Array, binary: boolean): SendOutcome {
    return this.isOpen ? this.write(this.idiom.sent(data, binary).data) : this.refuseClosed();
  }
  write(data: Uint8Array): SendOutcome {
    // A copy, because `data` is lent.
    return this.isOpen ? this.put(Buffer.from(data), true) : this.refuseClosed();
  }
  writeMissed(data: Uint8Array): void {
    if (this.isOpen) this.put(bufferOf(data), false);
  }

  /** Its adapter does that. */
  ping(): void {}

  protected farewell(ending: CloseReason): Buffer {
    return bufferOf(this.idiom.farewell(this.idiom.ending(ending)));
  }
}

function bufferOf({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}
