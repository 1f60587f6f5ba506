/** Waits until a consumer has acknowledged a message. */

import type { CoreContext } from '../../../context.js';
import type { Outcome, Request } from '../protocol.js';

/** The minimum time between two requests, in case a leader responds without waiting. */
const MIN_INTERVAL_MS = 100;

export interface AcknowledgementWait extends Omit<Request<'isAcknowledged'>, 'op'> {
  readonly isCancelled: () => boolean;
  readonly done: (outcome: Outcome<'isAcknowledged'>) => void;
}

type Send = (request: Request<'isAcknowledged'>, done: AcknowledgementWait['done']) => void;

/**
 * Polls the leader with a series of short waits, as `Puller` does. The result is "not acknowledged" only if the leader
 * says so at the deadline. An outage or a stopping node causes an error instead.
 */
export function awaitAcknowledgement({ clock, tuning }: CoreContext, send: Send, wait: AcknowledgementWait): void {
  const { id, position, isCancelled, done } = wait;
  const deadline = clock.now() + (wait.waitMs ?? 0);
  const poll = (): void => {
    const sentAt = clock.now();
    const waitMs = Math.max(0, Math.min(deadline - sentAt, tuning.requestTimeoutMs / 2));
    send({ op: 'isAcknowledged', id, position, waitMs }, (outcome) => {
      // Only a request that waited until the deadline is final. The response to an earlier one can also arrive after
      // the deadline, for example if this node pauses.
      const isFinal = waitMs >= deadline - sentAt && clock.now() >= deadline;
      if (!outcome.ok || outcome.acknowledged || isCancelled() || isFinal) return done(outcome);
      clock.after(Math.max(0, Math.min(sentAt + MIN_INTERVAL_MS, deadline) - clock.now()), poll);
    });
  };
  poll();
}
