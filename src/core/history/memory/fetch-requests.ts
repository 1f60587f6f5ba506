/**
 * Matches fetched logs to their requests, which have no IDs. A takeover can be cancelled and started again while a
 * response is in transit. That response may lack entries that another leader has committed in between.
 */
import type { FetchLogResponse } from '../../frames/history.js';
import type { Session } from '../../peers/peer.js';

export function isLastFrame({ firstOffset, entries, lastOffset, epochHistory }: FetchLogResponse): boolean {
  return epochHistory.length === 0 || firstOffset - 1 + entries.length >= lastOffset;
}

export class FetchRequests {
  /** The number of requests without a complete response, by channel. A peer responds to each one within its session. */
  private readonly unanswered = new WeakMap<Session, Map<string, number>>();

  sent(session: Session, channel: string): void {
    const counts = this.unanswered.get(session) ?? new Map<string, number>();
    this.unanswered.set(session, counts.set(channel, (counts.get(channel) ?? 0) + 1));
  }

  /** Returns true if the frame belongs to the last response, which the peer sent after it received the last request. */
  received(session: Session, frame: FetchLogResponse): boolean {
    const counts = this.unanswered.get(session);
    const count = counts?.get(frame.channel);
    if (counts === undefined || count === undefined) return false;
    if (isLastFrame(frame)) {
      if (count === 1) counts.delete(frame.channel);
      else counts.set(frame.channel, count - 1);
    }
    return count === 1;
  }
}
