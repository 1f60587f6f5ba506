/** Compares what LevelDB reads from a manifest with what it reads from the shortened one. */
import { deepStrictEqual } from 'node:assert';
import { linkSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import t from 'tap';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { openDatabase } from '../../../src/storage/files/database.js';
import { damageOf } from '../../../src/storage/files/errors.js';
import { readLogFile } from '../../../src/storage/files/leveldb/log-file.js';
import { fileName, readManifest, shortenManifest } from '../../../src/storage/files/leveldb/manifest.js';
import { FIRST_KEY } from '../../../src/storage/records/keys.js';
import { manifestOf } from '../../storage/manifests.js';
import { temporaryDirectory } from '../../support/directories.js';

const random = new SeededRandom(Number(process.env.SEED ?? 1), 'manifests');
const below = (limit: number): number => random.uint32() % limit;
const root = temporaryDirectory(t);

// Long keys make changes span blocks. The patched build would replace a manifest with only a few live tables.
const source = await openDatabase(join(root, 'source'), { createIfMissing: true });
for (let i = 0; i < 24; i++) {
  const key = Buffer.alloc(1 + below(i % 6 === 5 ? 20_000 : 500), 1 + below(12));
  await source.put(key, key);
  await (i % 4 === 3 ? source.compact(key, key) : source.compact(FIRST_KEY, FIRST_KEY));
}
await source.close();
const name = basename(manifestOf(source.location));
const original = readFileSync(join(source.location, name));
const lastNumber = Math.max(...readdirSync(source.location).map((one) => Number.parseInt(one, 10) || 0));
writeFileSync(join(root, 'empty'), '');

/** Returns the state with which LevelDB begins its next manifest. Every table exists, so that an outdated list opens too. */
async function recovered(manifest: Buffer): Promise<readonly Buffer[] | 'damage'> {
  const path = join(root, 'copy');
  rmSync(path, { recursive: true, force: true });
  mkdirSync(path);
  for (let number = 1; number <= lastNumber; number++)
    linkSync(join(root, 'empty'), join(path, fileName(number, 'ldb')));
  writeFileSync(join(path, 'CURRENT'), `${name}\n`);
  writeFileSync(join(path, name), manifest);
  try {
    await (await openDatabase(path)).close();
  } catch (error) {
    if (damageOf(error) === null) throw error;
    return 'damage';
  }
  return readLogFile(readFileSync(manifestOf(path))).records.slice(0, 2);
}

async function* partsOf(file: Buffer): AsyncIterable<Buffer> {
  for (let at = 0, end = 0; at < file.length; at = end) {
    end = at + 1 + below(50_000);
    yield file.subarray(at, end);
  }
}

async function recoveredFromShort(file: Buffer): ReturnType<typeof recovered> {
  const manifest = await readManifest(partsOf(file));
  return manifest === null || manifest.end === 'corrupt' ? 'damage' : recovered(shortenManifest(name, manifest).file);
}

/** A crash affects the end of the file, so half of the positions are there. */
const positionIn = ({ length }: Buffer): number => length - 1 - below(below(2) === 0 ? length : Math.min(length, 300));

const DAMAGE: Record<string, (file: Buffer) => Buffer> = {
  'a lost end': (file) => file.subarray(0, positionIn(file)),
  'zeros in place of its end': (file) => file.fill(0, positionIn(file)),
  'zeros after its end': (file) => Buffer.concat([file, Buffer.alloc(below(70_000))]),
  'other bytes after its end': (file) => Buffer.concat([file, Buffer.alloc(below(300), below(3))]),
  'zeros and then other bytes after its end': (file) =>
    Buffer.concat([file, Buffer.alloc(below(20)), Buffer.alloc(below(300), 1)]),
  'a flipped bit': (file) => {
    file[positionIn(file)] ^= 1 << below(8);
    return file;
  },
  'a sector of zeros': (file) => {
    const at = positionIn(file);
    return file.fill(0, at, Math.min(file.length, at + 512));
  },
};

t.test('Manifest: LevelDB recovers the same state from the shortened file', async (t) => {
  const manifest = await readManifest(partsOf(original));
  t.ok(manifest.summary.length > 32_768, 'the summary spans blocks');
  t.ok(manifest.summary.length < original.length);
  t.not(await recovered(original), 'damage');
  deepStrictEqual(await recoveredFromShort(original), await recovered(original));
});

for (const [kind, damage] of Object.entries(DAMAGE))
  t.test(`Manifest: with ${kind}, the shortened file gives the same state or the same refusal`, async () => {
    for (let round = 0; round < Number(process.env.ROUNDS ?? 20); round++) {
      const file = damage(Buffer.from(original));
      // LevelDB can overlook a lost change in the middle.
      const expected = readLogFile(file).damage === 'middle' ? 'damage' : await recovered(file);
      deepStrictEqual(await recoveredFromShort(file), expected, `round ${round}`);
    }
  });
