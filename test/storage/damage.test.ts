/** Damages data directories and checks that a store yields either its exact contents or a report of damage. */
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import { encodeRecord, keyOf, TOTALS_KEY } from '../../src/storage/codec.js';
import { type Database, openDatabase } from '../../src/storage/database.js';
import { verifyStore } from '../../src/storage/verify.js';
import fc from '../property.js';
import { entry, filesIn, fingerprint, type LogLine, Model, open, reopen, temporaryDirectory, write } from './stores.js';

/** The number of random cases. For a thorough run, use `DAMAGE_CASES=5000` and several values of `SEED`. */
const CASES = Number(process.env.DAMAGE_CASES ?? 60);

// Each start turns the log into a table, so the original has two tables and a log, with removals in each.
const original = temporaryDirectory(t);
const model = new Model();
for (let run = 0; run < 3; run++) {
  const store = await open(original);
  for (let batch = 0; batch < 5; batch++) {
    const records = Array.from({ length: 20 }, (_, i) => entry(run * 100 + batch * 20 + i));
    await write(store, model.batch(records, 5));
  }
  await store.close();
}
const INTACT = { wasDamaged: false, records: model.contents };
const DAMAGED = { wasDamaged: true, records: [] };

function copy(t: Test): string {
  const directory = temporaryDirectory(t);
  cpSync(original, directory, { recursive: true });
  return directory;
}

const fileOf = (directory: string, pattern: RegExp): string =>
  join(directory, filesIn(directory).findLast((name) => name.startsWith('db/') && pattern.test(name))!);

/** Returns the hashes of the files that hold data. */
const dataIn = (database: string) => fingerprint(database, (name) => !/^(LOCK|LOG)/.test(name));

function flip(path: string, bit: number): void {
  const bytes = readFileSync(path);
  bytes[(bit >> 3) % bytes.length] ^= 1 << (bit & 7);
  writeFileSync(path, bytes);
}

/** Changes the database through LevelDB, so that its own checksums are correct. */
async function edit(directory: string, change: (database: Database) => Promise<void>): Promise<void> {
  const database = await openDatabase(join(directory, 'db'));
  await change(database);
  await database.close();
}

const FAULTS: Record<string, (path: string, at: number) => void> = {
  flip,
  // Most of the structure of a table is at its end.
  flipNearEnd: (path, at) => flip(path, Math.max(0, statSync(path).size * 8 - 1 - (at % 2000))),
  truncate: (path, at) => truncateSync(path, at % statSync(path).size),
  zero: (path, at) => {
    const bytes = readFileSync(path);
    writeFileSync(path, bytes.fill(0, at % bytes.length, Math.min(bytes.length, (at % bytes.length) + 512)));
  },
  remove: (path) => rmSync(path),
};

t.test('Damage: random faults yield the exact contents or damage, and the damaged files are preserved', async (t) => {
  const files = filesIn(original).filter((name) => statSync(join(original, name)).size > 0 && !name.includes('LOG'));
  const faults = fc.record({
    file: fc.constantFrom(...files),
    fault: fc.constantFrom(...Object.keys(FAULTS)),
    at: fc.nat(2 ** 30),
  });
  const wrong: unknown[] = [];
  const seen = new Set<boolean>();
  for (const sample of fc.sample(fc.noBias(faults), CASES)) {
    const directory = copy(t);
    FAULTS[sample.fault](join(directory, sample.file), sample.at);
    const before = dataIn(join(directory, 'db'));
    const lines: LogLine[] = [];
    const contents = await reopen(directory, lines);
    seen.add(contents.wasDamaged);
    const isCorrect = contents.wasDamaged
      ? isDeepStrictEqual([contents, dataIn(join(String(lines[0].movedTo), 'db'))], [DAMAGED, before])
      : isDeepStrictEqual(contents, INTACT);
    if (!isCorrect) wrong.push(sample);
    rmSync(directory, { recursive: true });
  }
  t.strictSame(wrong, []);
  t.equal(seen.size, 2, 'both outcomes occurred');
});

