/**
 * Decides how much of a store a start verifies. The checks of a large store save their position, so a start that is
 * interrupted does not make the next one repeat them.
 */

import { join } from 'node:path';
import type { Log } from '../../core/ports.js';
import { exponentialBackoff } from '../../core/util/backoff.js';
import { isExpected, StoreDamage } from '../files/errors.js';
import { sizeOfFiles } from '../files/files.js';
import { NAMES } from '../files/layout.js';
import { linkOrCopy } from '../files/links.js';
import {
  markVerified,
  readCheckedTable,
  readCheckpoint,
  readSuspicion,
  readUncheckedStarts,
  removeCheckpoint,
  writeCheckedTable,
  writeCheckpoint,
  writeUncheckedStarts,
} from '../files/marks.js';
import { checkBatches, checkRecords, type RecordPosition } from '../records/checks.js';
import type { Totals } from '../records/totals.js';
import { throttled, type VerificationListener } from './progress.js';
import { checkedTables, deleteUnfinishedTables, type RecoveryOptions, recover } from './recovery.js';
import { summarize } from './verify.js';

export interface StartCheckOptions {
  readonly directory: string;
  readonly log: Log;
  /** The size of the largest database that is verified completely before it is used. */
  readonly maxVerifiedBytes?: number;
  /** The interval at which a check saves its position, and the time limit of the first check after crashes. */
  readonly checkStepMs?: number;
}

/** The position of a complete verification. */
interface Checkpoint {
  /** The number of the last table that has passed. */
  readonly table?: number;
  readonly records?: RecordPosition;
  /** The damage that the previous pass has reported, and that this one has to confirm. */
  readonly finding?: string;
}

interface Recovered {
  readonly totals: Totals;
  /** True if this start has read the whole store. Otherwise, the scrub has to follow. */
  readonly isVerified: boolean;
}

const MAX_VERIFIED_BYTES = 16_777_216;
const CHECK_STEP_MS = 2000;
const STEPS_PER_LOG_LINE = 5;
/** A start checks tables after this many starts that ended abruptly before the scrub had checked them. */
const MAX_UNCHECKED_STARTS = 2;
const MAX_TABLE_CHECK_MS = 60_000;
/** Reading a manifest of this size takes about a second. */
const LARGE_MANIFEST_BYTES = 33_554_432;

/** Recovers the store into its working copy. Throws StoreDamage if a check fails. */
export async function recoverForStart(options: StartCheckOptions): Promise<Recovered> {
  const { directory, log } = options;
  const reason = await readSuspicion(directory);
  const isLarge = await isLargeStore(options);
  if (isLarge && reason === null) {
    const checkTables = (names: readonly string[]): Promise<void> => countStart(options, names);
    const totals = await recover(directory, { ...recoveryOptions(options), checkTables }, checkBatches);
    return { totals, isVerified: false };
  }
  if (isLarge) log.warn('verifying the whole store before starting, which reads it twice', { directory, reason });
  const saved = isLarge ? await readCheckpoint<Checkpoint>(join(directory, NAMES.database)) : null;
  const recovered = await verifyAll(options, saved ?? {});
  await markVerified(directory);
  if (reason !== null)
    log.warn('the store is intact despite an earlier error; check the disk and the memory', { reason });
  return recovered;
}

/**
 * Deletes the output of a compaction that has filled the disk, and returns true if there was any. A large store gets only
 * the short checks of a normal start, because a full disk cannot save the position of a complete verification.
 */
export async function freeSpaceForStart(options: StartCheckOptions): Promise<boolean> {
  const { directory } = options;
  if (!(await isLargeStore(options))) return deleteUnfinishedTables(directory, {}, summarize);
  return deleteUnfinishedTables(directory, { checkTables: () => Promise.resolve() }, (database, marker, format) =>
    format === 1 ? summarize(database, marker, format) : checkBatches(database, marker),
  );
}

async function isLargeStore({ directory, maxVerifiedBytes = MAX_VERIFIED_BYTES }: StartCheckOptions): Promise<boolean> {
  return (await sizeOfFiles(join(directory, NAMES.database), maxVerifiedBytes)) > maxVerifiedBytes;
}

function progressLogger({ log, checkStepMs = CHECK_STEP_MS }: StartCheckOptions): VerificationListener {
  return throttled(STEPS_PER_LOG_LINE * checkStepMs, ({ part, percent }) =>
    log.info(`verifying the ${part} of the store`, { percent }),
  );
}

