/** Repairs one store into a new directory. See docs/internals/repair.md. */
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { compareNames } from '../../../core/util/compare-names.js';
import { type Database, openDatabase } from '../../files/database.js';
import { StorageError, StoreDamage } from '../../files/errors.js';
import { removeTree, sizeOfFiles, writeSynced } from '../../files/files.js';
import { currentDatabase, formatFileText, NAMES, readFormat, readMarker, writeMarker } from '../../files/layout.js';
import { checkRecords } from '../../records/checks.js';
import { buildDatabase, checkRoomForCopy } from '../new-database.js';
import { auditStore } from './audit.js';
import { Catalog } from './catalog.js';
import type { PlanContext } from './channel-plan.js';
import {
  checkRepairable,
  discardOutdatedTotals,
  type Evidence,
  findingsOf,
  lostChannels,
  unknownLoss,
} from './diagnosis.js';
import { Inventory } from './inventory.js';
import { findDatabaseFiles } from './leveldb/database-files.js';
import { hasReplicas, repairedNode, termBeforeReplicas } from './node-identity.js';
import { Rebuild } from './rebuild.js';
import type { ChannelReport, RepairOptions, RepairProgress, StoreReport } from './report.js';
import { SavedMessages } from './saved-messages.js';
import { StoreWriter } from './store-writer.js';
import { saveSuccessor } from './successor.js';

export interface RepairPaths {
  readonly store: string;
  /** The data directory in whose damaged/ the store is, or null. */
  readonly successor: string | null;
  /** Two existing directories, for the result and for temporary files. */
  readonly target: string;
  readonly scratch: string;
}

type Result = Omit<StoreReport, 'source' | 'directory'>;

export async function repairStore(paths: RepairPaths, options: RepairOptions): Promise<Result> {
  const { store, scratch } = paths;
  const findings: string[] = [];
  const unlessDamaged = (reading: Promise<number>): Promise<number | null> =>
    reading.catch((error) => {
      if (!(error instanceof StoreDamage)) throw error;
      findings.push(`The file ${error.message}.`);
      return null;
    });
  if ((await unlessDamaged(readFormat(store))) === 1)
    throw new StorageError(
      'it has storage format 1 (releases 0.3.0 and 0.4.0), which cannot be repaired; if lumesh storage verify reports damage, restore a backup',
    );
  const marker = await unlessDamaged(readMarker(store));
  const path = await currentDatabase(store);
  if (path === null) throw new StorageError(`the directory ${NAMES.database} is missing; restore a backup`);
  const bytes = await sizeOfFiles(path);
  await checkRoomForCopy(paths.target, bytes, 'the repaired store');
  const files = await findDatabaseFiles(path);
  const database = await openDatabase(join(scratch, 'catalog'), { createIfMissing: true });
  try {
    const inventory = new Inventory(new Catalog(database));
    await inventory.read(files.sources, progressOf('read', bytes, options));
    discardOutdatedTotals(inventory, marker);
    const saved = new SavedMessages(paths.target);
    if (paths.successor !== null)
      findings.push(...(await saveSuccessor(paths.successor, join(scratch, NAMES.database), inventory, saved)));
    const evidence = { files, inventory, audit: await auditStore(inventory), marker };
    checkRepairable(evidence, options);
    const result = await writeStore(paths.target, evidence, saved, options);
    return { ...result, findings: [...findings, ...findingsOf(evidence, options)] };
  } finally {
    await database.close();
    await removeTree(database.location);
  }
}

/** Returns a progress callback. It runs for every record, so it calls `onProgress` only when the percentage changes. */
function progressOf(
  step: RepairProgress['step'],
  total: number,
  { onProgress }: RepairOptions,
): (done: number) => void {
  let reported = -1;
  return (done) => {
    const percent = Math.min(99, Math.floor((100 * done) / (total + 1)));
    if (percent !== reported) onProgress?.({ step, percent });
    reported = percent;
  };
}

function contextOf(evidence: Evidence, { keepDoubtful = false }: RepairOptions): PlanContext {
  const { audit, inventory } = evidence;
  const { node, totals, ownerlessEntries } = inventory;
  return {
    audit,
    keepDoubtful,
    resetsAll: unknownLoss(evidence) !== null || audit.hasOverwrittenChunks,
    resetsEmpty: !audit.isExact && !audit.countsAgree && ownerlessEntries > 0 && audit.heads >= (totals?.channels ?? 0),
    replicaTerm: hasReplicas(node) ? termBeforeReplicas(node!) : null,
    nonce: randomInt(36 ** 5, 2 ** 31),
  };
}

async function writeStore(
  target: string,
  evidence: Evidence,
  saved: SavedMessages,
  options: RepairOptions,
): Promise<Omit<Result, 'findings'>> {
  const { inventory, audit, files } = evidence;
  const context = contextOf(evidence, options);
  const fill = async (database: Database) => {
    const writer = new StoreWriter(database, inventory.totals?.tracksErasures ?? 0);
    const rebuild = new Rebuild(inventory, context, writer, saved);
    await rebuild.run(files.sources, progressOf('written', inventory.bytes, options));
    const isComplete = audit.isExact && !context.resetsAll && rebuild.affected.every(isOnlyContinued);
    const isUnchanged = isComplete && rebuild.affected.length === 0;
    const { batch } = await writer.finish(isUnchanged ? inventory.node : repairedNode(inventory.node, rebuild.horizon));
    const onPage = (_page: unknown, percent: number): void => options.onProgress?.({ step: 'verified', percent });
    return async () => ({
      rebuild,
      isComplete,
      format: writer.format,
      totals: await checkRecords(database, batch, onPage),
    });
  };
  const { rebuild, isComplete, format, totals } = await buildDatabase(join(target, NAMES.database), fill);
  await writeSynced(join(target, NAMES.format), formatFileText(format));
  await writeMarker(target, totals.batch);
  return {
    isComplete,
    channels: totals.channels,
    messages: rebuild.messages,
    droppedRecords: audit.droppedRecords,
    resetChannels: rebuild.resetChannels,
    setAsideMessages: saved.count,
    affected: rebuild.affected.concat(await lostChannels(evidence)).sort((a, b) => compareNames(a.channel, b.channel)),
  };
}

const isOnlyContinued = ({ lost, withheld, problems }: ChannelReport): boolean =>
  lost.length + withheld.length === 0 && problems.every((problem) => problem === 'continued');
