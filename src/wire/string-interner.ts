/**
 * Texts as they come again and again, from one peer or from back ends: channels and epochs. Each is decoded and checked once and then
 * found by its bytes: no text decoding per message, and the same string object each time, whose hash the engine has already computed
 * for the maps that it is looked up in.
 */
import { validateChannelName } from '../core/channel-name.js';
import { channelOfPresenceStream } from '../core/presence-stream-name.js';
import { type ByteReader, MalformedBatch } from './protobuf.js';

/** Power of two. 4096 names of 1,024 bytes at most are 4 MB. */
const SLOTS = 4096;
/** Longer texts are none that come again. */
const LONGEST = 1024;

export class StringInterner {
  private readonly slots: (string | undefined)[] = new Array(SLOTS);

  /** `problemOf` says why a text cannot be one of these; null: it can. */
  constructor(private readonly problemOf: (text: string) => string | null) {}

  /** The text in `bytes` from `start` to `end`. Throws MalformedBatch for what cannot be one. */
  read(bytes: Buffer, start: number, end: number): string {
    let hash = 0x811c9dc5;
    for (let i = start; i < end; i++) hash = Math.imul(hash ^ bytes[i], 0x01000193);
    const slot = (hash ^ (hash >>> 15)) & (SLOTS - 1);
    const known = this.slots[slot];
    if (known !== undefined && same(known, bytes, start, end)) return known;
    const text = bytes.toString('utf8', start, end);
    const problem = this.problemOf(text);
    if (problem !== null) throw new MalformedBatch(problem);
    // A character for each byte: it is ASCII, and `same` can compare it.
    if (text.length === end - start && text.length <= LONGEST) this.slots[slot] = text;
    return text;
  }

  /** The next text of a message. */
  next(from: ByteReader): string {
    const stop = from.span();
    const text = this.read(from.bytes, from.at, stop);
    from.at = stop;
    return text;
  }
}

/** Channels, and the hidden ones of their presence. */
export class ChannelInterner extends StringInterner {
  readonly epochs = new StringInterner(() => null);

  constructor() {
    super((text) => validateChannelName(channelOfPresenceStream(text) ?? text));
  }
}

function same(known: string, bytes: Uint8Array, start: number, end: number): boolean {
  const length = end - start;
  if (known.length !== length) return false;
  for (let i = 0; i < length; i++) if (known.charCodeAt(i) !== bytes[start + i]) return false;
  return true;
}
