/** Decides whether a client of a WebSocket or TCP listener may subscribe or publish, and words the denial. */
import { BACKEND_ONLY } from '../core/channels/channel-kind.js';
import type { Refusal } from '../core/clients/client-refusal.js';
import type { Subject } from './claims.js';
import type { ChannelAction, ClientAccess } from './client-access.js';

export interface Denial {
  /** The explanation, which a script may send to its client. */
  readonly text: string;
  /** The error code of the default protocol (docs/clients.md). */
  readonly code: 'token_missing' | 'forbidden' | 'rate_limited';
  readonly reason: Refusal['reason'];
}

export const NOT_LOGGED_IN: Denial = { text: 'log in first', code: 'token_missing', reason: 'unauthenticated' };

export function forbidden(action: ChannelAction, channel: string, cause: string | null = null): Denial {
  const because = cause === null ? '' : `, because ${cause}`;
  const text = `clients may not ${action} to ${channel}${because} (docs/authentication.md)`;
  return { text, code: 'forbidden', reason: 'rule' };
}

/** Returns the cause of a denial if it is a claim or a forwarding rule, and otherwise null. */
export function causeOf(access: ClientAccess, action: ChannelAction, channel: string, client: Subject): string | null {
  return access.isBackendOnly(channel) ? BACKEND_ONLY : (access.policy[action]?.explain(channel, client) ?? null);
}

/** Counts one publish, and returns a denial if it exceeds the rate limit. */
export function rateDenial(access: ClientAccess, user: string, clientId: string): Denial | null {
  if (!access.exceedsRate(user, clientId)) return null;
  const text = `more than ${access.policy.publishesPerSecond} publishes per second`;
  return { text, code: 'rate_limited', reason: 'rate_limit' };
}
