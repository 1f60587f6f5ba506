/** The phases of a subscription, and the transitions between them. */
import { invariant } from '../../errors.js';

/**
 * - `opening`: the subscriber receives nothing, because no request has been accepted.
 * - `replaying`: it receives missed messages, and no live ones.
 * - `held`: live messages are kept until its protocol has sent the subscribe reply.
 * - `live`: it receives messages as they arrive.
 */
export type Phase = 'opening' | 'replaying' | 'held' | 'live';

/** A subscription that ends returns to `opening`, where a waiting request can start it again. */
const NEXT: Readonly<Record<Phase, readonly Phase[]>> = {
  opening: ['opening', 'replaying', 'held', 'live'],
  replaying: ['opening', 'replaying', 'held', 'live'],
  held: ['opening', 'replaying', 'live'],
  live: ['opening', 'replaying'],
};

export function transition(from: Phase, to: Phase): Phase {
  invariant(NEXT[from].includes(to), 'a subscription starts its delivery once');
  return to;
}
