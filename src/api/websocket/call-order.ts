/**
 * The order of one connection's calls. There are three kinds: publishes, sends, and changes (subscribe, unsubscribe, context,
 * close). Calls of one kind begin at once, because what goes the same way arrives in order. Between kinds one waits for the
 * other:
 * - a publish for the changes and sends before it;
 * - a send for the changes and publishes before it, so that a client which is told "subscribed" is;
 * - a change for the publishes before it.
 */
import { Fifo } from '../../core/util/fifo.js';

export type Effect = 'publish' | 'send' | 'change';

interface Waiting {
  readonly effect: Effect;
  readonly run: () => void;
}

export class CallOrder {
  private readonly underWay = { publish: 0, send: 0, change: 0 };
  private readonly waiting = new Fifo<Waiting>();
  private running = false;

  /** Calls that wait for others. */
  get length(): number {
    return this.waiting.length;
  }

  /** Counts a call as begun when it may begin now; `done` must follow. */
  begin(effect: Effect): boolean {
    if (this.waiting.length > 0 || this.mustWait(effect)) return false;
    this.underWay[effect]++;
    return true;
  }

  /** Begins a call, by `run`, when it is its turn. */
  later(effect: Effect, run: () => void): void {
    this.waiting.push({ effect, run });
  }

  /** A call has taken effect, or failed. */
  done(effect: Effect): void {
    this.underWay[effect]--;
    // A call that is answered at once would else begin the next one within itself, and so on.
    if (this.running) return;
    this.running = true;
    for (let first = this.waiting.first(); first !== undefined; first = this.waiting.first()) {
      if (this.mustWait(first.effect)) break;
      this.underWay[first.effect]++;
      this.waiting.shift();
      first.run();
    }
    this.running = false;
  }

  private mustWait(effect: Effect): boolean {
    const { publish, send, change } = this.underWay;
    if (effect === 'publish') return change + send > 0;
    return publish > 0 || (effect === 'send' && change > 0);
  }
}
