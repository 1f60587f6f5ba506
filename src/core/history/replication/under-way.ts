/** The Store frames that one keeper was sent in this session and has not answered. It answers in order, many with one frame. */
import { Fifo } from '../../util/fifo.js';
import type { Stream } from '../storage/stream.js';
import type { LeaderState, ReplicaProgress } from './leader-state.js';

export interface Sent {
  readonly stream: Stream;
  readonly lead: LeaderState;
  readonly copy: ReplicaProgress;
  /** Last offset that it has then. */
  readonly top: number;
  /** And up to where nothing is kept. */
  readonly removed: number;
  /** It begins a whole copy. */
  readonly isWhole: boolean;
}

export class InflightQueue {
  /** Whole copies among them. */
  whole = 0;
  private readonly sent = new Fifo<Sent>();
  private firstId = 1;

  /** Returns the frame's number. */
  add(sent: Sent): number {
    this.sent.push(sent);
    if (sent.isWhole) this.whole++;
    return this.firstId + this.sent.length - 1;
  }

  /**
   * Calls `each` with those that have these numbers. One before them that has no answer never left: it was over a bound of the link.
   * What `each` sends has no answer yet, whatever `last` says.
   */
  answered(first: number, last: number, each: (sent: Sent, id: number) => void): void {
    for (let left = this.sent.length; left > 0 && this.firstId <= last; left--) {
      const sent = this.sent.shift()!;
      if (sent.isWhole) this.whole--;
      const id = this.firstId++;
      if (id >= first) each(sent, id);
    }
  }
}
