/**
 * Runs the callbacks of each connection one at a time, in arrival order. Events are queued while a callback is
 * suspended. At the queue limit, reading from the client pauses. At twice the limit, the client is disconnected. A
 * connection that has used its share of an event-loop iteration (see callback-throttle.ts) is paused and continues in a
 * later one.
 */
import { clientFields, recordDrop } from '../core/drop-reasons.js';
import { CallbackThrottle, PACE } from './callback-throttle.js';
import type { ConnectionState, QueuedEvent } from './connection-state.js';
import type { ScriptHost } from './host.js';
import type { Scheduler } from './scheduler.js';
import type { ScriptOptions } from './script-options.js';

/** The limit on queued bytes is a few maximum-size messages, but at least this much. */
const MIN_PENDING_BYTES = 1024 * 1024;
const LARGEST_MESSAGES = 4;

export class CallbackQueue {
  private readonly pace: CallbackThrottle;
  private readonly pendingBytes: number;

  constructor(
    private readonly scheduler: Scheduler<ConnectionState>,
    private readonly options: Pick<ScriptOptions, 'pendingMessages' | 'maxPayloadBytes' | 'pace'>,
    private readonly host: ScriptHost,
    /** Starts the callback for a queued event. Leaves `busy` set unless the callback has already finished. */
    private readonly run: (state: ConnectionState, pending: QueuedEvent) => void,
  ) {
    this.pace = new CallbackThrottle((state) => this.next(state), options.pace ?? PACE);
    this.pendingBytes = Math.max(MIN_PENDING_BYTES, LARGEST_MESSAGES * options.maxPayloadBytes);
  }

  /** Returns true if a callback for this connection may start immediately. */
  free(state: ConnectionState): boolean {
    return (
      !state.busy && !state.draining && state.queue === null && this.scheduler.running === null && this.pace.may(state)
    );
  }

  /** Returns true if another packet of the current batch may be handled in this event-loop iteration. */
  mayGoOn(state: ConnectionState): boolean {
    return this.pace.may(state);
  }

  /** Queues an event that cannot be handled immediately. */
  add(state: ConnectionState, pending: QueuedEvent): void {
    state.queue ??= [];
    state.queue.push(pending);
    if (pending.kind === 'message') state.queuedBytes += pending.payload.length;
    if (pending.kind !== 'closed' && pending.kind !== 'ended') this.bound(state);
    if (!state.busy) this.scheduler.later(() => this.next(state));
  }

  /** Queues the bytes in a TCP client's `framing` buffer. One entry represents all consecutive chunks. */
  addBytes(state: ConnectionState): void {
    if (state.queue?.[state.queue.length - 1]?.kind !== 'bytes') this.add(state, { kind: 'bytes' });
    else this.bound(state);
  }

  /** Puts the packets left over from a batch at the front of the queue. */
  again(state: ConnectionState): void {
    state.queue ??= [];
    if (state.queue[0]?.kind !== 'bytes') state.queue.unshift({ kind: 'bytes' });
  }

  /** Marks the connection's callback as finished and starts the next one. */
  ended(state: ConnectionState): void {
    state.busy = false;
    if (state.queue !== null || state.paused) this.next(state);
  }

  /** Runs queued events until a callback suspends or the connection has used its share of this iteration. */
  next(state: ConnectionState): void {
    if (state.draining) return;
    state.draining = true;
    while (!state.busy && state.queue !== null) {
      if (state.queue.length > 0 && !this.pace.may(state)) {
        this.pace.queue(state);
        this.pause(state);
        break;
      }
      const pending = state.queue.shift();
      if (pending === undefined) state.queue = null;
      else {
        if (pending.kind === 'message') state.queuedBytes -= pending.payload.length;
        this.run(state, pending);
      }
    }
    state.draining = false;
    this.noteBytes(state);
    if (state.paused && state.queue === null) {
      state.paused = false;
      if (!state.closed) state.connection.resume();
    }
  }

  private pause(state: ConnectionState): void {
    if (state.paused) return;
    state.paused = true;
    state.connection.pause();
  }

  /** Reports the connection's queued and partial-packet bytes to the inbound budget, and returns their number. */
  noteBytes(state: ConnectionState): number {
    const bytes = state.queuedBytes + (state.framing?.length ?? 0);
    this.host.unfinished?.keeps(state, state.closed ? 0 : bytes);
    return bytes;
  }

  private bound(state: ConnectionState): void {
    const { pendingMessages } = this.options;
    const messages = state.queue?.length ?? 0;
    const bytes = this.noteBytes(state);
    if (messages < pendingMessages && bytes < this.pendingBytes) return;
    if (!state.paused) {
      this.host.meter.count('lua_pauses_total');
      this.pause(state);
    } else if (messages >= 2 * pendingMessages + 16 || bytes >= 2 * this.pendingBytes) {
      if (state.connection.isOpen) {
        recordDrop(this.host, 'pending_messages', clientFields(state.connection));
        state.refuse(1013, 'too many messages while a callback waits');
      }
    }
  }
}
