/** Splits a broadcast that has more channels than a node accepts in one request. */

import { LumeshError } from './error.js';
import type * as api from './generated/api.js';

const CHANNELS_PER_PART = 1000;
/** More parts would only wait in the node's queue, and use up their time limits there. */
const PARTS_IN_FLIGHT = 4;

type Results = api.BroadcastResult['results'];

/**
 * Rejects if the request for the first part is rejected. Otherwise every channel gets its own result or error. After a whole part
 * has failed, no further part is sent, because each would wait for its time limit during an outage.
 */
export async function broadcastInParts(
  channels: readonly string[],
  send: (part: string[]) => Promise<api.BroadcastResult>,
): Promise<api.BroadcastResult> {
  const parts = [(await send(channels.slice(0, CHANNELS_PER_PART))).results];
  let failure = outageOf(parts[0]!);
  const resultsOf = async (part: string[]): Promise<Results> => {
    if (failure !== undefined) {
      const message = `the message was not sent because an earlier part of the broadcast failed: ${failure.message}`;
      return failAll(part, { code: failure.code, message, retry: failure.retry, executed: false });
    }
    try {
      const { results } = await send(part);
      failure ??= outageOf(results);
      return results;
    } catch (error) {
      if (!(error instanceof LumeshError)) throw error;
      const { code, message, retry, field, retryAfterSeconds, executed } = error;
      failure = { code, message, retry, field, retryAfterSeconds, executed };
      return failAll(part, failure);
    }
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

const failAll = (channels: string[], error: api.ApiError): Results => channels.map((channel) => ({ channel, error }));

/** Returns one of the errors if every channel has failed temporarily. */
function outageOf(results: Results): api.ApiError | undefined {
  const errors = results.map((result) => ('error' in result ? result.error : undefined));
  return errors.every((error) => error?.retry) ? errors[0] : undefined;
}
