/**
 * The token revocations in a data directory. They have their own file, which is replaced atomically and which older
 * releases ignore. See docs/internals/storage-format.md.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import * as z from 'zod';
import { type Revocation, revocationRecord } from '../../access/revocation-list.js';
import { renameSynced, unlessMissing, writeSynced } from './files.js';

const NAME = 'revocations.json';

const contents = z.object({ format: z.literal(1), crc32: z.number(), revocations: z.array(revocationRecord) });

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
  async read(): Promise<Revocation[]> {
    const text = await unlessMissing(readFile(this.path, 'utf8'));
    if (text === null) return [];
    const parsed = contents.safeParse(parseJson(text)).data;
    if (parsed !== undefined && parsed.crc32 === crc32(serialize(parsed.revocations))) return parsed.revocations;
    throw new Error(
      'it is damaged or has a newer format; restore it from a backup, or delete it to get the revocations from the other nodes',
    );
  }

  /** Resolves once the records are on disk. Calls must not overlap. */
  async write(records: readonly Revocation[]): Promise<void> {
    const list = serialize(records);
    await writeSynced(`${this.path}.new`, `{"format":1,"crc32":${crc32(list)},"revocations":${list}}\n`);
    await renameSynced(`${this.path}.new`, this.path);
  }
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
