import t from 'tap';
import { FIRST_KEY, LAST_KEY } from '../../../src/storage/records/keys.js';
import { Model } from '../../storage/model.js';
import { outsideLock, populate, runLimited } from '../../storage/open-helpers.js';
import { entry, fingerprint, open, reopen } from '../../storage/stores.js';
import { temporaryDirectory } from '../../support/directories.js';

t.test('Data directory: a lack of file descriptors at any step is an error, not damage', async (t) => {
  const { directory, checkIntact } = await populate(t);
  const errors: string[] = await runLimited('-n 64', 'descriptors', directory);
  t.ok(errors.length > 5);
  t.strictSame(
    errors.filter((error) => !error.endsWith('raise the open-file limit with ulimit -n')),
    [],
  );
  await checkIntact();
});

t.test('Store: a list that lacks a file descriptor for a table is retried, and omits no channel', async (t) => {
  const [directory, model] = [temporaryDirectory(t), new Model()];
  const store = await open(directory);
  // These names spread the heads over several tables.
  for (const letter of 'abcdefghijklmnopqrstuvwxyz') await model.append(store, [entry(1)], 0, letter.repeat(300_000));
  await store.database.compact(FIRST_KEY, LAST_KEY);
  await store.close();
  t.strictSame(await runLimited('-n 64', 'list', directory), { listed: ['b', 'c', 'd'] });
});

t.test('Data directory: a write error during recovery is an error, not damage', async (t) => {
  const { directory, checkIntact } = await populate(t);
  const before = fingerprint(directory, outsideLock);
  t.match(await runLimited('-f 2', 'open', directory), /^cannot open .*File too large/);
  t.strictSame(fingerprint(directory, outsideLock), before);
  await checkIntact();
});

t.test('Data directory: a write that fails halfway is not acknowledged, and earlier ones remain', async (t) => {
  const directory = temporaryDirectory(t);
  const { acknowledged, error } = await runLimited('-f 200', 'write', directory);
  t.match(error, /^cannot write to .*File too large/);
  t.ok(acknowledged > 5);
  const { wasDamaged, channels } = await reopen(directory);
  t.strictSame([wasDamaged, channels[0].entries.length], [false, acknowledged]);
});
