/** The checks with which a large store starts after kills, crashes and read errors. */
import { cpSync, existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openDatabase } from '../../../src/storage/files/database.js';
import { readCheckpoint, writeCheckpoint, writeUncheckedStarts } from '../../../src/storage/files/marks.js';
import { freeSpaceForStart } from '../../../src/storage/offline/start-checks.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { chunkKey, FIRST_KEY, LAST_KEY } from '../../../src/storage/records/keys.js';
import { Scan } from '../../../src/storage/records/records.js';
import { Model } from '../../storage/model.js';
import { entry, type LogLine, logTo, open } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';

/** Without time for its checks, a start checks one table after crashes. It also saves and logs every step. */
const LARGE = { maxVerifiedBytes: 0, checkStepMs: 0 };

const tablesIn = (directory: string) =>
  readdirSync(join(directory, 'db'))
    .filter((name) => name.endsWith('.ldb'))
    .sort();

// The original has five pages of records in three tables. They do not overlap, so LevelDB never compacts them.
const original = temporaryDirectory(t);
const filled = await open(original);
for (const channel of 'abcde') await new Model().append(filled, [entry(1, new Uint8Array(1_100_000))], 0, channel);
await filled.close();
const compacted = await openDatabase(join(original, 'db'));
await compacted.compactRange(FIRST_KEY, LAST_KEY);
await compacted.close();
const PERCENTS = { tables: [33, 66, 100], records: [60, 70, 80, 90, 100, 100] };

function copy(t: Test): string {
  const directory = temporaryDirectory(t);
  cpSync(original, directory, { recursive: true });
  return directory;
}

function damage(directory: string, table: number): void {
  const path = join(directory, 'db', tablesIn(directory)[table]);
  writeFileSync(path, readFileSync(path).fill(1, 500_000, 500_001));
}

/** Starts the store, and leaves the files that a kill before the scrub would leave. */
async function startAndKill(directory: string, settings: object = LARGE) {
  const lines: LogLine[] = [];
  const store = await open(directory, lines, settings);
  const marks = readdirSync(directory)
    .filter((name) => name.endsWith('checked'))
    .map((name) => [join(directory, name), readFileSync(join(directory, name))] as const);
  await store.close();
  for (const [path, text] of marks) writeFileSync(path, text);
  return { lines, wasDamaged: store.wasDamaged };
}

async function startsUntilDamage(directory: string, settings?: object): Promise<number> {
  let starts = 1;
  while (starts < 20 && !(await startAndKill(directory, settings)).wasDamaged) starts++;
  return starts;
}

/** Ends a start at its first log line that matches. Returns that line, or else whether the start has found damage. */
async function interrupt(directory: string, pattern: RegExp): Promise<LogLine | boolean> {
  const lines: LogLine[] = [];
  lines.push = (line) => {
    if (pattern.test(line.message)) throw Object.assign(new Error('interrupted'), { line });
    return 0;
  };
  return open(directory, lines, LARGE).then(
    (store) => store.close().then(() => store.wasDamaged),
    (error) => error.line ?? Promise.reject(error),
  );
}

t.test('Start: kills cause a limited check of the tables, which ends when all have passed', async (t) => {
  const directory = copy(t);
  const counts: unknown[] = [];
  for (let i = 0; i < 7; i++) {
    const { lines } = await startAndKill(directory);
    t.notMatch(JSON.stringify(lines), /whole store|records/);
    counts.push(/last (\d+) starts/.exec(lines[0]?.message)?.[1] ?? null);
  }
  t.strictSame(counts, [null, null, '2', '3', '4', null, '2']);
});

t.test('Start: the time limit doubles with each kill, up to a minute', async (t) => {
  const directory = copy(t);
  const limits: unknown[] = [];
  for (const starts of [2, 3, 6, 7, 5000, null]) {
    if (starts === null) writeFileSync(join(directory, 'lumesh.unchecked'), '');
    else await writeUncheckedStarts(directory, starts);
    limits.push((await startAndKill(directory, { maxVerifiedBytes: 0 })).lines[0].maxSeconds);
  }
  t.strictSame(limits, [2, 4, 32, 60, 60, 2], 'a kill during the update of the count causes the shortest check');
});

t.test('Start: repeated crashes find a damaged table wherever it is', async (t) => {
  const starts: number[] = [];
  for (const table of [2, 1, 0]) {
    const directory = copy(t);
    damage(directory, table);
    starts.push(await startsUntilDamage(directory));
  }
  t.strictSame(starts, [3, 4, 5]);
});

t.test('Start: the third start finds a damaged table if it has the time, and orderly stops do not count', async (t) => {
  const directory = copy(t);
  const settings = { ...LARGE, checkStepMs: 60_000 };
  for (let i = 0; i < 3; i++) await (await open(directory, [], settings)).close();
  damage(directory, 0);
  t.equal(await startsUntilDamage(directory, settings), 3);
});

t.test('Start: a table that is damaged after its check is found in the next pass', async (t) => {
  const directory = copy(t);
  for (let i = 0; i < 3; i++) await startAndKill(directory);
  damage(directory, 2);
  t.equal(await startsUntilDamage(directory), 4);
});

t.test('Start: a kill during the check of the tables lets the next start skip it', async (t) => {
  const directory = copy(t);
  for (let i = 0; i < 4; i++) await startAndKill(directory);
  t.match(await interrupt(directory, /verifying the tables/), { percent: 100 });
  t.strictSame((await startAndKill(directory)).lines, []);
});

