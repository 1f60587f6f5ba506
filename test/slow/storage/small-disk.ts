/** A child process for compaction.test.ts, which mounts a 48 MiB disk for it. It prints its results as JSON. */
import fs, { appendFileSync, readdirSync, rmSync, statfsSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import type { LevelStore } from '../../../src/storage/level-store.js';
import { Model } from '../../storage/model.js';
import { entry, type LogLine, maintain, open, reopen, write } from '../../storage/stores.js';

const MIB = 1_048_576;
const [disk] = process.argv.slice(2);
const lines: LogLine[] = [];
const model = new Model();
const large = entry(1, new Uint8Array(800_000));
const openStore = (): Promise<LevelStore> => open(disk, lines, { minFreeBytes: 16 * MIB });
let expectedEntries = 0;

async function isComplete(): Promise<boolean> {
  return (await reopen(disk)).channels.flatMap(({ entries }) => entries).length === expectedEntries;
}

/** Writes a batch that adds large messages and removes the oldest `expired` of them. */
async function change(store: LevelStore, added: number, expired: number): Promise<void> {
  await Promise.race([model.append(store, Array(added).fill(large), expired, 'large'), store.failed]);
  if (store.failure === null) expectedEntries = model.totals.entries;
}

/** Publishes as fast as the store allows, and lets messages expire only after it has refused some. */
async function fillAndExpire(): Promise<object> {
  const store = await openStore();
  await model.append(
    store,
    Array.from({ length: 1000 }, (_, i) => entry(i)),
  );
  let resumed = 0;
  for (let round = 0; round < 6; round++) {
    while (!store.isNearlyFull && store.failure === null) await change(store, 1, 0);
    await change(store, 0, round < 5 ? 15 : model.totals.entries);
    await maintain(store);
    if (!store.isNearlyFull) resumed++;
  }
  const isEmptied = store.bytesOnDisk < MIB;
  await store.close();
  return { resumed, isEmptied, failure: store.failure?.message ?? null, isComplete: await isComplete() };
}

async function writeTooMuch(): Promise<object> {
  const store = await openStore();
  await change(store, 70, 0);
  await store.close();
  return { failure: store.failure?.message, isComplete: await isComplete() };
}

/** Appends to a file until only `freeBytes` are free. */
function fill(path: string, freeBytes: number): void {
  const { bavail, bsize } = statfsSync(disk);
  appendFileSync(path, new Uint8Array(bavail * bsize - freeBytes));
}

/** `settings` can make the store count as large. A verification then logs each of its steps. */
async function startAfterFailedCompaction(settings = {}): Promise<object> {
  // Otherwise, opening the lock could reuse the space of its earlier files.
  for (const name of readdirSync(join(disk, 'lumesh.lock')))
    if (name !== 'LOCK') rmSync(join(disk, 'lumesh.lock', name));
  fill(join(disk, 'db', '999999.ldb'), 0);
  const log: LogLine[] = [];
  await (await open(disk, log, settings)).close();
  return {
    isComplete: await isComplete(),
    isDeleted: !readdirSync(join(disk, 'db')).includes('999999.ldb'),
    checks: log.filter(({ message }) => message.startsWith('verifying')).length,
  };
}

/** Another program leaves less space than the live records take. */
async function postponeCompaction(): Promise<object> {
  const first = await openStore();
  await model.append(first, Array(5).fill(large), 1, 'other');
  await first.close();
  const store = await openStore();
  fill(join(disk, '.filler'), 2 * MIB);
  lines.length = 0;
  await store.tick();
  await store.tick();
  await model.append(store, [], 1, 'other');
  await store.tick();
  const warnings = lines.filter(({ message }) => message.startsWith('the disk has no room to erase')).length;
  rmSync(join(disk, '.filler'));
  await store.tick();
  const isErased = store.bytesOnDisk < 4 * large.data.length;
  await store.close();
  return { warnings, isErased, failure: store.failure?.message ?? null };
}

function emptyDisk(): void {
  for (const name of readdirSync(disk)) rmSync(join(disk, name), { recursive: true });
}

/** The saved copy of the messages does not fit on the disk in addition to the store. */
async function setAsideTooMuch(): Promise<object> {
  emptyDisk();
  const store = await openStore();
  expectedEntries = 10;
  await new Model().append(store, Array(expectedEntries).fill(large), 0, 'large');
  fill(join(disk, '.filler'), 18 * MIB);
  await store.measure();
  const stored = store.open('large');
  const operations = Array(3).fill({ kind: 'setAside', from: 1, to: stored.head!.lastOffset, since: 0 });
  await Promise.race([write(store, { changes: [{ stored, operations, head: null }] }), store.failed]);
  await store.close();
  return { failure: store.failure?.message, isComplete: await isComplete() };
}

function refuseHardLinks(): void {
  fs.linkSync = () => {
    throw Object.assign(new Error('EPERM: operation not permitted, link'), { code: 'EPERM', syscall: 'link' });
  };
  syncBuiltinESMExports();
}

/** Fills the disk as far as the node allows. */
async function fillWithoutHardLinks(): Promise<object> {
  emptyDisk();
  refuseHardLinks();
  lines.length = 0;
  const store = await open(disk, lines);
  const empty = new Model();
  while (!store.isNearlyFull) await empty.append(store, [large]);
  // The store takes about 17 messages, depending on when it measures the disk. Without room for the copy it would take 26.
  const isNearlyFullInTime = store.failure === null && empty.totals.entries <= 22;
  while (store.failure === null) {
    expectedEntries = empty.totals.entries;
    await Promise.race([empty.append(store, [large]), store.failed]);
  }
  await store.close();
  const warnings = lines.filter(({ message }) => message.includes('has no hard links')).length;
  return { warnings, isNearlyFullInTime, isComplete: await isComplete() };
}

/** The copy of the write-ahead log fits, but its table does not. The store is too small for a compaction to change its size. */
async function startWithoutRoomForCopy(): Promise<object> {
  emptyDisk();
  refuseHardLinks();
  const store = await open(disk, lines);
  expectedEntries = 3;
  await new Model().append(store, Array(expectedEntries).fill(large));
  await store.close();
  fill(join(disk, '.filler'), 3 * MIB);
  const error = await isComplete().catch(({ message }) => message);
  rmSync(join(disk, '.filler'));
  return { error, isComplete: await isComplete() };
}

const results = {
  expiry: await fillAndExpire(),
  largeWrite: await writeTooMuch(),
  failedCompaction: await startAfterFailedCompaction(),
  failedLargeCompaction: await startAfterFailedCompaction({ maxVerifiedBytes: 0, checkStepMs: 0 }),
  noRoom: await postponeCompaction(),
  setAside: await setAsideTooMuch(),
  noLinks: await fillWithoutHardLinks(),
  noCopy: await startWithoutRoomForCopy(),
};
process.stdout.write(JSON.stringify(results));
