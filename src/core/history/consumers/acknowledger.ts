/**
 * Merges the acknowledgements of one subscription. Each covers all earlier messages, so one request with the highest
 * position serves all those that arrived during the previous request.
 */

import type { Position } from '../../message.js';
import type { Outcome } from './protocol.js';

type Done = (outcome: Outcome<'advance'>) => void;

export class Acknowledger {
  private confirmed = -1;
  private isSending = false;
  /** The transports limit the number of acknowledgements that a client has waiting. */
  private waiting: { readonly position: Position; readonly done: Done }[] = [];

  constructor(private readonly send: (position: Position, done: Done) => void) {}

  /** Calls `done` once, possibly before it returns. */
  acknowledge(position: Position, done: Done): void {
    if (position.offset <= this.confirmed) return done({ ok: true });
    this.waiting.push({ position, done });
    this.sendHighest();
  }

  private sendHighest(): void {
    if (this.isSending || this.waiting.length === 0) return;
    const highest = this.waiting.reduce((a, b) => (b.position.offset > a.position.offset ? b : a));
    const { offset } = highest.position;
    this.isSending = true;
    this.send(highest.position, (outcome) => {
      // An invalid position must not fail the acknowledgements that were merged with it.
      const isOwn = !outcome.ok && outcome.reason === 'invalid' && outcome.ended === undefined;
      const isEnded = (one: typeof highest): boolean => (isOwn ? one === highest : one.position.offset <= offset);
      const ended = this.waiting.filter(isEnded);
      this.waiting = this.waiting.filter((one) => !isEnded(one));
      if (outcome.ok) this.confirmed = offset;
      for (const { done } of ended) done(outcome);
      this.isSending = false;
      this.sendHighest();
    });
  }
}