/** Interrupts the verification of a suspect store after each step, until a start succeeds. */
async function verifyInSteps(directory: string) {
  writeFileSync(join(directory, 'lumesh.suspect'), 'Input/output error');
  const steps: string[] = [];
  while (steps.length < 30) {
    const result = await interrupt(directory, /verifying the (tables|records)/);
    if (typeof result === 'boolean') return { steps, wasDamaged: result };
    steps.push(`${result.message.split(' ')[2]} ${result.percent}`);
  }
  return { steps };
}

t.test('Start: an interrupted verification continues, and a later one starts over', async (t) => {
  const directory = copy(t);
  const steps = Object.entries(PERCENTS).flatMap(([part, percents]) => percents.map((one) => `${part} ${one}`));
  t.strictSame(await verifyInSteps(directory), { steps, wasDamaged: false });
  t.strictSame(await verifyInSteps(directory), { steps, wasDamaged: false });
});

t.test('Start: an interrupted verification still finds a missing record', async (t) => {
  const directory = copy(t);
  const database = await openDatabase(join(directory, 'db'));
  await database.del(chunkKey(1, 1));
  await database.close();
  t.equal((await verifyInSteps(directory)).wasDamaged, true);
});

/** Returns a suspect store whose verification has checked the tables and the first page of records. */
async function partlyVerified(t: Test): Promise<string> {
  const directory = copy(t);
  writeFileSync(join(directory, 'lumesh.suspect'), 'Input/output error');
  await interrupt(directory, /verifying the records/);
  return directory;
}

t.test('Start: a store is kept after a temporary read error', async (t) => {
  const directory = await partlyVerified(t);
  const path = join(directory, 'db', tablesIn(directory)[1]);
  const intact = readFileSync(path);
  writeFileSync(path, intact.subarray(0, 4096));
  await t.rejects(open(directory, [], LARGE), /IO error/);
  writeFileSync(path, intact);
  t.equal((await verifyInSteps(directory)).wasDamaged, false);
});

t.test('Start: a store is kept if an earlier release has saved a position that omits records', async (t) => {
  const directory = await partlyVerified(t);
  const database = join(directory, 'db');
  const { records } = await readCheckpoint(database);
  await writeCheckpoint(database, { records: { ...records, lastKey: chunkKey(4, 1).toString('hex') } });
  const { lines, wasDamaged } = await startAndKill(directory);
  t.equal(wasDamaged, false);
  t.ok(lines.some(({ message }) => message.endsWith('repeats it to confirm the damage')));
});

t.test('Start: a verification checks the tables again if it crashes without progress', async (t) => {
  const directory = await partlyVerified(t);
  damage(directory, 1);
  const { restore } = t.capture(Scan.prototype, 'next', () => Promise.reject(new Error('crashed')));
  await t.rejects(open(directory, [], LARGE), /crashed/);
  restore();
  const { lines } = await startAndKill(directory);
  t.match(lines.at(-1), { reason: /the table \d+\.ldb has a bad checksum/ });
  t.notMatch(JSON.stringify(lines), /verifying the records|repeats it/, 'LevelDB does not read the damaged table');
});

t.test('Start: the scrub follows a continued verification, because its earlier part can be out of date', async (t) => {
  const directory = await partlyVerified(t);
  damage(directory, 0);
  const store = await open(directory, [], LARGE);
  t.equal(existsSync(join(directory, 'lumesh.suspect')), false);
  await Promise.all([store.tick(), store.maintenance.scrubbing]);
  t.match(store.failure?.message, /has a bad checksum/);
  await store.close();
});

t.test('Start: a verification starts over if its position was altered or copied', async (t) => {
  const [directory, other] = [copy(t), temporaryDirectory(t)];
  writeFileSync(join(directory, 'lumesh.suspect'), 'Input/output error');
  await interrupt(directory, /verifying the records/);
  cpSync(directory, other, { recursive: true });
  const path = join(directory, 'db/VERIFIED');
  writeFileSync(path, readFileSync(path, 'utf8').replace('"checksum":', '"checksum":1'));
  for (const one of [directory, other]) t.match(await interrupt(one, /verifying the tables/), { percent: 33 });
});

t.test('Verification: reports the progress of the tables and of the records', async (t) => {
  const percents = { tables: [], records: [] };
  await verifyStore(original, ({ part, percent }) => percents[part].push(percent));
  t.strictSame(percents, PERCENTS);
});

t.test('Start: the unfinished tables of a full disk are deleted without reading the others', async (t) => {
  const directory = copy(t);
  const tables = tablesIn(directory);
  damage(directory, 0);
  writeFileSync(join(directory, 'db', '999999.ldb'), 'unfinished');
  t.equal(await freeSpaceForStart({ directory, log: logTo([]) }), false, 'a small store is verified first');
  t.equal(await freeSpaceForStart({ directory, log: logTo([]), ...LARGE }), true);
  t.strictSame(tablesIn(directory), tables);
});

t.test('Start: a full disk keeps its unused tables if the manifest has lost writes', async (t) => {
  const directory = copy(t);
  const tables = tablesIn(directory);
  const manifest = readdirSync(join(directory, 'db')).find((name) => name.startsWith('MANIFEST-'));
  truncateSync(join(directory, 'db', manifest), statSync(join(directory, 'db', manifest)).size - 1);
  t.equal(await freeSpaceForStart({ directory, log: logTo([]), ...LARGE }), false);
  t.strictSame(tablesIn(directory), tables);
});
