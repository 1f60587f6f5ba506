/**
 * The text of the revocation file: a snapshot, followed by any number of lines with changed records. Releases before 0.8.0 read
 * only a file without such lines. See docs/internals/revocations.md.
 */
import { crc32 } from 'node:zlib';
import * as z from 'zod';
import { combine, type Revocation, revocationRecord } from '../../access/revocation-list.js';
import { isSessionKey, type ListName, targetOf, widened } from '../../access/revocation-target.js';
import { parseJsonOrNull } from '../../core/util/json.js';

export type RecordsByList = Readonly<Record<ListName, readonly Revocation[]>>;

/** Long lists are encoded in slices of this many records, so that they neither block the event loop nor double in memory. */
const SLICE_RECORDS = 1000;
const CHANGE_LINE = /^([0-9a-f]{8}) (users|sessions) /;

const records = z.array(revocationRecord);
/**
 * Release 0.5 reads only `revocations`, in which a revoked session therefore appears as a revocation of its whole user. `exact`
 * has the sessions, and the real records of their users.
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

/** Yields the text of a snapshot in pieces. */
export function* snapshotText({ users, sessions }: RecordsByList): Generator<string> {
  const all = new Map(users.map((record) => [record.user, record]));
  for (const session of sessions) {
    const record = widened(session);
    if (record !== undefined) all.set(record.user, combine(all.get(record.user) ?? record, record));
  }
  yield '{"format":1,"revocations":';
  const checksum = yield* listText(all.values(), 0);
  yield `,"crc32":${checksum}`;
  if (sessions.length > 0) {
    const replaced = usersOf(sessions);
    yield ',"exact":{"users":';
    const ofUsers = yield* listText(
      users.filter(({ user }) => replaced.has(user)),
      0,
    );
    yield ',"sessions":';
    const ofBoth = yield* listText(sessions, ofUsers);
    yield `,"crc32":${ofBoth}}`;
  }
  yield '}\n';
}

/** Yields a JSON array in pieces, and returns its checksum as a continuation of `previous`. */
function* listText(list: Iterable<Revocation>, previous: number): Generator<string, number> {
  let checksum = crc32('[', previous);
  let separator = '';
  yield '[';
  for (const slice of slicesOf(list)) {
    const text = separator + serialize(slice).slice(1, -1);
    checksum = crc32(text, checksum);
    separator = ',';
    yield text;
  }
  yield ']';
  return crc32(']', checksum);
}

function checksumOf(list: readonly Revocation[], previous = 0): number {
  for (const pieces = listText(list, previous); ; ) {
    const { done, value } = pieces.next();
    if (done) return value;
  }
}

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
