import {
  chmodSync,
  chownSync,
  cpSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import t from 'tap';
import { numberFileText } from '../../src/storage/files/files.js';
import { isMarkedSynced } from '../../src/storage/files/marks.js';
import { verifyStore } from '../../src/storage/offline/verify.js';
import { temporaryDirectory } from '../support/directories.js';
import { outsideLock, populate, runLimited } from './open-helpers.js';
import { filesIn, fingerprint, open, reopen } from './stores.js';

/** Runs `action` as a user to whom file permissions apply. */
async function withoutRoot(action: () => Promise<unknown>): Promise<void> {
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(65_534);
  await action().finally(() => isRoot && process.seteuid?.(0));
}

function chmodAll(directory: string, files: number, directories: number): void {
  for (const name of ['', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })]) {
    const path = join(directory, name);
    chmodSync(path, statSync(path).isDirectory() ? directories : files);
  }
}

t.test('Data directory: is created with its parents and is private', async (t) => {
  const directory = join(temporaryDirectory(t), 'a/b');
  t.strictSame(await reopen(directory), { wasDamaged: false, channels: [] });
  t.equal(statSync(directory).mode & 0o777, 0o700);
});

t.test('Data directory: counts as empty with lost+found, dot files or an interrupted creation', async (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, 'lost+found'));
  writeFileSync(join(directory, '.keep'), '');
  t.strictSame(await reopen(directory), { wasDamaged: false, channels: [] });
  rmSync(join(directory, 'lumesh.format'));
  writeFileSync(join(directory, 'lumesh.format.new'), 'lumesh sto');
  t.strictSame(await reopen(directory), { wasDamaged: false, channels: [] });
});

t.test('Data directory: its tables count as synced only until it is copied', async (t) => {
  const { directory } = await populate(t);
  const copy = temporaryDirectory(t);
  cpSync(directory, copy, { recursive: true, preserveTimestamps: true });
  t.strictSame([await isMarkedSynced(join(directory, 'db')), await isMarkedSynced(join(copy, 'db'))], [true, false]);
});

t.test('Data directory: is refused and left untouched if it holds unrelated files', async (t) => {
  const directory = temporaryDirectory(t);
  mkdirSync(join(directory, 'db'));
  writeFileSync(join(directory, 'db/schema.sql'), 'create table orders;');
  await t.rejects(open(directory), {
    message: `cannot open ${directory} (storage.directory): it contains "db" but no lumesh store; use an empty directory or the data directory of a node`,
  });
  t.strictSame(readdirSync(directory, { recursive: true }), ['db', 'db/schema.sql']);
  await t.rejects(open(join(directory, 'db/schema.sql')), /ENOTDIR/);
});

t.test('Data directory: is refused and left untouched if it has a newer format', async (t) => {
  const { directory } = await populate(t);
  writeFileSync(join(directory, 'lumesh.format'), numberFileText('lumesh storage format', 5));
  rmSync(join(directory, 'lumesh.lock'), { recursive: true });
  const before = fingerprint(directory);
  const error = /it has storage format 5, but this release reads only formats 1 to 4; run a newer release/;
  await t.rejects(open(directory), error);
  await t.rejects(verifyStore(directory), error);
  t.strictSame(fingerprint(directory), before);
});

t.test('Data directory: stays locked after a second attempt in the same process, by any path', async (t) => {
  const { directory, checkIntact } = await populate(t);
  const alias = join(temporaryDirectory(t), 'alias');
  symlinkSync(directory, alias);
  const store = await open(directory);
  const before = fingerprint(directory, outsideLock);
  await t.rejects(open(alias), /it is in use by a running node/);
  await t.rejects(verifyStore(directory), /it is in use by a running node/);
  t.match(await runLimited('-n 256', 'open', directory), /it is in use by a running node/);
  t.strictSame(fingerprint(directory, outsideLock), before);
  await store.close();
  await checkIntact();
});

t.test('Data directory: an unreadable file is an error, not damage', async (t) => {
  const { directory, checkIntact } = await populate(t);
  const before = fingerprint(directory, outsideLock);
  for (const name of filesIn(directory).filter(
    (one) => outsideLock(one) && !/LOCK|LOG|SYNCED|HEALED|erasures/.test(one),
  )) {
    chmodAll(directory, 0o666, 0o777);
    chmodSync(join(directory, name), 0);
    await withoutRoot(() =>
      t.rejects(open(directory), /EACCES.*; (give this user read and write access|.* run `chown -R)/, name),
    );
  }
  chmodAll(directory, 0o666, 0o777);
  t.strictSame(fingerprint(directory, outsideLock), before);
  await checkIntact();
});

t.test('Data directory: cannot be opened but can be verified if it is read-only', async (t) => {
  const { directory, checkIntact } = await populate(t);
  chmodAll(directory, 0o444, 0o555);
  await withoutRoot(async () => {
    await t.rejects(open(directory), /give this user read and write access|run `chown -R/);
    t.match(await verifyStore(directory), { damage: null, wasLocked: false, summary: { messages: 2 } });
  });
  chmodAll(directory, 0o644, 0o755);
  await checkIntact();
});

const needsRoot = process.geteuid?.() !== 0 && 'only root can create files of another user';

t.test('Data directory: a permission error names the owner and the fix', { skip: needsRoot }, async (t) => {
  const { directory } = await populate(t);
  const ownerIs = (path: string) => `; ${path} belongs to user ID 0, but lumesh runs as user ID 65534; `;
  const chown = (path: string) => `run \`chown -R 65534:${process.getegid!()} ${path}\``;
  const refuses = (path: string, text: string) =>
    withoutRoot(async () => t.match(await open(path).catch(({ message }) => message), text));
  await refuses(directory, `${ownerIs(directory)}${chown(directory)} as root`);
  chmodAll(directory, 0o644, 0o755);
  const child = join(directory, "it's new");
  await refuses(
    child,
    `${ownerIs(directory)}as root, create the directory and ${chown(`'${directory}/it'\\''s new'`)}`,
  );
  chownSync(directory, 65_534, 0);
  await refuses(directory, `belongs to user ID 0, but lumesh runs as user ID 65534; ${chown(directory)} as root`);
});

t.test('Data directory: a bug during a start is thrown unchanged and is not taken for damage', async (t) => {
  const { directory, checkIntact } = await populate(t);
  const bug = new TypeError('a bug');
  const { restore } = t.capture(ClassicLevel.prototype as { iterator(): unknown }, 'iterator', () => {
    throw bug;
  });
  t.equal(await open(directory).catch((error) => error), bug);
  restore();
  await checkIntact();
});
