/**
 * Makes new connections start in batches while they arrive faster than the process accepts them. Node.js accepts one
 * connection in each event-loop iteration, and the node writes its output once per iteration. A backend that connects
 * for each publish would therefore cause a write to every subscriber and peer for each publish.
 *
 * The batcher uses no timer and never waits for a connection that has not arrived. The event loop thus still sleeps only
 * if the kernel's queue is empty, which `BackendPort` relies on.
 */
import type { Readable } from 'node:stream';

/** A batch starts once it has this many connections, or once its first connection has waited MAX_BATCH_MS. */
export const MAX_BATCH_SIZE = 32;
export const MAX_BATCH_MS = 2;

export class ConnectionBatcher {
  /** The state is `batching` from the arrival of a connection until an iteration passes without another one. */
  private state: 'idle' | 'batching' | 'stopped' = 'idle';
  /** The paused sockets, in order of arrival. */
  private batch: Readable[] = [];
  private batchBeganAt = 0;
  /** True if a connection has arrived in this iteration. */
  private hasArrival = false;

  constructor(private readonly now: () => number) {}

  /** Resumes the socket, at once if it arrives alone, and otherwise with its batch. */
  add(socket: Readable): void {
    this.hasArrival = true;
    if (this.state === 'batching') return this.hold(socket);
    socket.resume();
    if (this.state === 'stopped') return;
    this.state = 'batching';
    setImmediate(this.endIteration);
  }

  /** Resumes the waiting sockets, and all later ones at once. */
  stop(): void {
    this.state = 'stopped';
    this.startBatch();
  }

  private hold(socket: Readable): void {
    if (this.batch.length === 0) this.batchBeganAt = this.now();
    this.batch.push(socket.pause());
  }

  /**
   * A batch must not start in `add`. A socket that has just received a 'data' listener is already scheduled to resume, so
   * it would overtake the others.
   */
  private readonly endIteration = (): void => {
    if (this.state === 'stopped') return;
    const isFull = this.batch.length >= MAX_BATCH_SIZE;
    if (!this.hasArrival || isFull || this.now() - this.batchBeganAt >= MAX_BATCH_MS) this.startBatch();
    if (this.hasArrival) setImmediate(this.endIteration);
    else this.state = 'idle';
    this.hasArrival = false;
  };

  private startBatch(): void {
    const { batch } = this;
    this.batch = [];
    for (const socket of batch) socket.resume();
  }
}
