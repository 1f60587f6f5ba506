/** The calls that have one result for each item of a list. */
import { LumeshError } from './error.js';
import type * as api from './generated/api.js';
import { toJson } from './json.js';
import { checkNoOthers } from './options.js';
import type { CallOptions, RetryOptions, Send, Transport } from './transport.js';

export type BatchOptions = Pick<api.BatchParams, 'ordered'> & CallOptions;

interface ItemResult {
  channel: string;
  error?: api.ApiError;
}

/** Calls `batch` with one of its lists. */
export function sendBatch<Result extends ItemResult>(
  transport: Transport,
  list: 'publishes' | 'mapWrites',
  items: readonly object[],
  isRepeatable: boolean,
  { signal, timeoutSeconds, ordered, ...others }: BatchOptions,
): Promise<{ results: Result[] }> {
  checkNoOthers('batch', others);
  const orderedField = ordered ? `,"ordered":${JSON.stringify(ordered)}` : '';
  return sendEach(
    transport,
    items.map(toJson),
    { signal, timeoutSeconds, isRepeatable, ordered },
    async (send, pending) => {
      const result = (await send('batch', `{"${list}":[${pending.join(',')}]${orderedField}}`)) as api.BatchResult;
      return { results: list === 'publishes' ? result.results : result.mapResults };
    },
  );
}

/** Sends a call that has one result for each item, and repeats it with the items that failed temporarily. */
export async function sendEach<Result extends ItemResult>(
  transport: Transport,
  items: readonly string[],
  { ordered, ...options }: RetryOptions & Pick<BatchOptions, 'ordered'>,
  request: (send: Send, pending: string[]) => Promise<unknown>,
): Promise<{ results: Result[] }> {
  const results: Result[] = [];
  let pending = items.map((item, index) => ({ item, index }));
  if (pending.length === 0) return { results };
  /** The items that any attempt may have published. */
  const uncertain = new Set<number>();
  try {
    await transport.retry(options, async (send) => {
      const sent = pending.map(({ item }) => item);
      const response = (await request(send, sent).catch((error) => {
        if (error?.executed !== false) for (const { index } of pending) uncertain.add(index);
        throw error;
      })) as { results: Result[] };
      pending.forEach(({ index }, i) => (results[index] = response.results[i]!));
      for (const { index } of pending) if (errorOf(results[index]!)?.executed !== false) uncertain.add(index);
      const stoppedChannels = new Set<string>();
      pending = pending.filter(({ index }) => {
        const { channel, error } = results[index]!;
        const mayRetry = error?.retry && (options.isRepeatable || !uncertain.has(index));
        if (ordered && error && !mayRetry) stoppedChannels.add(channel);
        return mayRetry && !stoppedChannels.has(channel);
      });
      const errors = pending.map(({ index }) => errorOf(results[index]!)!);
      const [slowest] = errors.sort((a, b) => (b.retryAfterSeconds ?? 0) - (a.retryAfterSeconds ?? 0));
      if (slowest) throw new LumeshError(slowest);
    });
  } catch (error) {
    // After the first response, every item has its own result or error, which the caller needs.
    if (!(error instanceof LumeshError) || results.length === 0) throw error;
  }
  for (const index of uncertain) delete errorOf(results[index]!)?.executed;
  return { results };
}

const errorOf = (result: { error?: api.ApiError }): api.ApiError | undefined => result.error;
