/**
 * Callbacks of one connection never overlap and keep the order of arrival. While one waits, what comes next is queued. Past the
 * bound reading from that client pauses, and past twice the bound the client is closed. A connection that has had its part of
 * an event-loop turn (callback-throttle.ts) goes on in a later one, and is not read meanwhile.
 */
import { clientFields, recordDrop } from '../core/drop-reasons.js';
import { CallbackThrottle, PACE } from './callback-throttle.js';
import type { ConnectionState, QueuedEvent } from './connection-state.js';
import type { ScriptHost } from './host.js';
import type { Scheduler } from './scheduler.js';
import type { ScriptOptions } from './script-options.js';

/** Bound of the bytes that wait: for some of the largest messages, and never less than this. */
const MIN_PENDING_BYTES = 1024 * 1024;
const LARGEST_MESSAGES = 4;

export class CallbackQueue {
  private readonly pace: CallbackThrottle;
  private readonly pendingBytes: number;

  constructor(
    private readonly scheduler: Scheduler<ConnectionState>,
    private readonly options: Pick<ScriptOptions, 'pendingMessages' | 'maxPayloadBytes' | 'pace'>,
    private readonly host: ScriptHost,
    /** Starts the callback of one pending thing; it sets `busy` unless the callback has ended already. */
    private readonly run: (state: ConnectionState, pending: QueuedEvent) => void,
  ) {
    this.pace = new CallbackThrottle((state) => this.next(state), options.pace ?? PACE);
    this.pendingBytes = Math.max(MIN_PENDING_BYTES, LARGEST_MESSAGES * options.maxPayloadBytes);
  }

  /** Whether a callback of this connection may start at once. */
  free(state: ConnectionState): boolean {
    return (
      !state.busy && !state.draining && state.queue === null && this.scheduler.running === null && this.pace.may(state)
    );
  }

  /** Whether one more packet of a round may be handled in this turn. */
  mayGoOn(state: ConnectionState): boolean {
    return this.pace.may(state);
  }

  /** Queues what may not start at once. */
  add(state: ConnectionState, pending: QueuedEvent): void {
    state.queue ??= [];
    state.queue.push(pending);
    if (pending.kind === 'message') state.queuedBytes += pending.payload.length;
    if (pending.kind !== 'closed' && pending.kind !== 'ended') this.bound(state);
    if (!state.busy) this.scheduler.later(() => this.next(state));
  }

  /** The same for bytes of a TCP client, which lie in its `framing`: one entry stands for all of them. */
  addBytes(state: ConnectionState): void {
    if (state.queue?.[state.queue.length - 1]?.kind !== 'bytes') this.add(state, { kind: 'bytes' });
    else this.bound(state);
  }

  /** A round of packets has ended and left some: they come before everything else that waits. */
  again(state: ConnectionState): void {
    state.queue ??= [];
    if (state.queue[0]?.kind !== 'bytes') state.queue.unshift({ kind: 'bytes' });
  }

  /** A callback of this connection has ended. */
  ended(state: ConnectionState): void {
    state.busy = false;
    if (state.queue !== null || state.paused) this.next(state);
  }

  /** Runs what is queued until a callback waits, or the turn's part of it is over. */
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

  /** Returns how many bytes of it wait to be handled, or for the rest of a packet. */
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
