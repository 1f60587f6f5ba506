/** The value of a deadline in its map. */
import { randomUUID } from 'node:crypto';

/** The longest delay is shorter than the default idempotency window, so that a retry after a crash is a duplicate. */
export const FIRST_RETRY_MS = 10_000;
const MAX_RETRY_MS = 160_000;
/** The number of attempts after which the delay is `MAX_RETRY_MS`. */
const DOUBLINGS = 4;

/** The value is JSON with a fixed order of fields, so that the data need not be parsed. */
const HEAD = /^\{"at":(\d+),"key":"([\dA-Fa-f-]+)","attempts": *(\d+),"data":/;
/** The count is padded, so that a claim does not enlarge the value, which a full map would refuse. */
const ATTEMPTS_WIDTH = 9;
/** A value contains this text until its first attempt. The data cannot, because it has no spaces outside of strings. */
export const NOT_STARTED = `"attempts":${'0'.padStart(ATTEMPTS_WIDTH)},`;
/** A key is a UUID of version 8, whose last group is the deadline's original time. Earlier releases write version 4. */
const KEY_WITH_TIME = /^.{14}8.{9}([\da-f]{12})$/;

export interface StoredDeadline {
  /** The time of the next attempt, in Unix milliseconds. */
  readonly at: number;
  /** Identifies the deadline. It stays the same for all attempts, and changes if the deadline is moved or repeated. */
  readonly key: string;
  readonly attempts: number;
  /** The script's data as JSON, with one character for each byte. */
  readonly json: string;
}

export function newDeadline(at: number, json: string): StoredDeadline {
  const random = randomUUID();
  const time = Math.max(0, at).toString(16).padStart(12, '0');
  return { at, key: `${random.slice(0, 14)}8${random.slice(15, 24)}${time}`, attempts: 0, json };
}

/** Returns true for a recurring deadline, which is marked by a space after its JSON data. */
export const isRecurring = ({ json }: StoredDeadline): boolean => json.endsWith(' ');
export const withRecurrence = (json: string, recurs: boolean): string => json.trimEnd() + (recurs ? ' ' : '');

export function encodeDeadline({ at, key, attempts, json }: StoredDeadline): Buffer {
  const count = String(attempts).padStart(ATTEMPTS_WIDTH);
  return Buffer.from(`{"at":${Math.max(0, at)},"key":"${key}","attempts":${count},"data":${json}}`, 'latin1');
}

/** Returns null for a value that is not a deadline. */
export function decodeDeadline(value: Uint8Array): StoredDeadline | null {
  const text = Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1');
  const head = HEAD.exec(text);
  return head && { at: Number(head[1]), key: head[2], attempts: Number(head[3]), json: text.slice(head[0].length, -1) };
}

/**
 * Returns the time between the starts of an attempt and the next one. `jitter` is from 0 to 1. It lengthens all delays
 * but the longest, because a shorter one would repeat handlers that are still running.
 */
export function retryDelayMs(earlierAttempts: number, jitter: number): number {
  if (earlierAttempts >= DOUBLINGS) return Math.round(MAX_RETRY_MS * (1 - jitter / 4));
  return Math.round(FIRST_RETRY_MS * 2 ** earlierAttempts * (1 + jitter / 2));
}

/**
 * Returns when the deadline first became due. If its key does not record that time, this subtracts the nominal delays
 * between the attempts, which is an estimate.
 */
export function firstDueAt({ at, key, attempts }: StoredDeadline): number {
  if (attempts === 0) return at;
  const recorded = KEY_WITH_TIME.exec(key);
  if (recorded !== null) return Number.parseInt(recorded[1], 16);
  const doublings = Math.min(attempts, DOUBLINGS);
  return at - FIRST_RETRY_MS * (2 ** doublings - 1) - MAX_RETRY_MS * (attempts - doublings);
}
