/**
 * Keeps the recently used durable streams in memory. A stream with unsynced changes, waiting requests or work in progress
 * is never evicted, and eviction runs only between ticks, so a caller can keep a stream until it returns.
 *
 * Once the cache is full, most loaded streams stay only briefly. A scan of more channels than fit therefore leaves most
 * of the cache intact, and its streams are collected in V8's young generation. A busy channel soon gets a lasting place.
 */

import type { Tuning } from '../../../mesh-options.js';
import { Fifo } from '../../../util/fifo.js';
import { DurableStream, type StreamDeps } from './channel-replica.js';

/** The approximate memory of a cached stream with its leader state. */
const STREAM_BYTES = 1500;
/** The share of `historyBytes` that the cache may use. */
const SHARE = 0.25;
/** The share of the cache for the streams that stay briefly, and its maximum size. */
const BRIEF_SHARE = 1 / 16;
const MAX_BRIEF_STREAMS = 512;
/** In a full cache, one in this many loaded streams gets a lasting place at once. */
const ADMISSION_INTERVAL = 16;

export class StreamCache {
  /** Called before a stream is evicted. It can prevent the eviction by changing the stream. */
  evicting: (stream: DurableStream) => void = () => {};
  private readonly byName = new Map<string, DurableStream>();
  /** The streams in the order in which they are considered for eviction. */
  private readonly queue = new Fifo<DurableStream>();
  private readonly capacity: number;
  /** The streams that stay briefly, oldest first. They are not in `queue`. */
  private readonly brief = new Fifo<DurableStream>();
  private readonly briefCapacity: number;
  private loads = 0;
  /** The number of streams that the next eviction considers. Each loaded stream adds to it. */
  private budget = 0;

  constructor(
    private readonly deps: StreamDeps,
    { historyBytes, durableCacheStreams }: Pick<Tuning, 'historyBytes' | 'durableCacheStreams'>,
  ) {
    const streams = Math.min(durableCacheStreams, Math.ceil((SHARE * historyBytes) / STREAM_BYTES));
    this.briefCapacity = Math.min(MAX_BRIEF_STREAMS, Math.floor(BRIEF_SHARE * streams));
    this.capacity = streams - this.briefCapacity;
  }

  get bytes(): number {
    return this.byName.size * STREAM_BYTES;
  }

  values(): IterableIterator<DurableStream> {
    return this.byName.values();
  }

  /** Returns the stream only if it is in memory. */
  find(name: string): DurableStream | undefined {
    return this.byName.get(name);
  }

  /** Returns the stream, and reads its head from the store if necessary. Its term is 0 if it is not stored. */
  get(name: string): DurableStream {
    let stream = this.byName.get(name);
    if (stream !== undefined) {
      stream.isUsed = true;
      return stream;
    }
    stream = new DurableStream(name, this.deps);
    this.byName.set(name, stream);
    const isFull = this.queue.length >= this.capacity;
    if (isFull && ++this.loads % ADMISSION_INTERVAL !== 0) this.brief.push(stream);
    else this.queue.push(stream);
    if (!isFull) return stream;
    if (this.budget === 0) this.deps.clock.defer(() => this.evict());
    this.budget += 4;
    return stream;
  }

  /** Evicts the streams that exceed the capacity, as far as they are idle. */
  trim(): void {
    this.budget = 2 * this.byName.size;
    this.evict();
  }

  private evict(): void {
    const { queue, brief } = this;
    while (brief.length > this.briefCapacity) {
      const stream = brief.shift()!;
      if (!this.evictIfIdle(stream)) queue.push(stream);
    }
    for (let left = this.budget; left > 0 && queue.length > this.capacity; left--) {
      const stream = queue.shift()!;
      if (stream.isUsed || !this.evictIfIdle(stream)) queue.push(stream);
      stream.isUsed = false;
    }
    this.budget = 0;
  }

  private evictIfIdle(stream: DurableStream): boolean {
    if (isIdle(stream)) this.evicting(stream);
    return isIdle(stream) && this.byName.delete(stream.name);
  }
}

function isIdle(stream: DurableStream): boolean {
  const { pins, undelivered, waitingForLeader, leaderState, lastOffset } = stream;
  if (pins > 0 || undelivered > 0 || waitingForLeader !== null || stream.hasUnsyncedChanges) return false;
  return leaderState?.isIdle(lastOffset) ?? true;
}
