/**
 * What has come of requests and messages that are not whole yet, of the node together. Each is bounded, but a thousand clients that
 * stop half way can take more memory than there is, and then the kernel ends the node with everybody on it. So before that those are
 * refused that have taken longest: who sends and is done in moments is never among them.
 */
import { recordDrop } from '../core/drop-reasons.js';
import type { Log, Meter } from '../core/ports.js';

export interface InboundSource {
  /** Where its client is. */
  readonly remoteAddress?: string;
  /** Refuses what it has begun, and frees it. `why` is for its client. */
  refuseUnfinished(why: string): void;
}

/** What each piece of a request that is kept takes beside its bytes, about: of many small ones that is nearly all. */
export const PIECE_BYTES = 128;
/** A connection takes as much by itself. Most requests are smaller, and cost nothing here. */
const COUNTED = 4096;

export class InboundBudget {
  /** Bytes by sender, in the order in which they began. */
  private readonly senders = new Map<InboundSource, number>();
  private sum = 0;

  constructor(
    private readonly bound = Number.POSITIVE_INFINITY,
    private readonly tell?: { readonly log: Log; readonly meter: Pick<Meter, 'count'> },
  ) {}

  /** So much is here of something that `sender` has not sent whole; 0 when it is whole, or the sender gone. */
  keeps(sender: InboundSource, bytes: number): void {
    if (bytes < COUNTED && this.senders.size === 0) return;
    const before = this.senders.get(sender) ?? 0;
    const now = bytes < COUNTED ? 0 : bytes;
    if (now === before) return;
    // Less than before is the beginning of the next one.
    if (now < before) this.senders.delete(sender);
    if (now > 0) this.senders.set(sender, now);
    this.sum += now - before;
    if (this.sum > this.bound) this.makeRoom();
  }

  /** It is gone. */
  forget(sender: unknown): void {
    this.keeps(sender as InboundSource, 0);
  }

  private makeRoom(): void {
    for (const [sender, bytes] of this.senders) {
      if (this.sum <= this.bound) return;
      this.senders.delete(sender);
      this.sum -= bytes;
      if (this.tell) recordDrop(this.tell, 'unfinished', { address: sender.remoteAddress, bytes });
      sender.refuseUnfinished(
        `more than ${this.bound} bytes of unfinished requests came to this node (maxBufferedBytes), and this one had begun first`,
      );
    }
  }
}
