/**
 * Orders the calls of one connection. A call is a publish, a send, or a change (subscribe, unsubscribe, context,
 * close). Calls of the same kind start immediately because they follow the same path and stay in order. Across kinds:
 * - A publish waits for earlier changes and sends.
 * - A send waits for earlier changes and publishes, so a client is subscribed by the time it receives a confirmation.
 * - A change waits for earlier publishes.
 */
import { Fifo } from '../../core/util/fifo.js';
import type { Effect } from '../methods/declaration.js';

interface Waiting {
  readonly effect: Effect;
  readonly run: () => void;
}

export class CallOrder {
  private readonly inFlight = { publish: 0, send: 0, change: 0 };
  private readonly waiting = new Fifo<Waiting>();
  private running = false;

  /** Number of queued calls. */
  get length(): number {
    return this.waiting.length;
  }

  /** Starts a call and returns true if it does not have to wait. The caller must then call `done`. */
  begin(effect: Effect): boolean {
    if (this.waiting.length > 0 || this.mustWait(effect)) return false;
    this.inFlight[effect]++;
    return true;
  }

  /** Queues a call. `run` is invoked when the call may start. */
  enqueue(effect: Effect, run: () => void): void {
    this.waiting.push({ effect, run });
  }

  /** Marks a call as finished and starts the queued calls that it was blocking. */
  done(effect: Effect): void {
    this.inFlight[effect]--;
    // Avoid unbounded recursion when calls complete synchronously.
    if (this.running) return;
    this.running = true;
    for (let first = this.waiting.first(); first !== undefined; first = this.waiting.first()) {
      if (this.mustWait(first.effect)) break;
      this.inFlight[first.effect]++;
      this.waiting.shift();
      first.run();
    }
    this.running = false;
  }

  private mustWait(effect: Effect): boolean {
    const { publish, send, change } = this.inFlight;
    if (effect === 'publish') return change + send > 0;
    return publish > 0 || (effect === 'send' && change > 0);
  }
}
