/** Encodes the publications of one subscription as Fossil deltas, each against the publication that the client received before it. */
import { isUtf8 } from 'node:buffer';
import { createDelta } from 'fossil-delta';
import type { ChannelView } from '../../../core/connection.js';
import type { Message } from '../../../core/message.js';
import type { ProtocolCodec } from './codec.js';
import type { Fields } from './frames.js';
import { jsonOf, Payload } from './payload.js';
import { publicationOf } from './publication.js';

/** Larger payloads are sent in full, because computing a delta blocks the event loop. */
const MAX_DELTA_BYTES = 262_144;

/** The frames of the publication that is being delivered, by format and base. Subscribers with the same base share one delta. */
let current: Message | null = null;
const frames = new Map<ProtocolCodec, Map<Message | null, Message>>();

export class DeltaEncoder implements ChannelView {
  private base: Message | null = null;

  constructor(private readonly format: ProtocolCodec) {}

  wants(): boolean {
    return true;
  }

  published(message: Message): Message {
    const { format, base } = this;
    if (message !== current) frames.clear();
    current = message;
    const byBase = frames.get(format) ?? new Map<Message | null, Message>();
    frames.set(format, byBase);
    let frame = byBase.get(base);
    if (frame === undefined) {
      const data = format.write({ push: { channel: message.channel, pub: this.encode(message) } });
      frame = { ...message, data, binary: format.binary };
      byBase.set(base, frame);
    }
    this.base = message;
    return frame;
  }

  dropped(): void {
    this.base = null;
  }

  /** Returns the next publication for the client. It is sent in full if it is the first one or a delta would not be smaller. */
  encode(message: Message): Fields {
    const target = this.bytesOf(message);
    const delta = this.base === null ? null : this.deltaOf(this.bytesOf(this.base), target);
    this.base = message;
    const bytes = delta ?? target;
    // In the JSON format, both deltas and full payloads travel as strings.
    const data = this.format.binary ? new Payload(bytes, true) : Buffer.from(bytes).toString();
    return { ...publicationOf(message), data, delta: delta === null ? undefined : true };
  }

  private deltaOf(source: Uint8Array, target: Uint8Array): Uint8Array | null {
    if (source.length > MAX_DELTA_BYTES || target.length > MAX_DELTA_BYTES) return null;
    const delta = createDelta(source, target);
    // A delta can split a multibyte character, and a JSON string cannot carry the pieces.
    return delta.length < target.length && (this.format.binary || isUtf8(delta)) ? delta : null;
  }

  /** Returns the payload as the client stores it. */
  private bytesOf({ data, binary }: Message): Uint8Array {
    if (this.format.binary) return new Uint8Array(data.buffer, data.byteOffset, data.length);
    return utf8.encode(jsonOf(data, binary));
  }
}

const utf8 = new TextEncoder();
