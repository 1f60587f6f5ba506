/**
 * Centrifugo's history queries for clients and backends. Pages run from the oldest message, or from the newest in
 * reverse. Evicted messages are skipped; the caller can detect this from the offsets.
 */
import { validateChannelName } from '../../core/channel-name.js';
import { type HistoryQuery, MAX_READ } from '../../core/history/client/query.js';
import type { HistoryOutcome, Message, NotAnswered } from '../../core/message.js';
import { convertOnce } from '../../core/util/shared-value.js';
import { badRequest, ERRORS, type ErrorCode, notAvailable } from './codes.js';
import type { Fields, Requests } from './wire/frames.js';
import { publicationOf, sinceOf } from './wire/publication.js';

interface Mesh {
  history(channel: string, query: HistoryQuery, done: (outcome: HistoryOutcome) => void): void;
}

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
    if (!outcome.ok) return done(outcome.reason === 'no_history' ? NO_HISTORY : ERRORS.internal, {});
    if (!outcome.recovered) return done(ERRORS.unrecoverablePosition, {});
    const resultOf = (): Fields => ({
      publications: pageOf(outcome.messages, page).map(publicationOf),
      ...outcome.position,
    });
    done(null, convertOnce(outcome, resultOf, `centrifuge ${JSON.stringify(page)}`));
  };
  const query = queryFor(page);
  const readAll = (): void => mesh.history(channel, { limit: MAX_READ }, respond);
  if (query === null) return readAll();
  mesh.history(channel, query, (outcome) => {
    if (outcome.ok && outcome.reason === 'too_old') readAll();
    else respond(outcome);
  });
}

/** Deletes the messages of a channel but keeps its stream position. */
export function removeHistory(
  mesh: { removeHistory(channel: string, done: (problem: NotAnswered | null) => void): void },
  { channel }: { readonly channel: string },
  done: (error: ErrorCode | null, result: Fields) => void,
): void {
  const problem = validateChannelName(channel);
  if (problem !== null) return done(badRequest(problem), {});
  mesh.removeHistory(channel, (cause) =>
    done(cause === null ? null : cause === 'no_history' ? NO_HISTORY : ERRORS.internal, {}),
  );
}

/** Returns a query for only the requested page, or null if the entire history must be read to find the page. */
function queryFor({ limit, since, reverse }: PageRequest): HistoryQuery | null {
  if (limit === 0 || (since === null && reverse)) return { limit };
  if (since === null) return { since: { epoch: '', offset: 0 }, limit };
  if (since.epoch === '') return null;
  if (!reverse) return { since: sinceOf(since), limit };
  const first = Math.max(0, since.offset - 1 - limit);
  return { since: sinceOf({ ...since, offset: first }), limit: Math.max(0, since.offset - 1 - first) };
}

/** Selects the requested page from `messages`, which are ordered oldest first. */
function pageOf(messages: readonly Message[], { limit, since, reverse }: PageRequest): readonly Message[] {
  const offsetOf = ({ position }: Message): number => position?.offset ?? 0;
  const boundary = since?.offset ?? (reverse ? Number.POSITIVE_INFINITY : 0);
  if (!reverse) return messages.filter((message) => offsetOf(message) > boundary).slice(0, limit);
  const before = messages.filter((message) => offsetOf(message) < boundary);
  return before.reverse().slice(0, limit);
}

const NO_HISTORY = notAvailable('the channel has no history');
