/** Verifies and summarizes the data directory of a stopped node, without changing it. */
import { existsSync } from 'node:fs';
import { mkdtemp, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeRecord } from '../core/history/durable/store.js';
import { decodeRecord } from './codec.js';
import { StorageError, StoreDamage, storageError } from './errors.js';
import { namesIn, removeTree } from './files.js';
import { FORMAT_VERSION, holdsStore, NAMES } from './layout.js';
import { lockReadOnly } from './lock.js';
import { recover } from './recovery.js';

export interface StoreSummary {
  readonly format: number;
  /** The identity is null if no node has written to the store yet. */
  readonly nodeId: string | null;
  readonly diskId: string | null;
  readonly clusterId: string | null;
  readonly batches: number;
  readonly channels: number;
  readonly messages: number;
  readonly payloadBytes: number;
}

export interface Verification {
  readonly directory: string;
  /** Exactly one of `damage` and `summary` is null. */
  readonly damage: string | null;
  readonly summary: StoreSummary | null;
  /** False if the lock file is not writable. A running node may then have caused the appearance of damage. */
  readonly wasLocked: boolean;
  /** The paths of earlier damaged stores, and of files with discarded messages. */
  readonly damagedStores: readonly string[];
  readonly setAsideFiles: readonly string[];
}

/** Returns the subdirectories in which the workers of `--workers` keep their stores, or else the directory itself. */
export async function storesIn(directory: string): Promise<string[]> {
  // `verifyStore` reports why a directory cannot be read.
  const names = await namesIn(directory).catch((): string[] => []);
  if (names.includes(NAMES.format)) return [directory];
  const stores: string[] = [];
  for (const path of names.map((name) => join(directory, name)))
    if (await holdsStore(path).catch(() => existsSync(join(path, NAMES.format)))) stores.push(path);
  return stores.length > 0 ? stores : [directory];
}

/** Rejects with a StorageError if the store at the absolute path cannot be read. */
export async function verifyStore(directory: string): Promise<Verification> {
  try {
    if (!(await holdsStore(directory))) throw new StorageError('it does not exist or holds no lumesh store');
    const scratch = await mkdtemp(join(tmpdir(), 'lumesh-verify-'));
    return await verifyIn(directory, scratch).finally(() => removeTree(scratch));
  } catch (error) {
    throw storageError(`cannot verify ${directory}`, error);
  }
}

async function verifyIn(directory: string, scratch: string): Promise<Verification> {
  const list = async (name: string) => (await namesIn(join(directory, name))).map((one) => join(directory, name, one));
  const [damagedStores, setAsideFiles] = [await list(NAMES.damaged), await list(NAMES.setAside)];
  const unlock = await lockReadOnly(directory, join(scratch, 'lock'));
  const common = { directory, wasLocked: unlock !== null, damagedStores, setAsideFiles };
  try {
    return { ...common, damage: null, summary: await summarize(directory, join(scratch, 'db')) };
  } catch (error) {
    if (!(error instanceof StoreDamage)) throw error;
    return { ...common, damage: error.message, summary: null };
  } finally {
    await unlock?.();
  }
}

async function summarize(directory: string, workingCopy: string): Promise<StoreSummary> {
  const nodes: NodeRecord[] = [];
  const counts = { channels: 0, messages: 0, payloadBytes: 0 };
  const onRecords = (_ids: number[], messages: Buffer[]): void => {
    for (const record of messages.map(decodeRecord)) {
      if (record.kind === 'node') nodes.push(record);
      else if (record.kind === 'stream') counts.channels++;
      else {
        counts.messages++;
        counts.payloadBytes += record.data.length;
      }
    }
  };
  const { batch } = await recover(directory, { workingCopy, link: symlink, onRecords });
  const node = nodes.at(0);
  return {
    format: FORMAT_VERSION,
    nodeId: node?.nodeId ?? null,
    diskId: node?.diskId ?? null,
    clusterId: node?.rosters?.clusterId ?? null,
    batches: batch,
    ...counts,
  };
}