const [FIRST_ID] = model.records.keys();
const DAMAGES: Record<string, [(directory: string) => unknown, RegExp]> = {
  'an altered payload': [
    (directory) =>
      edit(directory, async (database) => {
        const value = (await database.get(keyOf(FIRST_ID)))!;
        await database.put(keyOf(FIRST_ID), value.fill(0x41, 30, 31));
      }),
    /^record "\w+" has a bad checksum$/,
  ],
  'a record under another key': [
    (directory) => edit(directory, (database) => database.put(keyOf(FIRST_ID), encodeRecord(keyOf(1), entry(1)))),
    /^record "\w+" has a bad checksum$/,
  ],
  'a missing record': [
    (directory) => edit(directory, (database) => database.del(keyOf(FIRST_ID))),
    /224 records instead of 225/,
  ],
  'a removed record that has returned': [
    (directory) => edit(directory, (database) => database.put(keyOf(1), encodeRecord(keyOf(1), entry(1)))),
    /226 records instead of 225/,
  ],
  'a removed record in place of a missing one': [
    (directory) =>
      edit(directory, (database) =>
        database
          .batch()
          .del(keyOf(FIRST_ID))
          .put(keyOf(1), encodeRecord(keyOf(1), entry(1)))
          .write(),
      ),
    /lacks some records and contains removed ones/,
  ],
  'missing totals': [(directory) => edit(directory, (database) => database.del(TOTALS_KEY)), /totals is missing/],
  'a lost log': [(directory) => rmSync(fileOf(directory, /\.log$/)), /ends with batch 10, but batch 15 was synced/],
  'a lost table': [(directory) => rmSync(fileOf(directory, /\.ldb$/)), /LevelDB reports: .*1 missing files/],
  'a lost database': [(directory) => rmSync(join(directory, 'db'), { recursive: true }), /directory db is missing/],
  'a lost marker': [(directory) => rmSync(join(directory, 'lumesh.marker')), /^lumesh.marker is missing$/],
  'a lost format file': [(directory) => rmSync(join(directory, 'lumesh.format')), /^lumesh.format is missing$/],
  'a format version that a flipped bit turned into 3': [
    (directory) => flip(join(directory, 'lumesh.format'), 'lumesh storage format '.length * 8 + 1),
    /^lumesh.format has a bad checksum$/,
  ],
};

for (const [name, [damage, reason]] of Object.entries(DAMAGES)) {
  t.test(`Damage: verification and startup both report ${name}`, async (t) => {
    const directory = copy(t);
    await damage(directory);
    const before = fingerprint(directory);
    t.match((await verifyStore(directory)).damage, reason);
    t.strictSame(fingerprint(directory), before);
    const lines: LogLine[] = [];
    t.strictSame(await reopen(directory, lines), DAMAGED);
    t.match(lines, [{ level: 'error', event: 'storage_damaged', reason }]);
  });
}

t.test('Damage: a torn last batch is discarded as a whole', async (t) => {
  const written = copy(t);
  const store = await open(written);
  const marker = readFileSync(join(written, 'lumesh.marker'));
  // The batch spans several 32 KiB blocks of the log.
  await write(store, { added: [{ id: 1000, record: entry(1, new Uint8Array(80_000)) }], removed: [FIRST_ID] });
  await store.close();
  writeFileSync(join(written, 'lumesh.marker'), marker);
  for (const [fault, at] of [
    ['truncate', 3],
    ['truncate', 32_768],
    ['truncate', 80_000],
    ['zero', 0],
    ['flip', 8 * 40_000],
  ] as const) {
    const directory = temporaryDirectory(t);
    cpSync(written, directory, { recursive: true });
    FAULTS[fault](fileOf(directory, /\.log$/), at);
    t.strictSame(await reopen(directory), INTACT, `${fault} at ${at}`);
  }
});

const INTERRUPTIONS: Record<string, (path: (name: string) => string) => void> = {
  'a compaction': (path) => writeFileSync(path('db/000099.ldb'), 'unfinished'),
  'an append to the log': (path) => appendFileSync(fileOf(path(''), /\.log$/), Buffer.alloc(100)),
  'an update of the marker': (path) => writeFileSync(path('lumesh.marker.new'), 'synced'),
  recovery: (path) => {
    mkdirSync(path('db.new'));
    writeFileSync(path('db.new/CURRENT'), 'unfinished');
  },
  'the replacement of the database': (path) => renameSync(path('db'), path('db.old')),
  'the removal of the previous database': (path) => mkdirSync(path('db.old')),
};

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  t.test(`Damage: a power loss during ${name} loses nothing`, async (t) => {
    const directory = copy(t);
    interrupt((file) => join(directory, file));
    t.equal((await verifyStore(directory)).damage, null);
    t.strictSame(await reopen(directory), INTACT);
    t.strictSame(readdirSync(directory).sort(), ['db', 'lumesh.format', 'lumesh.lock', 'lumesh.marker']);
  });
}

t.test('Damage: is still reported after a power loss that follows the move', async (t) => {
  for (const lost of [['db'], ['db', 'lumesh.format', 'lumesh.marker']]) {
    const directory = copy(t);
    rmSync(fileOf(directory, /\.ldb$/));
    await reopen(directory);
    for (const name of lost) rmSync(join(directory, name), { recursive: true });
    t.strictSame(await reopen(directory), DAMAGED);
    t.equal(readdirSync(join(directory, 'damaged')).length, 1);
  }
});

t.test('Damage: the oldest and the three newest damaged stores are kept, and each deletion is logged', async (t) => {
  const directory = copy(t);
  const lines: LogLine[] = [];
  for (let i = 0; i < 6; i++) {
    rmSync(join(directory, 'db/CURRENT'));
    await reopen(directory, lines);
  }
  const moved = lines.flatMap(({ movedTo }) => movedTo ?? []);
  const savedFiles = readdirSync(join(directory, 'damaged')).map((name) => join(directory, 'damaged', name));
  t.strictSame(savedFiles.sort(), [moved[0], ...moved.slice(3)]);
  t.strictSame(
    lines.flatMap(({ level, deleted }) => (deleted ? [[level, deleted]] : [])),
    moved.slice(1, 3).map((path) => ['error', path]),
  );
});
