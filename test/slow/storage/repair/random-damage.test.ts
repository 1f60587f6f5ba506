/** Damages stores at random, and checks what a repair promises about each channel. */
import { deepStrictEqual, match, ok } from 'node:assert';
import { cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import { isTombstone } from '../../../../src/core/message/erasure.js';
import { SeededRandom } from '../../../../src/sim/world/random.js';
import { StorageError } from '../../../../src/storage/files/errors.js';
import { databaseFiles, messagesOf, type Records, repair, Scenario, tamper } from '../../../storage/repair/scenario.js';
import { temporaryDirectory } from '../../../support/directories.js';

/** The number of stores. For a thorough run, use `REPAIR_STORES=100` and several values of `SEED`. */
const STORES = Number(process.env.REPAIR_STORES ?? 2);
const SEED = Number(process.env.SEED ?? 1);

type Below = (limit: number) => number;
type Damage = (directory: string, below: Below, history: readonly Records[]) => unknown;

async function writeStore(t: Test, below: Below): Promise<{ scenario: Scenario; history: Records[] }> {
  const scenario = await Scenario.start(t);
  const history: Records[] = [];
  for (let step = 0; step < 150; step++) {
    const channel = `c${below(8)}`;
    const [target] = scenario.contents(channel)?.entries.find(([, one]) => !isTombstone(one) && below(3) === 0) ?? [];
    const action = below(40);
    if (action < 2) await scenario.purge(channel);
    else if (action < 3) await scenario.delete(channel);
    else if (action < 7 && target !== undefined) await scenario.erase(channel, target);
    else if (action < 12)
      await scenario.consume(channel, `n${below(3)}`, (['small', 'large', 'deleted'] as const)[below(3)]);
    else if (action < 14) await scenario.sweep();
    else if (action < 15) await scenario.restart();
    else await scenario.publish(channel, 1 + below(4), { size: channel < 'c4' ? 8 : 1000, padding: below(2) * 1500 });
    if (step === 70) await scenario.compact();
    if (step === 135) await scenario.restart();
    history.push(await scenario.records());
  }
  await scenario.store.close();
  return { scenario, history };
}

/** Writes an earlier version of some records, which either were deleted or still exist. */
const revert =
  (count: number, wasDeleted: boolean, kinds = /./): Damage =>
  (directory, below, history) => {
    const now = history.at(-1)!;
    const versions = history
      .flatMap((records) => [...records])
      .filter(([key, value]) => (wasDeleted ? !now.has(key) : now.get(key)?.equals(value) === false))
      .filter(([key]) => kinds.test(Buffer.from(key, 'hex').toString('latin1', 0, 1)));
    return tamper(directory, async (database) => {
      for (let i = 0; i < count && versions.length > 0; i++) {
        const [key, value] = versions[below(versions.length)];
        await database.put(Buffer.from(key, 'hex'), value);
      }
    });
  };

const anyRecord =
  (change: (value: Buffer) => Buffer | null): Damage =>
  (directory, below, history) => {
    const records = [...history.at(-1)!].filter(([key]) => below(4) === 0 || !key.startsWith('6c'));
    const [name, value] = records[below(records.length)];
    const [key, changed] = [Buffer.from(name, 'hex'), change(value)];
    return tamper(directory, (database) => (changed === null ? database.del(key) : database.put(key, changed)));
  };

const anyFile =
  (pattern: RegExp, change: (path: string, bytes: Buffer, at: number) => void): Damage =>
  (directory, below) => {
    const paths = databaseFiles(directory, pattern);
    const path = paths[below(paths.length)];
    const bytes = readFileSync(path);
    if (bytes.length > 0) change(path, bytes, below(bytes.length));
  };

const FILE_DAMAGE: Record<string, Parameters<typeof anyFile>[1]> = {
  'a flipped bit': (path, bytes, at) => writeFileSync(path, bytes.fill(bytes[at] ^ (1 << (at % 8)), at, at + 1)),
  'a zeroed sector': (path, bytes, at) => writeFileSync(path, bytes.fill(0, at, Math.min(bytes.length, at + 4096))),
  'a lost end': (path, _bytes, at) => truncateSync(path, at),
  'the loss': (path) => rmSync(path),
};

const DAMAGE: Record<string, Damage> = {
  'a deleted record returns': revert(1, true),
  'deleted records return': revert(6, true, /[^h]/),
  'a deleted head returns': revert(1, true, /h/),
  'a record reverts': revert(1, false, /[^h]/),
  'a head reverts': revert(1, false, /h/),
  'a record is missing': anyRecord(() => null),
  'a record has a bad checksum': anyRecord((value) => Buffer.concat([value, Buffer.of(1)])),
  'the marker is missing': (directory) => rmSync(join(directory, 'lumesh.marker')),
};
for (const [name, change] of Object.entries(FILE_DAMAGE))
  for (const pattern of [/ldb$/, /\d\.log$/, /MANIFEST/]) DAMAGE[`${name} of ${pattern}`] = anyFile(pattern, change);

const SEVERAL = 'several faults';
const SINGLE_FAULTS = Object.values(DAMAGE);
const [RECORD_FAULTS, FILE_FAULTS] = [SINGLE_FAULTS.slice(0, 7), SINGLE_FAULTS.slice(8)];

/** LevelDB cannot open a damaged file, so the records are changed first. */
const severalFaults: Damage = async (directory, below, history) => {
  for (let i = 0; i < 4; i++) await RECORD_FAULTS[below(RECORD_FAULTS.length)](directory, below, history);
  if (below(2) === 0) await FILE_FAULTS[below(FILE_FAULTS.length)](directory, below, history);
};

/** Damage that removes nothing, so the repair must keep every message and position. */
const HARMLESS = /deleted records? returns?|marker/;
/** Damage after which the repair may need consent, because it cannot tell which channels are affected. */
const UNCONFINED = /log|MANIFEST|ldb|several/;

async function checkRepair(t: Test, scenario: Scenario, directory: string, damage: string): Promise<void> {
  let keepDoubtful = false;
  const result = await repair(t, directory).catch((error) => {
    if (!(error instanceof StorageError && UNCONFINED.test(damage))) throw error;
    if (/no channel in it is readable/.test(error.message)) return null;
    match(error.message, /add --keep-doubtful/);
    keepDoubtful = true;
    return repair(t, directory, { keepDoubtful });
  });
  if (result === null) return;
  const { report, channels, of } = result;
  if (report.isComplete) deepStrictEqual(channels, scenario.model.contents);
  if (keepDoubtful) return deepStrictEqual(report.resetChannels, channels.length);
  // One fault can hide another from the totals, so the result then only has to be an intact store.
  if (damage === SEVERAL) return;
  const returned = channels.flatMap(messagesOf).filter((text) => scenario.removed.has(text));
  ok(returned.length === 0, `a purged or erased message has returned: ${JSON.stringify(report)}`);
  for (const expected of scenario.model.contents) {
    const { channel, head, entries } = expected;
    const [actual, affected] = [of(channel), report.affected.find((one) => one.channel === channel)];
    if (HARMLESS.test(damage)) deepStrictEqual([actual.head, actual.entries], [head, entries]);
    if (actual === undefined) {
      match(report.findings.join(), /lost completely|checksum of the store is lost/);
      continue;
    }
    const keepsPositions = isDeepStrictEqual(actual.head.epochHistory, head.epochHistory);
    deepStrictEqual(keepsPositions, !affected?.isReset);
    const retained = actual.entries.filter(([offset]) => offset >= head.firstOffset);
    const hasSameEnd = actual.head.lastOffset === head.lastOffset || entries.length === 0;
    const isWhole = hasSameEnd && isDeepStrictEqual(retained, entries);
    ok(isWhole || !keepsPositions, `${channel} has lost messages unnoticed: ${JSON.stringify(report)}`);
    const originals = new Map(entries);
    for (const [offset, one] of retained) ok(isTombstone(one) || isDeepStrictEqual(one, originals.get(offset)));
  }
}

for (let seed = 1000 * SEED; seed < 1000 * SEED + STORES; seed++)
  t.test(`Repair: keeps its promises under each kind of damage (seed ${seed})`, async (t) => {
    const random = new SeededRandom(seed);
    const below = (limit: number): number => random.uint32() % limit;
    const { scenario, history } = await writeStore(t, below);
    for (const [name, damage] of Object.entries(DAMAGE)) {
      const directory = temporaryDirectory(t);
      cpSync(scenario.directory, directory, { recursive: true });
      await damage(directory, below, history);
      t.equal(await checkRepair(t, scenario, directory, name).catch(String), undefined, name);
    }
    for (let i = 0; i < 4; i++) {
      const directory = temporaryDirectory(t);
      cpSync(scenario.directory, directory, { recursive: true });
      await severalFaults(directory, below, history);
      t.equal(await checkRepair(t, scenario, directory, SEVERAL).catch(String), undefined, SEVERAL);
    }
  });