const recoveryOptions = ({ directory, log }: StartCheckOptions): RecoveryOptions => ({
  workingCopy: join(directory, NAMES.pendingDatabase),
  link: linkOrCopy,
  onManifest: (bytes) => {
    if (bytes > LARGE_MANIFEST_BYTES)
      log.info("reading LevelDB's manifest, which has grown since the last start", { directory, bytes });
  },
  onHealed: (records) =>
    log.info('the node has rewritten records that an earlier release left exposed to a bug in LevelDB', {
      directory,
      records,
    }),
});

/**
 * Counts this start as unchecked, and checks some tables if the previous starts ended abruptly. A node cannot tell a kill
 * from a crash on a damaged table. The check therefore has a time limit, which doubles with each further abrupt end.
 */
async function countStart(options: StartCheckOptions, tables: readonly string[]): Promise<void> {
  const { directory, log, checkStepMs = CHECK_STEP_MS } = options;
  const starts = (await readUncheckedStarts(directory)) ?? MAX_UNCHECKED_STARTS;
  if (starts < MAX_UNCHECKED_STARTS) return writeUncheckedStarts(directory, starts + 1);
  const limitMs = exponentialBackoff(starts - MAX_UNCHECKED_STARTS + 1, checkStepMs, MAX_TABLE_CHECK_MS);
  log.warn(`this node crashed or was killed after each of its last ${starts} starts, so it checks its store first`, {
    directory,
    maxSeconds: limitMs / 1000,
  });
  // A damaged table cannot crash this check. If the process is killed during it, the next start therefore does not wait.
  await writeUncheckedStarts(directory, 1);
  if (!(await continueTableCheck(options, tables, limitMs))) await writeUncheckedStarts(directory, starts + 1);
}

/** Returns true if the last table has been checked, and false if the time ran out before. */
async function continueTableCheck(
  options: StartCheckOptions,
  tables: readonly string[],
  limitMs: number,
): Promise<boolean> {
  const { directory, checkStepMs = CHECK_STEP_MS } = options;
  const deadline = performance.now() + limitMs;
  const report = progressLogger(options);
  const save = throttled(checkStepMs, (table: number) => writeCheckedTable(directory, table));
  const after = await readCheckedTable(directory);
  for await (const { table, percent } of checkedTables(join(directory, NAMES.database), tables, after)) {
    if (percent < 100 && performance.now() >= deadline) {
      await writeCheckedTable(directory, table);
      return false;
    }
    await save(table);
    report({ part: 'tables', percent });
  }
  await writeCheckedTable(directory, null);
  return true;
}

/**
 * A position that release 0.15.0 has saved can omit intact records, because its scans skipped a table that they could not
 * read. A second pass must therefore confirm any damage that is found after continuing from a saved position.
 */
async function verifyAll(options: StartCheckOptions, saved: Checkpoint): Promise<Recovered> {
  const { directory, log } = options;
  try {
    const totals = await continueVerification(options, saved);
    return { totals, isVerified: !isStarted(saved) };
  } catch (error) {
    if (isExpected(error)) await removeCheckpoint(join(directory, NAMES.database));
    if (!(error instanceof StoreDamage) || saved.records === undefined || error.message === saved.finding) throw error;
    log.warn('the interrupted verification has failed, so the node repeats it to confirm the damage', {
      directory,
      reason: error.message,
    });
    return verifyAll(options, { finding: error.message });
  }
}

function continueVerification(options: StartCheckOptions, saved: Checkpoint): Promise<Totals> {
  const { directory, checkStepMs = CHECK_STEP_MS } = options;
  const database = join(directory, NAMES.database);
  const report = progressLogger(options);
  const saveNow = (position: Checkpoint) => writeCheckpoint(database, { ...position, finding: saved.finding });
  const save = throttled(checkStepMs, saveNow);
  const checkTables = async (names: readonly string[]): Promise<void> => {
    if (saved.records === undefined)
      for await (const { table, percent } of checkedTables(database, names, saved.table)) {
        await save({ table });
        report({ part: 'tables', percent });
      }
    // A table that was damaged after an earlier start had checked it can crash LevelDB. The next start must then check it again.
    if (isStarted(saved)) await saveNow({});
  };
  return recover(directory, { ...recoveryOptions(options), checkTables }, (copy, marker) =>
    checkRecords(
      copy,
      marker,
      async (_page, percent, records) => {
        await save({ records });
        report({ part: 'records', percent });
      },
      saved.records,
    ),
  );
}

const isStarted = ({ table, records }: Checkpoint): boolean => table !== undefined || records !== undefined;
