/** The codes that Lua functions return after an error message, so that a script need not parse the message. */
import type { MapFailure } from '../../core/message/map.js';
import type { HistoryOutcome, PresenceOutcome, SubscribeOutcome } from '../../core/message/message.js';
import type { WriteFailure } from '../../core/message/outcome.js';
import type { GroupLimited } from '../../core/message/publish-refusal.js';
import type { Stack } from '../vm/stack.js';

export type FailureReason =
  | Extract<SubscribeOutcome | HistoryOutcome | PresenceOutcome, { ok: false }>['reason']
  | MapFailure['reason']
  | WriteFailure['reason'];

/** The default protocol passes these codes on to clients, so they must not change. */
const CODES: Readonly<Record<FailureReason, string | null>> = {
  invalid_argument: null,
  invalid: null,
  forbidden: 'forbidden',
  conflict: 'conflict',
  channel_full: 'channel_full',
  not_ready: 'unavailable',
  leaving: 'unavailable',
  timeout: 'unavailable',
  unavailable: 'unavailable',
  overloaded: 'unavailable',
  closed: 'unavailable',
  node_limit: 'unavailable',
  limit: 'limit_exceeded',
  pattern_limit: 'limit_exceeded',
  presence_too_large: 'limit_exceeded',
  consumer_refused: null,
  consumer_limit: 'limit_exceeded',
  is_map: null,
  not_a_map: null,
  unrecoverable: null,
  map_not_sent: null,
  not_sent: 'unavailable',
  no_history: 'no_history',
  no_presence: 'no_presence',
};

export const pushFailureCode = (stack: Stack, L: number, reason: FailureReason, limited?: GroupLimited): number =>
  stack.pushTextOrNil(L, limited ? 'rate_limited' : CODES[reason]);
