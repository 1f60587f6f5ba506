/** Splits a broadcast that has more channels than a node accepts in one request. */

import { LumeshError } from './error.js';
import type * as api from './generated/api.js';

const CHANNELS_PER_PART = 1000;
/** More parts would only wait in the node's queue, and use up their time limits there. */
const PARTS_IN_FLIGHT = 4;
/** Number of smaller parts into which a refused part is split. The worst case is 1.11 requests per channel. */
const SPLIT_FACTOR = 10;

type Results = api.BroadcastResult['results'];

/**
 * Rejects if the request for the first part is rejected. Otherwise every channel gets its own result or error. After a whole part
 * has failed, no further part is sent, because each would wait for its time limit during an outage.
 */
export async function broadcastInParts(
  channels: readonly string[],
  send: (part: string[]) => Promise<api.BroadcastResult>,
): Promise<api.BroadcastResult> {
  // A name that cannot be encoded must throw before the first part is published.
  JSON.stringify(channels.slice(CHANNELS_PER_PART));
  const parts = [(await send(channels.slice(0, CHANNELS_PER_PART))).results];
  let failure = outageOf(parts[0]!);
  const resultsOf = async (part: string[]): Promise<Results> => {
    if (failure !== undefined) {
      const message = `the message was not sent because an earlier part of the broadcast failed: ${failure.message}`;
      return failAll(part, { code: failure.code, message, retry: failure.retry, executed: false });
    }
    try {
      const { results } = await send(part);
      if (part.length > 1) failure ??= outageOf(results);
      return results;
    } catch (error) {
      if (!(error instanceof LumeshError)) throw error;
      if (isCausedByNames(error) && part.length > 1) return resultsOfSplit(part);
      const { code, message, retry, field, retryAfterSeconds, executed, group } = error;
      const details = { code, message, retry, field, retryAfterSeconds, executed, ...(group && { group }) };
      if (!isCausedByNames(error) && group === undefined) failure = details;
      return failAll(part, details);
    }
  };
  const resultsOfSplit = async (part: string[]): Promise<Results> => {
    const size = Math.ceil(part.length / SPLIT_FACTOR);
    const results: Results[] = [];
    for (let start = 0; start < part.length; start += size)
      results.push(await resultsOf(part.slice(start, start + size)));
    return results.flat();
  };
  let next = 1;
  const sendRemaining = async (): Promise<void> => {
    while (next * CHANNELS_PER_PART < channels.length) {
      const index = next++;
      parts[index] = await resultsOf(channels.slice(index * CHANNELS_PER_PART, (index + 1) * CHANNELS_PER_PART));
    }
  };
  await Promise.all(Array.from({ length: PARTS_IN_FLIGHT }, sendRemaining));
  return { results: parts.flat() };
}

/**
 * Returns true if some of a part's channel names can explain its error. A node refuses a whole request because of one name, and
 * it has already accepted the user and the other parameters in the first part.
 */
function isCausedByNames({ code, field, message }: LumeshError): boolean {
  // A revoked role has the same code. Only the refusal of a channel names this setting.
  if (code === 'forbidden') return message.includes('access.users[].channels');
  return code === 'too_large' || (code === 'invalid_argument' && field === 'channels');
}

const failAll = (channels: string[], error: api.ApiError): Results => channels.map((channel) => ({ channel, error }));

/**
 * Returns one of the errors if every channel has failed temporarily. `group_limited` does not count, because the
 * remaining parts of the broadcast may belong to other groups.
 */
function outageOf(results: Results): api.ApiError | undefined {
  const errors = results.map((result) => ('error' in result ? result.error : undefined));
  return errors.every((error) => error?.retry && error.group === undefined) ? errors[0] : undefined;
}
