/**
 * A listener's policy for permessage-deflate (RFC 7692). uWebSockets.js does the compression, with one compressor and one
 * decompressor for all sockets. Each frame is therefore compressed on its own, and a connection needs no extra memory.
 */
import type { ServerConfig } from '../../config/schema.js';
import type { InputThrottle } from '../input-throttle.js';
import type { WriteBatcher } from '../write-batcher.js';

/** Estimated CPU cost in microseconds of compressing one message for one client, and of each byte in it. */
const MESSAGE_US = 10;
const BYTE_US = 0.01;
/** Each byte costs more in a frame of similar messages, in which the compressor finds many matches to compare. */
const JOINED_BYTE_US = 0.02;
/**
 * Maximum inflated size of the input that one client delivers at once. Deflate expands data up to 1,000 times, and a read
 * cannot be paused, so a few megabytes on the wire could otherwise block the event loop for seconds.
 */
const MAX_BURST_BYTES = 16 * 1024 * 1024;
/** Once all clients together have delivered this much in one tick, a client may deliver only two messages of the maximum size. */
const MAX_NODE_BYTES = 32 * 1024 * 1024;

export class Compression {
  private readonly minBytes: number;
  private readonly maxBurstBytes: number;
  private readonly minBurstBytes: number;
  /** The ID of the client that sent the last message, the tick of that message, and the bytes it has sent in a row. */
  private sender = '';
  private tick = 0;
  private burstBytes = 0;

  constructor(
    config: ServerConfig,
    private readonly batcher: WriteBatcher,
    private readonly throttle: InputThrottle,
  ) {
    this.minBytes = config.compressionMinBytes;
    this.minBurstBytes = 2 * config.maxPayloadBytes;
    this.maxBurstBytes = Math.max(MAX_BURST_BYTES, this.minBurstBytes);
  }

  appliesTo(data: Uint8Array): boolean {
    return data.length >= this.minBytes;
  }

  /** Adds the time to compress a message for `clients` clients to this tick's send time, which throttles publishers. */
  addCost(data: Uint8Array, clients: number): void {
    if (this.appliesTo(data)) this.batcher.addCost(clients * this.costUs(data, false));
  }

  /** Estimates the time to compress a message for one client. `isJoined` is true if it shares a frame with others. */
  costUs(data: Uint8Array, isJoined: boolean): number {
    if (isJoined) return data.length * JOINED_BYTE_US;
    return this.appliesTo(data) ? MESSAGE_US + data.length * BYTE_US : 0;
  }

  /** Counts an inflated message from a client. Returns false if the client has sent too much at once. */
  admit(clientId: string, bytes: number): boolean {
    if (clientId !== this.sender || this.tick !== this.batcher.number) this.burstBytes = 0;
    this.sender = clientId;
    this.tick = this.batcher.number;
    this.burstBytes += bytes;
    this.throttle.countInflated(bytes);
    return this.burstBytes <= (this.throttle.inflatedBytes > MAX_NODE_BYTES ? this.minBurstBytes : this.maxBurstBytes);
  }
}

/**
 * Returns the first acceptable offer in a Sec-WebSocket-Extensions header, or an empty string. The shared compressor has
 * a fixed window, but uWebSockets.js would accept `server_max_window_bits` and ignore it.
 */
export function selectOffer(header: string): string {
  const isAcceptable = (offer: string): boolean =>
    /^\s*permessage-deflate\s*(;|$)/.test(offer) && !offer.includes('server_max_window_bits');
  return header.split(',').find(isAcceptable) ?? '';
}
