/**
 * The targets of revocations. Users are in one list. Sessions and single tokens are in another, because a node of release
 * 0.5 compares the hash of the first list with its own.
 */
import { parseJsonOrNull } from '../core/util/json.js';

export const LIST_NAMES = ['users', 'sessions'] as const;
export type ListName = (typeof LIST_NAMES)[number];

/** At most one of `sid` and `jti` is set. With one of them, an empty `user` matches any user. */
export interface Target {
  readonly user: string;
  readonly sid?: string;
  readonly jti?: string;
}

/** The place of a target's record. `key` is the record's `user` field. */
export interface RecordKey {
  readonly list: ListName;
  readonly key: string;
}

export function keyOf({ user, sid, jti }: Target): RecordKey {
  if (sid === undefined && jti === undefined) return { list: 'users', key: user };
  return { list: 'sessions', key: JSON.stringify([user, sid === undefined ? 'jti' : 'sid', sid ?? jti]) };
}

/** Returns the text with which the keys of a user's sessions begin. */
export const sessionKeyPrefix = (user: string): string => `[${JSON.stringify(user)},`;

export function targetOf({ list, key }: RecordKey): Target {
  if (list === 'users') return { user: key };
  const [user, claim, id] = parseJsonOrNull(key) as [string, 'sid' | 'jti', string];
  return { user, [claim]: id };
}

export function isSessionKey(key: string): boolean {
  const parts = parseJsonOrNull(key);
  if (!Array.isArray(parts) || parts.length !== 3 || parts.some((part) => typeof part !== 'string')) return false;
  return parts[1] === 'sid' || parts[1] === 'jti';
}

/** Returns the keys of the session records that would cover a token with these claims. */
export function sessionKeysOf({ user, sid, jti }: Target): string[] {
  const targets = [...(sid === undefined ? [] : [{ sid }]), ...(jti === undefined ? [] : [{ jti }])];
  return targets.flatMap((target) => [keyOf({ ...target, user }).key, keyOf({ ...target, user: '' }).key]);
}
