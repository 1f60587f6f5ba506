/**
 * Keeps the recently used durable streams in memory. A stream with unsynced changes, waiting requests or work in progress
 * is never evicted, and eviction runs only between ticks, so a caller can keep a stream until it returns.
 */

import type { Tuning } from '../../mesh-options.js';
import { Fifo } from '../../util/fifo.js';
import { DurableStream, type StreamDeps } from './durable-stream.js';

/** The approximate memory of a cached stream with its leader state. */
const STREAM_BYTES = 1500;
/** The share of `historyBytes` that the cache may use. */
const SHARE = 0.25;

export class StreamCache {
  /** Called before a stream is evicted. It can prevent the eviction by changing the stream. */
  evicting: (stream: DurableStream) => void = () => {};
  private readonly byName = new Map<string, DurableStream>();
  /** The streams in the order in which they are considered for eviction. */
  private readonly queue = new Fifo<DurableStream>();
  private readonly capacity: number;
  /** The number of streams that the next eviction considers. Each loaded stream adds to it. */
  private budget = 0;

  constructor(
    private readonly deps: StreamDeps,
    { historyBytes, durableCacheStreams }: Pick<Tuning, 'historyBytes' | 'durableCacheStreams'>,
  ) {
    this.capacity = Math.min(durableCacheStreams, Math.ceil((SHARE * historyBytes) / STREAM_BYTES));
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
    this.queue.push(stream);
    if (this.byName.size <= this.capacity) return stream;
    if (this.budget === 0) this.deps.clock.defer(() => this.evict());
    this.budget += 4;
    return stream;
  }

  /** Evicts the streams that exceed the capacity, as far as they are idle. */
  trim(): void {
    this.budget = 2 * this.queue.length;
    this.evict();
  }

  private evict(): void {
    const { queue, byName } = this;
    for (let left = this.budget; left > 0 && byName.size > this.capacity; left--) {
      const stream = queue.shift()!;
      if (!stream.isUsed && isIdle(stream)) this.evicting(stream);
      if (!stream.isUsed && isIdle(stream)) byName.delete(stream.name);
      else queue.push(stream);
      stream.isUsed = false;
    }
    this.budget = 0;
  }
}

function isIdle(stream: DurableStream): boolean {
  const { pins, undelivered, waitingForLeader, leaderState, lastOffset } = stream;
  if (pins > 0 || undelivered > 0 || waitingForLeader !== null || stream.hasUnsyncedChanges) return false;
  return leaderState?.isIdle(lastOffset) ?? true;
}
