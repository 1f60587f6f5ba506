/**
 * The text of the revocation file: a snapshot, followed by any number of lines with changed records.
 * See docs/internals/revocations.md.
 */
import { crc32 } from 'node:zlib';
import * as z from 'zod';
import { type Revocation, revocationRecord } from '../../access/revocation-list.js';
import { isSessionKey, type ListName, targetOf } from '../../access/revocation-target.js';
import { parseJsonOrNull } from '../../core/util/json.js';

export type RecordsByList = Readonly<Record<ListName, readonly Revocation[]>>;

/** Long lists are encoded in slices of this many records, so that they neither block the event loop nor double in memory. */
const SLICE_RECORDS = 1000;
const CHANGE_LINE = /^([0-9a-f]{8}) (users|sessions) /;

const records = z.array(revocationRecord);
/**
 * Releases up to 0.16.0 store records in the snapshot. In `revocations`, a revoked session appears as a revocation of its whole
 * user. `exact` has the sessions, and the real records of their users.
 */
const contents = z.object({
  format: z.literal(1),
  crc32: z.number(),
  revocations: records,
  exact: z.object({ crc32: z.number(), users: records, sessions: records }).optional(),
});

const usersOf = (sessions: readonly Revocation[]): Set<string> =>
  new Set(sessions.map(({ user: key }) => targetOf({ list: 'sessions', key }).user));

/** Fixes the order of the fields, so that the checksum depends only on their values. */
const serialize = (records: readonly Revocation[]): string =>
  JSON.stringify(
    records.map(({ user, revokedAt, expiresAt, undoneUpTo, keepUntil }) => ({
      user,
      revokedAt,
      expiresAt,
      undoneUpTo,
      keepUntil,
    })),
  );

function* slicesOf(all: Iterable<Revocation>): Generator<Revocation[]> {
  let slice: Revocation[] = [];
  for (const record of all) {
    if (slice.push(record) < SLICE_RECORDS) continue;
    yield slice;
    slice = [];
  }
  if (slice.length > 0) yield slice;
}

export function* changeLines(list: ListName, changed: Iterable<Revocation>): Generator<string> {
  for (const slice of slicesOf(changed)) {
    const text = `${list} ${serialize(slice)}`;
    yield `${crc32(text).toString(16).padStart(8, '0')} ${text}\n`;
  }
}

export const isChangeLine = (line: string): boolean => CHANGE_LINE.test(line);

/** Returns null if the line is damaged. */
export function parseChangeLine(line: string): RecordsByList | null {
  const [prefix, checksum, list] = CHANGE_LINE.exec(line) ?? [];
  if (prefix === undefined || crc32(line.slice(checksum.length + 1).trimEnd()) !== Number.parseInt(checksum, 16))
    return null;
  const { data } = records.safeParse(parseJsonOrNull(line.slice(prefix.length)));
  if (data === undefined) return null;
  if (list === 'users') return { users: data, sessions: [] };
  return data.every(({ user }) => isSessionKey(user)) ? { users: [], sessions: data } : null;
}

/** The start of every new file, whose records are all in change lines. */
export const EMPTY_SNAPSHOT = `{"format":1,"revocations":[],"crc32":${crc32('[]')}}\n`;

/** Returns the checksum of a JSON array, as a continuation of `previous`. */
const checksumOf = (list: readonly Revocation[], previous = 0): number => crc32(serialize(list), previous);

/** Returns null if the snapshot is damaged or has another format. */
export function parseSnapshot(text: string): RecordsByList | null {
  const parsed = contents.safeParse(parseJsonOrNull(text)).data;
  if (parsed === undefined || !isIntact(parsed)) return null;
  const { users = [], sessions = [] } = parsed.exact ?? {};
  const replaced = usersOf(sessions);
  return { users: [...parsed.revocations.filter(({ user }) => !replaced.has(user)), ...users], sessions };
}

function isIntact({ crc32: checksum, revocations, exact }: z.output<typeof contents>): boolean {
  if (checksum !== checksumOf(revocations)) return false;
  if (exact === undefined) return true;
  const isUnchanged = exact.crc32 === checksumOf(exact.sessions, checksumOf(exact.users));
  return isUnchanged && exact.sessions.every(({ user }) => isSessionKey(user));
}
