/**
 * Centrifugo's history queries for clients and backends. Pages run from the oldest message, or from the newest in
 * reverse. Evicted messages are skipped; the caller can detect this from the offsets.
 */
import { validateChannelName } from '../../core/channel-name.js';
import { type HistoryQuery, MAX_READ } from '../../core/history/client/query.js';
import type { HistoryOutcome, Message, NotAnswered } from '../../core/message.js';
import { badRequest, ERRORS, type ErrorCode, notAvailable } from './codes.js';
import type { Fields, Requests } from './wire/frames.js';
import { publicationOf, sinceOf } from './wire/publication.js';

interface Mesh {
  history(channel: string, question: HistoryQuery, done: (outcome: HistoryOutcome) => void): void;
}

type Asked = Pick<Requests['history'], 'since' | 'reverse'> & { readonly limit: number };

/** Calls `done` once with either an error or a result. */
export function readHistory(
  mesh: Mesh,
  { channel, limit, since, reverse }: Requests['history'],
  done: (error: ErrorCode | null, result: Fields) => void,
): void {
  const bad = (why: string): void => done(badRequest(why), {});
  const problem = validateChannelName(channel);
  if (problem !== null) return bad(problem);
  if (limit < -1 || limit > MAX_READ) return bad(`limit must be between -1 (all) and ${MAX_READ}`);
  const asked: Asked = { limit: limit === -1 ? MAX_READ : limit, since, reverse };
  const answer = (outcome: HistoryOutcome): void => {
    if (!outcome.ok) return done(outcome.reason === 'no_history' ? NONE_KEPT : ERRORS.internal, {});
    if (!outcome.recovered) return done(ERRORS.unrecoverablePosition, {});
    done(null, { publications: pageOf(outcome.messages, asked).map(publicationOf), ...outcome.position });
  };
  const question = questionFor(asked);
  const whole = (): void => mesh.history(channel, { limit: MAX_READ }, answer);
  if (question === null) return whole();
  mesh.history(channel, question, (outcome) => {
    if (outcome.ok && outcome.reason === 'too_old') whole();
    else answer(outcome);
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
  mesh.removeHistory(channel, (why) =>
    done(why === null ? null : why === 'no_history' ? NONE_KEPT : ERRORS.internal, {}),
  );
}

/** Returns a query for only the requested page, or null if the entire history must be read to find the page. */
function questionFor({ limit, since, reverse }: Asked): HistoryQuery | null {
  if (limit === 0 || (since === null && reverse)) return { limit };
  if (since === null) return { since: { epoch: '', offset: 0 }, limit };
  if (since.epoch === '') return null;
  if (!reverse) return { since: sinceOf(since), limit };
  const first = Math.max(0, since.offset - 1 - limit);
  return { since: sinceOf({ ...since, offset: first }), limit: Math.max(0, since.offset - 1 - first) };
}

/** Selects the requested page from `messages`, which are ordered oldest first. */
function pageOf(messages: readonly Message[], { limit, since, reverse }: Asked): readonly Message[] {
  const offsetOf = ({ position }: Message): number => position?.offset ?? 0;
  const border = since?.offset ?? (reverse ? Number.POSITIVE_INFINITY : 0);
  if (!reverse) return messages.filter((message) => offsetOf(message) > border).slice(0, limit);
  const before = messages.filter((message) => offsetOf(message) < border);
  return before.reverse().slice(0, limit);
}

const NONE_KEPT = notAvailable('the channel has no history');
