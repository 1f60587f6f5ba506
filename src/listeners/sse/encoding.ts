/** Encodes server-sent events (WHATWG HTML, "Server-sent events") and their IDs. */
import { formatPosition, parsePosition } from '../../core/history/log/position.js';
import type { Message, Position } from '../../core/message/message.js';

/**
 * The client's position in each channel, in request order. An entry is null if the channel has no history or the
 * position is unknown.
 */
export type ChannelPositions = readonly (Position | null)[];

const NO_POSITION = '-';

/** Formats an event ID, such as `1k2f9x-3:57,-,1k2f9x-1:3`. */
export function formatEventId(positions: ChannelPositions): string {
  return positions.map((position) => (position === null ? NO_POSITION : formatPosition(position))).join(',');
}

/** Returns null unless `text` is a valid event ID for this number of channels. */
export function parseEventId(text: string, channels: number): ChannelPositions | null {
  const parts = text.split(',');
  if (parts.length !== channels) return null;
  const positions = parts.map((part) => (part === NO_POSITION ? null : parsePosition(part)));
  return positions.some((position, i) => position === null && parts[i] !== NO_POSITION) ? null : positions;
}

/**
 * The keep-alive comment. It has no blank line, because some SSE clients report every blank line as an empty message.
 */
export const COMMENT = Buffer.from(':\n');

/** Pages cannot see comments, so a client that wants to detect a lost connection asks for events of this name. */
export const HEARTBEAT_EVENT = 'heartbeat';

/** Replaces an event ID that would not fit into the client's next request. A client that reconnects with it receives `reset`. */
export const OVERSIZED_ID = 'too-long';

export interface Event {
  /** The event type. Clients default to "message". */
  readonly event?: string;
  readonly id?: string;
  /** Reconnect delay in milliseconds. */
  readonly retry?: number;
  /**
   * Every event needs data, because some SSE clients discard the ID of an event without it. Clients receive line breaks
   * of any kind as line feeds.
   */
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

/** Caches the last encoded event, so that streams with the same event name and ID share it. */
export class MessageEvents {
  private message: Message | null = null;
  private id: string | undefined;
  private name: string | undefined;
  private event: Buffer = COMMENT;

  make(message: Message, { event, id }: Pick<Event, 'event' | 'id'>): Buffer {
    if (message === this.message && id === this.id && event === this.name) return this.event;
    const { data } = message;
    this.message = message;
    this.id = id;
    this.name = event;
    this.event = eventText({ event, id, data: Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString() });
    return this.event;
  }
}
