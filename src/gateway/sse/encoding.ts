/** Server-sent events as text (WHATWG HTML, "Server-sent events"), and the ids by which a client comes back. */
import { formatPosition, parsePosition } from '../../core/history/position.js';
import type { Message, Position } from '../../core/message.js';

/** Where a client is on each channel that it asked for, in that order; null: the channel has no history, or nobody knows. */
export type ChannelPositions = readonly (Position | null)[];

const NOWHERE = '-';

/** `1k2f9x-3:57,-,1k2f9x-1:3` */
export function formatPlaces(places: ChannelPositions): string {
  return places.map((place) => (place === null ? NOWHERE : formatPosition(place))).join(',');
}

/** Null for a text that is no id of a stream with so many channels. */
export function parsePlaces(text: string, channels: number): ChannelPositions | null {
  const parts = text.split(',');
  if (parts.length !== channels) return null;
  const places = parts.map((part) => (part === NOWHERE ? null : parsePosition(part)));
  return places.some((place, i) => place === null && parts[i] !== NOWHERE) ? null : places;
}

/** The keep-alive. It has no blank line, because some readers report every blank line as an empty message. */
export const COMMENT = Buffer.from(':\n');

/** Replaces an event ID that would not fit into the client's next request. A client that reconnects with it receives `reset`. */
export const OVERSIZED_ID = 'too-long';

export interface Event {
  /** The name that a page listens for; "message" without one. */
  readonly event?: string;
  readonly id?: string;
  /** Milliseconds until a client comes back. */
  readonly retry?: number;
  /** Every event needs data: some readers discard the ID of an event without it. Line breaks of any kind arrive as "\n". */
  readonly data: string;
}

export function eventText({ event, id, retry, data }: Event): Buffer {
  let text = '';
  if (event !== undefined) text += `event: ${event}\n`;
  if (id !== undefined) text += `id: ${id}\n`;
  if (retry !== undefined) text += `retry: ${retry}\n`;
  text += `data: ${data.replace(/\r\n|\r|\n/g, '\ndata: ')}\n`;
  return Buffer.from(`${text}\n`);
}

/** Makes the event of a message once for all streams that have the same id. */
export class MessageEvents {
  private message: Message | null = null;
  private id: string | undefined;
  private event: Buffer = COMMENT;

  make(message: Message, id: string | undefined): Buffer {
    if (message === this.message && id === this.id) return this.event;
    const { data } = message;
    this.message = message;
    this.id = id;
    this.event = eventText({ id, data: Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString() });
    return this.event;
  }
}
