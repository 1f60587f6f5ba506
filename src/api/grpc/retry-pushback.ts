/** Tells the retry policy of a gRPC client how long to wait (gRFC A6). Such policies do not read `retry-after`. */
import type { Metadata } from '@grpc/grpc-js';
import { isForwarded } from './forwarded.js';

const PUSHBACK = 'grpc-retry-pushback-ms';
/** A negative delay stops the retries. */
const NEVER = '-1';
/** A policy makes at most five attempts, which the few milliseconds until a rate limit's next token would use up at once. */
const MIN_DELAY_MS = 100;
const MAX_DOUBLINGS = 3;

/** A node is `unavailable` if it is neither ready nor draining, for example while it joins the cluster. */
export type NodeState = 'ready' | 'unavailable' | 'draining';

/**
 * Adds the delay to the trailers of a failed call. It replaces the client's own backoff and jitter, so it grows with the attempts
 * and is random. Otherwise, calls that were refused together would return together.
 */
export function addRetryPushback(trailers: Metadata, request: Metadata, nodeState: () => NodeState): void {
  const [kind] = trailers.get('lumesh-error');
  // This error shares its status with `overloaded`, which policies retry.
  if (kind === 'too_large') return trailers.set(PUSHBACK, NEVER);
  const [retryAfter] = trailers.get('retry-after');
  if (retryAfter === undefined) return;
  const attempts = Number(request.get('grpc-previous-rpc-attempts')[0]);
  let doublings = attempts > 0 ? Math.min(attempts, MAX_DOUBLINGS) : 0;
  const state = kind === 'not_ready' ? nodeState() : null;
  // Health checks keep clients away from a joining node. A direct call therefore probably comes from a client with no other
  // address, which must wait.
  const mustWait = state === null || (state === 'unavailable' && !isForwarded(request));
  if (!mustWait) {
    // The next attempt usually goes to another node, so the client's own backoff applies at first. Repeated refusals
    // suggest that the whole cluster needs time, or that the client has no other node. A node that is not ready
    // starts its delays one attempt later, because a load balancer may have chosen it twice.
    if (state !== 'ready') doublings--;
    if (doublings <= 0) return;
  }
  const delayMs = Math.max(Number(retryAfter) * 1000, MIN_DELAY_MS) * 2 ** doublings;
  trailers.set(PUSHBACK, String(Math.ceil(delayMs * (1 + Math.random()))));
}
