/**
 * The token revocations in a data directory. They have their own file, which is replaced atomically and which older
 * releases ignore. See docs/internals/storage-format.md.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import * as z from 'zod';
import { combine, type Revocation, revocationRecord } from '../../access/revocation-list.js';
import { isSessionKey, type ListName, targetOf, widened } from '../../access/revocation-target.js';
import { parseJsonOrNull } from '../../core/util/json.js';
import { renameSynced, unlessMissing, writeSynced } from './files.js';

const NAME = 'revocations.json';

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

export class RevocationFile {
  readonly path: string;

  /** The caller must hold the directory's lock. */
  constructor(directory: string) {
    this.path = join(directory, NAME);
  }

  /** Rejects if the file is damaged, because continuing without it would accept revoked tokens. */
  async read(): Promise<Record<ListName, Revocation[]>> {
    const text = await unlessMissing(readFile(this.path, 'utf8'));
    if (text === null) return { users: [], sessions: [] };
    const parsed = contents.safeParse(parseJsonOrNull(text)).data;
    if (parsed === undefined || !isIntact(parsed))
      throw new Error(
        'it is damaged or has a newer format; restore it from a backup, or delete it to get the revocations from the other nodes',
      );
    const { users = [], sessions = [] } = parsed.exact ?? {};
    const replaced = usersOf(sessions);
    return { users: [...parsed.revocations.filter(({ user }) => !replaced.has(user)), ...users], sessions };
  }

  /** Resolves once the records are on disk. Calls must not overlap. */
  async write(users: readonly Revocation[], sessions: readonly Revocation[] = []): Promise<void> {
    const all = new Map(users.map((record) => [record.user, record]));
    for (const record of sessions.flatMap((session) => widened(session) ?? []))
      all.set(record.user, combine(all.get(record.user) ?? record, record));
    const list = serialize([...all.values()]);
    const exact = sessions.length === 0 ? '' : `,"exact":${serializeExact(users, sessions)}`;
    await writeSynced(`${this.path}.new`, `{"format":1,"crc32":${crc32(list)},"revocations":${list}${exact}}\n`);
    await renameSynced(`${this.path}.new`, this.path);
  }
}

function serializeExact(users: readonly Revocation[], sessions: readonly Revocation[]): string {
  const replaced = usersOf(sessions);
  const texts = [serialize(users.filter(({ user }) => replaced.has(user))), serialize(sessions)];
  return `{"crc32":${crc32(texts.join(''))},"users":${texts[0]},"sessions":${texts[1]}}`;
}

function isIntact({ crc32: checksum, revocations, exact }: z.output<typeof contents>): boolean {
  if (checksum !== crc32(serialize(revocations))) return false;
  if (exact === undefined) return true;
  const isUnchanged = exact.crc32 === crc32(serialize(exact.users) + serialize(exact.sessions));
  return isUnchanged && exact.sessions.every(({ user }) => isSessionKey(user));
}
