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
import { crc32 } from 'node:zlib';
import t, { type Test } from 'tap';
import { type Database, openDatabase } from '../../../src/storage/files/database.js';
import type { LevelStore } from '../../../src/storage/level-store.js';
import { verifyStore } from '../../../src/storage/offline/verify.js';
import { chunkKey, FIRST_KEY, headKey, indexKey, LAST_KEY, totalsKey } from '../../../src/storage/records/keys.js';
import { contentsOf, Model, read } from '../../storage/model.js';
import { entry, filesIn, fingerprint, type LogLine, open, reopen } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';
import fc from '../../support/property.js';

/** The number of random cases. For a thorough run, use `DAMAGE_CASES=5000` and several values of `SEED`. */
const CASES = Number(process.env.DAMAGE_CASES ?? 60);

// The original has one table and a log, with a trim in each batch.
const original = temporaryDirectory(t);
const model = new Model();
for (let run = 0; run < 3; run++) {
  const store = await open(original);
  // With several tables, the lookups of each copy could start a compaction that rewrites the damaged one.
  if (run === 2) await store.database.compactRange(FIRST_KEY, LAST_KEY);
  for (let batch = 0; batch < 5; batch++) {
    const offsets = Array.from({ length: 20 }, (_, i) => run * 100 + batch * 20 + i + 1);
    await model.append(
      store,
      offsets.map((offset) => ({ ...entry(offset), key: `key-${offset}` })),
      5,
    );
  }
  await store.close();
}
const INTACT = { wasDamaged: false, channels: model.contents };
const DAMAGED = { wasDamaged: true, channels: [] };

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
  const files = filesIn(original).filter(
    (name) => statSync(join(original, name)).size > 0 && !/LOG|SYNCED|HEALED/.test(name),
  );
  const faults = fc.record({
    file: fc.constantFrom(...files),
    fault: fc.constantFrom(...Object.keys(FAULTS)),
    at: fc.nat(2 ** 30),
  });
  const wrong: unknown[] = [];
  const seen = new Set<boolean>();
  for (const sample of await fc.sample(fc.noBias(faults), { numRuns: CASES })) {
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

const LAST_CHUNK = chunkKey(1, 300);

const alter = (key: Buffer) => (directory: string) =>
  edit(directory, async (database) => database.put(key, (await database.get(key))!.fill(0x41, 1, 2)));
const remove = (key: Buffer) => (directory: string) => edit(directory, (database) => database.del(key));

/** Writes a record with a correct checksum that the totals do not count. */
function insert(database: Database, key: Buffer): Promise<void> {
  const value = Buffer.alloc(5);
  value.writeUInt32LE(crc32(value.subarray(0, 1), crc32(key)), 1);
  return database.put(key, value);
}

type Damage = [(directory: string) => unknown, RegExp];

/** Damage that the start of a large store does not notice. */
const HIDDEN_DAMAGES: Record<string, Damage> = {
  'an altered payload': [alter(LAST_CHUNK), /record \w+ has a bad checksum$/],
  'a record under another key': [
    (directory) =>
      edit(directory, async (database) => database.put(LAST_CHUNK, (await database.get(chunkKey(1, 280)))!)),
    /record \w+ has a bad checksum$/,
  ],
  'a missing record': [remove(indexKey(1, 'key-300')), /316 records instead of 317/],
  'a removed record that has returned': [
    (directory) => edit(directory, (database) => insert(database, indexKey(1, 'removed'))),
    /318 records instead of 317/,
  ],
  'a removed record in place of a missing one': [
    (directory) =>
      edit(directory, async (database) => {
        await database.del(indexKey(1, 'key-300'));
        await insert(database, indexKey(1, 'removed'));
      }),
    /lacks some records and contains removed ones/,
  ],
  'a flipped bit in a table': [
    (directory) => {
      const path = fileOf(directory, /\.ldb$/);
      flip(path, 8 * readFileSync(path).indexOf('message 150'));
    },
    /the table \d+\.ldb has a bad checksum/,
  ],
};

const EVIDENT_DAMAGES: Record<string, Damage> = {
  'missing totals': [remove(totalsKey(15)), /counts the contents of the database is missing/],
  'a lost log': [(directory) => rmSync(fileOf(directory, /\.log$/)), /ends with batch 10, but batch 15 was synced/],
  'a lost table': [(directory) => rmSync(fileOf(directory, /\.ldb$/)), /LevelDB reports: .*1 missing files/],
  'a lost database': [(directory) => rmSync(join(directory, 'db'), { recursive: true }), /directory db is missing/],
  'a lost marker': [(directory) => rmSync(join(directory, 'lumesh.marker')), /^lumesh.marker is missing$/],
  'a lost format file': [(directory) => rmSync(join(directory, 'lumesh.format')), /^lumesh.format is missing$/],
  'a format version that a flipped bit turned into 3': [
    (directory) => flip(join(directory, 'lumesh.format'), 'lumesh storage format '.length * 8),
    /^lumesh.format has a bad checksum$/,
  ],
};

for (const [name, [damage, reason]] of Object.entries({ ...HIDDEN_DAMAGES, ...EVIDENT_DAMAGES })) {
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

/** Makes a store of any size start as a large one does. */
const LARGE = { maxVerifiedBytes: 0 };

for (const [name, [damage, reason]] of Object.entries(EVIDENT_DAMAGES)) {
  t.test(`Damage: the start of a large store reports ${name}`, async (t) => {
    const directory = copy(t);
    await damage(directory);
    const lines: LogLine[] = [];
    t.strictSame(await reopen(directory, lines, LARGE), DAMAGED);
    t.match(lines, [{ event: 'storage_damaged', reason }]);
  });
}

t.test('Damage: the start of a large store reports a batch that is lost in the middle of the log', async (t) => {
  const directory = copy(t);
  const store = await open(directory);
  for (const channel of 'abc') await new Model().append(store, [entry(1, new Uint8Array(80_000))], 0, channel);
  await store.close();
  flip(fileOf(directory, /\.log$/), 8 * 120_000);
  const lines: LogLine[] = [];
  t.strictSame(await reopen(directory, lines, LARGE), DAMAGED);
  t.match(lines, [{ reason: 'the database has lost a write (batch 17)' }]);
});

/** Checks that `detect` stops a running store, and that the next start moves the store aside. */
async function checkStops(t: Test, directory: string, reason: RegExp, detect: (store: LevelStore) => unknown) {
  const lines: LogLine[] = [];
  const store = await open(directory, lines, LARGE);
  await detect(store);
  await store.failed;
  await store.close();
  t.match(lines, [{ level: 'error', event: 'storage_failed', error: reason }]);
  t.strictSame(await reopen(directory, [], LARGE), DAMAGED);
}

for (const [name, [damage, reason]] of Object.entries(HIDDEN_DAMAGES)) {
  t.test(`Damage: the scrub of a large store finds ${name}`, async (t) => {
    const directory = copy(t);
    await damage(directory);
    await checkStops(t, directory, reason, (store) => store.scrub());
  });
}

t.test('Damage: a read stops the store instead of returning less', async (t) => {
  const unexpected = () => t.fail('a damaged store must not call back');
  const readAll = (store: LevelStore) =>
    void read(store, store.open('orders'), { from: 76, to: 300 }, 1e6).then(unexpected);
  const cases: [...Damage, (store: LevelStore) => unknown][] = [
    [alter(LAST_CHUNK), /bad checksum/, readAll],
    [remove(chunkKey(1, 200)), /offset 181 of "orders" is missing/, readAll],
    [remove(LAST_CHUNK), /offset 281 of "orders" is missing/, readAll],
    [alter(headKey('orders')), /bad checksum/, (store) => store.list('', 10, unexpected)],
    [alter(headKey('orders')), /bad checksum/, (store) => t.throws(() => store.open('orders'), /is damaged/)],
    [
      alter(indexKey(1, 'key-300')),
      /bad checksum/,
      (store) => t.throws(() => store.findKey(store.open('orders'), 'key-300'), /is damaged/),
    ],
  ];
  for (const [damage, reason, detect] of cases) {
    const directory = copy(t);
    await damage(directory);
    await checkStops(t, directory, reason, detect);
  }
});

t.test('Damage: a suspect store that passes the verification is kept', async (t) => {
  const directory = copy(t);
  writeFileSync(join(directory, 'lumesh.suspect'), 'Input/output error');
  const lines: LogLine[] = [];
  const store = await open(directory, lines, LARGE);
  t.strictSame(await contentsOf(store), INTACT.channels);
  await store.close();
  t.match(lines.at(-1), { level: 'warn', message: /intact despite an earlier error/, reason: 'Input/output error' });
  t.notOk(readdirSync(directory).includes('lumesh.suspect'));
});

t.test('Damage: a torn last batch is discarded as a whole', async (t) => {
  const written = copy(t);
  const store = await open(written);
  const marker = readFileSync(join(written, 'lumesh.marker'));
  // The batch spans several 32 KiB blocks of the log.
  await new Model().append(store, [entry(1, new Uint8Array(80_000))], 0, 'large');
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
  'a downgrade': (path) => mkdirSync(path('db.v1')),
  'the removal of the previous database': (path) => mkdirSync(path('db.old')),
};

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  t.test(`Damage: a power loss during ${name} loses nothing`, async (t) => {
    const directory = copy(t);
    interrupt((file) => join(directory, file));
    t.equal((await verifyStore(directory)).damage, null);
    t.strictSame(await reopen(directory), INTACT);
    t.strictSame(readdirSync(directory).sort(), [
      'db',
      'lumesh.erasures',
      'lumesh.format',
      'lumesh.lock',
      'lumesh.marker',
    ]);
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
