/** The dead-letter channel of a worker pool, and the origin that each dead letter carries in its headers. */

import type { Tuning } from '../../mesh-options.js';
import type { Message } from '../../message.js';
import { parseJsonOrNull } from '../../util/json.js';
import type { PullOptions } from './protocol.js';

const SUFFIX = ':dead';
const KEY = '"deadLetter":';

/** Where a dead letter failed. */
export interface DeadLetter {
  readonly channel: string;
  readonly consumer: string;
  /** The position of the message in that channel. */
  readonly position: string;
  readonly attempts: number;
}

export const deadLetterChannelOf = (
  channel: string,
  { deadLetterChannel }: Pick<PullOptions, 'deadLetterChannel'>,
): string => deadLetterChannel ?? channel + SUFFIX;

/** The setting does not apply to a dead-letter channel, which would otherwise need its own dead-letter channel. */
export const maxAttemptsOf = (
  channel: string,
  { maxAttempts }: Pick<PullOptions, 'maxAttempts'>,
  tuning: Tuning,
): number => maxAttempts ?? (channel.endsWith(SUFFIX) ? 0 : tuning.consumerMaxAttempts);

/** Adds the origin to headers, which are empty or a JSON object. It replaces the origin of an earlier failure. */
export function withOrigin(headers: string, deadLetter: DeadLetter): string {
  return JSON.stringify({ ...(parseJsonOrNull(headers || '{}') as object | null), deadLetter });
}

/** Returns the origin of a message that was moved to a dead-letter channel. */
export function deadLetterOf({ headers }: Pick<Message, 'headers'>): DeadLetter | undefined {
  if (!headers?.includes(KEY)) return undefined;
  return (parseJsonOrNull(headers) as { deadLetter?: DeadLetter } | null)?.deadLetter;
}

/** Returns headers with only the origin, which is all that a worker receives. */
export function originOnly(headers: string): string | undefined {
  const deadLetter = deadLetterOf({ headers });
  return deadLetter && JSON.stringify({ deadLetter });
}
