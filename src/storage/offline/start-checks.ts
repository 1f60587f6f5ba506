/**
 * Decides how much of a store a start verifies. The checks of a large store save their position, so a start that is
 * interrupted does not make the next one repeat them.
 */
import { join } from 'node:path';
import type { Log } from '../../core/ports.js';
import { sizeOfFiles } from '../files/files.js';
import { NAMES } from '../files/layout.js';
import { linkOrCopy } from '../files/links.js';
import {
  readCheckedTable,
  readCheckpoint,
  readSuspicion,
  readUncheckedStarts,
  writeCheckedTable,
  writeCheckpoint,
  writeUncheckedStarts,
} from '../files/marks.js';
import { checkBatches, checkRecords, type RecordPosition } from '../records/checks.js';
import type { Totals } from '../records/totals.js';
import { throttled, type VerificationListener } from './progress.js';
import { checkedTables, recover } from './recovery.js';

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
}

const MAX_VERIFIED_BYTES = 16_777_216;
const CHECK_STEP_MS = 2000;
const STEPS_PER_LOG_LINE = 5;
/** A start checks tables after this many starts that ended abruptly before the scrub had checked them. */
const MAX_UNCHECKED_STARTS = 2;
const MAX_TABLE_CHECK_MS = 60_000;

/** Recovers the store into its working copy. Throws StoreDamage if a check fails. */
export async function recoverForStart(options: StartCheckOptions): Promise<{ totals: Totals; isVerified: boolean }> {
  const { directory, log, maxVerifiedBytes = MAX_VERIFIED_BYTES } = options;
  const reason = await readSuspicion(directory);
  const isLarge = (await sizeOfFiles(join(directory, NAMES.database), maxVerifiedBytes)) > maxVerifiedBytes;
  if (isLarge && reason === null) {
    const checkTables = (names: readonly string[]): Promise<void> => countStart(options, names);
    const totals = await recover(directory, { ...workingCopyIn(directory), checkTables }, checkBatches);
    return { totals, isVerified: false };
  }
  if (isLarge) log.warn('verifying the whole store before starting, which reads it twice', { directory, reason });
  const totals = await verifyAll(options);
  if (reason !== null)
    log.warn('the store is intact despite an earlier error; check the disk and the memory', { reason });
  return { totals, isVerified: true };
}

export function progressLogger({ log, checkStepMs = CHECK_STEP_MS }: StartCheckOptions): VerificationListener {
  return throttled(STEPS_PER_LOG_LINE * checkStepMs, ({ part, percent }) =>
    log.info(`verifying the ${part} of the store`, { percent }),
  );
}

const workingCopyIn = (directory: string) => ({
  workingCopy: join(directory, NAMES.pendingDatabase),
  link: linkOrCopy,
});

/**
 * Counts this start as unchecked, and checks some tables if the previous starts ended abruptly. A node cannot tell a kill
 * from a crash on a damaged table. The check therefore has a time limit, which doubles with each further abrupt end.
 */
async function countStart(options: StartCheckOptions, tables: readonly string[]): Promise<void> {
  const { directory, log, checkStepMs = CHECK_STEP_MS } = options;
  const starts = (await readUncheckedStarts(directory)) ?? MAX_UNCHECKED_STARTS;
  if (starts < MAX_UNCHECKED_STARTS) return writeUncheckedStarts(directory, starts + 1);
  const limitMs = Math.min(MAX_TABLE_CHECK_MS, checkStepMs * 2 ** (starts - MAX_UNCHECKED_STARTS));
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

async function verifyAll(options: StartCheckOptions): Promise<Totals> {
  const { directory, checkStepMs = CHECK_STEP_MS } = options;
  const database = join(directory, NAMES.database);
  const saved = await readCheckpoint<Checkpoint>(database);
  const report = progressLogger(options);
  const save = throttled(checkStepMs, (checkpoint: Checkpoint) => writeCheckpoint(database, checkpoint));
  const checkTables = async (names: readonly string[]): Promise<void> => {
    if (saved?.records !== undefined) return;
    for await (const { table, percent } of checkedTables(database, names, saved?.table)) {
      await save({ table });
      report({ part: 'tables', percent });
    }
  };
  return recover(directory, { ...workingCopyIn(directory), checkTables }, (copy, marker) =>
    checkRecords(
      copy,
      marker,
      async (_page, percent, records) => {
        await save({ records });
        report({ part: 'records', percent });
      },
      saved?.records,
    ),
  );
}
