/**
 * A child process for leveldb-splits.test.ts, whose environment selects a build of LevelDB. It opens a database, runs the
 * steps that its arguments name, and prints the outcome as JSON.
 */
import { ClassicLevel } from 'classic-level';
import { until } from '../../support/until.js';

export type Step = keyof typeof STEPS;

export interface Outcome {
  /** The record's current value, or null if it is deleted. */
  readonly value: string | null;
  /** The tables of levels 1 and 2, each as the initials of its first and last key. */
  readonly level1: string[];
  readonly level2: string[];
  /** The number of tables that LevelDB has moved from level 1 to level 2 without rewriting them. */
  readonly moved: number;
}

const MIB = 2 ** 20;
/** The key of the record. It is long enough to fill the last block of a table, even without a value. */
const KEY = 'k'.repeat(100);

const [directory, ...steps] = process.argv.slice(2) as [string, ...Step[]];
const database = new ClassicLevel(directory, {
  compression: false,
  blockSize: 32_768,
  writeBufferSize: 64 * MIB,
  maxFileSize: steps.includes('changeAboveLargeTables') ? MIB : 2 * MIB,
});

function tablesIn(level: number) {
  const text = database.getProperty('leveldb.sstables').split(/^--- level \d ---$/m)[level + 1];
  return [...text.matchAll(/^ (\d+):(\d+)\['(.).* \.\. '(.)/gm)].map(([, number, bytes, first, last]) => ({
    number,
    bytes: Number(bytes),
    range: `${first}-${last}`,
  }));
}

/** Writes the buffered records to a table, and compacts the tables that overlap the key down to the deepest of them. */
const compactAt = (key: string) => database.compactRange(key, key);

/** Writes these keys and the buffered records to one table. It goes to level 2, or above the first table that it overlaps. */
async function writeTable(keys: string[], valueBytes = 1): Promise<void> {
  for (const key of keys) await database.put(key, 'x'.repeat(valueBytes));
  await compactAt('\0');
}

/**
 * Changes the record while a snapshot is open, and compacts its versions into level 1, with the keys `c` to `z`. The two
 * values before the record make the first table reach its maximum size with the newest version.
 */
async function changeUnderSnapshot(change: () => Promise<void>): Promise<void> {
  await database.put(KEY, 'old');
  await writeTable(['c', 'z']);
  const snapshot = database.snapshot();
  await change();
  await database.put('i', 'x'.repeat(2 * MIB - 10_000));
  await database.put('j', 'x'.repeat(32_768 - 100));
  await compactAt(KEY);
  await snapshot.close();
}

const STEPS = {
  // These steps fill level 2. The table with the key `y` keeps the record in level 1. It also prevents LevelDB from adding
  // the second half of a split to a compaction, which it does only if that needs no further table of level 2.
  tableUnderFirstHalf: () => writeTable(['a', 'd']),
  largeTableUnderFirstHalf: () => writeTable(['d'], 9 * MIB),
  tableUnderSecondHalf: () => writeTable(['y']),

  // These steps fill level 1.
  tableBeforeSplit: () => writeTable(['a']),
  deleteRecord: () => changeUnderSnapshot(() => database.del(KEY)),
  changeRecord: () => changeUnderSnapshot(() => database.put(KEY, 'new')),
  /** The version in the middle fills a whole table. */
  changeAndDeleteRecord: () =>
    changeUnderSnapshot(async () => {
      await database.put(KEY, 'x'.repeat(2 * MIB));
      await database.del(KEY);
    }),

  // These steps start a compaction.
  compactFirstHalf: () => compactAt('d'),
  compactTableBeforeSplit: () => compactAt('a'),
  /** Enlarges level 1 beyond its limit of 10 MiB, so that LevelDB compacts its first table. */
  async overfillLevel1() {
    await writeTable(['~']);
    await writeTable(['~'], 9 * MIB);
    await until(() => tablesIn(1).reduce((sum, { bytes }) => sum + bytes, 0) < 10 * MIB);
  },
  async mergeIntoFirstHalf() {
    await writeTable(['e']);
    await compactAt('e');
  },
  /** Adding the first of these tables to the compaction of the second would also add the table before the split. */
  async mergeIntoFirstHalfWithNeighbor() {
    await writeTable(['a', 'c']);
    await STEPS.mergeIntoFirstHalf();
  },
  /** LevelDB ends a table once it overlaps more than ten times `maxFileSize` in the level below (ShouldStopBefore). */
  async changeAboveLargeTables() {
    const snapshot = database.snapshot();
    await database.put(KEY, 'newest');
    await writeTable(['a']);
    await compactAt('a');
    await snapshot.close();
  },
};

await database.open();
const numbersBefore = tablesIn(1).map(({ number }) => number);
for (const step of steps) await STEPS[step]();
const outcome: Outcome = {
  value: (await database.get(KEY))?.slice(0, 10) ?? null,
  level1: tablesIn(1).map(({ range }) => range),
  level2: tablesIn(2).map(({ range }) => range),
  moved: tablesIn(2).filter(({ number }) => numbersBefore.includes(number)).length,
};
await database.close();
process.stdout.write(JSON.stringify(outcome));
