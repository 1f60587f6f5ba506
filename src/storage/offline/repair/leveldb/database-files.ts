/** Finds the tables and write-ahead logs that hold the records of a database. It only reads, and never runs LevelDB. */
import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { namesIn, unlessMissing } from '../../../files/files.js';
import { readLogFile, versionsOfBatch } from '../../../files/leveldb/log-file.js';
import { fileName, type ListedTable, type Manifest, readManifest } from '../../../files/leveldb/manifest.js';
import { FIRST_KEY, LAST_KEY } from '../../../records/keys.js';
import { versionsOfTable } from './table.js';
import { checkedValueOf, type Version } from './version.js';

/** A table, or all write-ahead logs together. */
export interface Source {
  /** Unless LevelDB has misplaced a version, a source with a lower rank has the newer versions. */
  readonly rank: number;
  readonly smallest: Buffer;
  /** Yields the versions by key, and the newest version of a key first. */
  versions(): Iterator<Version>;
}

export interface DatabaseFiles {
  readonly sources: readonly Source[];
  /** Sentences about the damaged files. A damaged table is added when it is read. */
  readonly findings: Set<string>;
  /** False if the manifest is unreadable, so that a missing table would go unnoticed. */
  readonly areTablesKnown: boolean;
  /** `tail` if the last write is incomplete, and `middle` if earlier writes or a whole log are missing. */
  readonly logDamage: 'none' | 'tail' | 'middle';
}

const UNLISTED_RANK = 100;

const numbersOf = (names: readonly string[], extension: string): number[] =>
  names.flatMap((name) => (new RegExp(`^\\d+\\.${extension}$`).test(name) ? [Number.parseInt(name, 10)] : []));

export async function findDatabaseFiles(path: string): Promise<DatabaseFiles> {
  const names = await namesIn(path);
  const findings = new Set<string>();
  const manifest = await currentManifest(path, names, findings);
  const listed = manifest?.tables ?? new Map<number, ListedTable>();
  const tables = new Set(numbersOf(names, 'ldb'));
  const logs = numbersOf(names, 'log').filter((number) => number >= (manifest?.logNumber ?? 0));
  const hasLog = manifest?.logNumber ? logs.includes(manifest.logNumber) : logs.length > 0;
  if (!hasLog) findings.add('A write-ahead log is missing.');
  const { source, damage } = await readLogs(path, logs, findings);
  const sources = [source];
  for (const [number, table] of listed) {
    const { name } = table;
    const read = (): Buffer => (tables.has(number) ? readFileSync(join(path, name)) : Buffer.alloc(0));
    const onDamage = (): void =>
      void findings.add(`The table ${name} is ${tables.has(number) ? 'damaged' : 'missing'}.`);
    // In level 0, a later table has the newer versions.
    const rank = table.level > 0 ? table.level : 1 / (1 + number);
    sources.push({ rank, smallest: table.smallest, versions: () => versionsUpTo(table.largest, read(), onDamage) });
  }
  // An unlisted table is normally the input or the unfinished output of a compaction, unless the manifest is outdated.
  const isCurrent = manifest?.end === 'whole' && hasLog && [...listed.keys()].every((number) => tables.has(number));
  for (const number of isCurrent ? [] : tables)
    if (!listed.has(number)) sources.push(...unlistedTable(join(path, fileName(number, 'ldb'))));
  return { sources, findings, areTablesKnown: manifest !== null, logDamage: hasLog ? damage : 'middle' };
}

/** If CURRENT is damaged, the newest manifest is the current one, because LevelDB deletes the others when it opens. */
async function currentManifest(
  path: string,
  names: readonly string[],
  findings: Set<string>,
): Promise<Manifest | null> {
  const current = await unlessMissing(readFile(join(path, 'CURRENT'), 'latin1'));
  const manifests = names.filter((name) => /^MANIFEST-\d+$/.test(name));
  const named = manifests.find((name) => current === `${name}\n`);
  if (named === undefined) findings.add('The file CURRENT does not name an existing manifest.');
  const name = named ?? manifests.at(-1);
  const manifest = name === undefined ? null : await readManifest(join(path, name));
  if (name !== undefined && manifest?.end !== 'whole') findings.add(`The file ${name} is damaged.`);
  return manifest;
}

/** LevelDB holds the same writes in memory, so their size is limited to that of two write buffers. */
async function readLogs(
  path: string,
  numbers: readonly number[],
  findings: Set<string>,
): Promise<{ source: Source; damage: DatabaseFiles['logDamage'] }> {
  const versions: (Version & { readonly sequence: number })[] = [];
  let damage: DatabaseFiles['logDamage'] = 'none';
  for (const name of numbers.toSorted((a, b) => a - b).map((number) => fileName(number, 'log'))) {
    const log = readLogFile(await readFile(join(path, name)));
    let found = log.damage;
    for (const record of log.records)
      for (const version of versionsOfBatch(record)) {
        if (versions.length > 0 && version.sequence !== versions.at(-1)!.sequence + 1) found = 'middle';
        versions.push({ ...version, value: checkedValueOf(version), followsGap: false });
      }
    if (found === 'middle') findings.add(`The write-ahead log ${name} has lost writes.`);
    if (found !== 'none' && damage !== 'middle') damage = found;
  }
  versions.sort((a, b) => a.key.compare(b.key) || b.sequence - a.sequence);
  return { source: { rank: 0, smallest: FIRST_KEY, versions: () => versions.values() }, damage };
}

/** Yields the versions of a table. If its end is lost, an unreadable version of its largest key follows, to mark the gap. */
function* versionsUpTo(largest: Buffer, table: Buffer, onDamage: () => void): Generator<Version> {
  const endsInGap = yield* versionsOfTable(table, onDamage);
  if (endsInGap) yield { key: largest, sequence: null, value: 'unreadable', followsGap: true };
}

/** The table is read again during the merge, so that only the tables that overlap are in memory at the same time. */
function unlistedTable(path: string): Source[] {
  const versions = (): Generator<Version> => versionsUpTo(LAST_KEY, readFileSync(path), () => undefined);
  const first: Version | undefined = versions().next().value;
  return first === undefined ? [] : [{ rank: UNLISTED_RANK, smallest: Buffer.from(first.key), versions }];
}
