/**
 * Centrifugo's history queries for clients and backends. Pages run from the oldest message, or from the newest in
 * reverse. Evicted messages are skipped; the caller can detect this from the offsets.
 */

import { validateChannelName } from '../../core/channels/channel-name.js';
import { type HistoryQuery, MAX_READ } from '../../core/history/client/query.js';
import type { Mesh as FullMesh } from '../../core/mesh/mesh.js';
import { purgeOfPattern } from '../../core/mesh/mesh-history.js';
import type { HistoryOutcome } from '../../core/message/message.js';
import { convertOnce } from '../../core/util/shared-value.js';
import { badRequest, ERRORS, type ErrorCode, notAvailable } from './codes.js';
import type { Fields, Requests } from './wire/frames.js';
import { publicationOf, sinceOf } from './wire/publication.js';

type Mesh = Pick<FullMesh, 'history'>;

type PageRequest = Pick<Requests['history'], 'since' | 'reverse'> & { readonly limit: number };

/** Calls `done` once with either an error or a result. */
export function readHistory(
  mesh: Mesh,
  { channel, limit, since, reverse }: Requests['history'],
  done: (error: ErrorCode | null, result: Fields) => void,
): void {
  const bad = (cause: string): void => done(badRequest(cause), {});
  const problem = validateChannelName(channel);
  if (problem !== null) return bad(problem);
  if (limit < -1 || limit > MAX_READ) return bad(`limit must be between -1 (all) and ${MAX_READ}`);
  const page: PageRequest = { limit: limit === -1 ? MAX_READ : limit, since, reverse };
  const respond = (outcome: HistoryOutcome): void => {
    if (!outcome.ok && outcome.limited) return done({ ...ERRORS.tooManyRequests, message: outcome.problem! }, {});
    if (!outcome.ok) return done(outcome.reason === 'no_history' ? NO_HISTORY : ERRORS.internal, {});
    if (!outcome.recovered) return done(ERRORS.unrecoverablePosition, {});
    done(null, convertOnce(outcome, resultOf));
  };
  mesh.history.read(channel, queryFor(page), respond);
}

/** Deletes the messages of a channel but keeps its stream position. */
export function removeHistory(
  mesh: Mesh,
  { channel }: { readonly channel: string },
  done: (error: ErrorCode | null, result: Fields) => void,
): void {
  const problem = validateChannelName(channel);
  if (problem !== null) return done(badRequest(problem), {});
  mesh.history.remove(channel, (cause) => {
    if (cause === 'pattern') done(badRequest(purgeOfPattern(channel)), {});
    else done(cause === null ? null : cause === 'no_history' ? NO_HISTORY : ERRORS.internal, {});
  });
}

function resultOf({ messages, position }: Extract<HistoryOutcome, { ok: true }>): Fields {
  return { publications: messages.map(publicationOf), ...position };
}

function queryFor({ limit, since, reverse }: PageRequest): HistoryQuery {
  if (limit === 0) return { limit };
  if (reverse) return { before: since === null ? undefined : sinceOf(since), limit, reverse };
  return { since: sinceOf(since ?? { epoch: '', offset: 0 }), skipsExpired: true, limit };
}

const NO_HISTORY = notAvailable('the channel has no history');
