/** Tests how `--workers` divides the data directory, and which changes in the number of workers are refused. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { checkDataDirectory, storageFlags } from '../../src/cli/supervisor/data-directories.js';
import { loadConfig } from '../../src/config/load.js';

const withDirectory = (directory: string, bootstrap = 3) =>
  loadConfig({ settings: { storage: { directory, bootstrap } } });

function check(t: Test, names: readonly string[], workers: number): () => void {
  const loaded = withDirectory(t.testdir(Object.fromEntries(names.map((name) => [name, {}]))));
  return () => checkDataDirectory(loaded, workers);
}

t.test(
  'storageFlags: gives a worker a subdirectory and requires all workers of each machine to bootstrap',
  async (t) => {
    const directory = t.testdir();
    t.strictSame(storageFlags(withDirectory(directory, 1), 2, 4), [
      `storage.directory=${join(directory, 'worker-2')}`,
      'storage.bootstrap=4',
    ]);
    t.equal(storageFlags(withDirectory(directory, 3), 1, 4)[1], 'storage.bootstrap=12');
    t.strictSame(storageFlags(withDirectory(''), 1, 4), [], 'a worker without a directory gets no flags');
  },
);

t.test('checkDataDirectory: accepts a new directory, and the same or a higher number of workers', async (t) => {
  t.doesNotThrow(() => checkDataDirectory(withDirectory(join(t.testdir(), 'new')), 2));
  t.doesNotThrow(check(t, ['lost+found', '.snapshot'], 2));
  t.doesNotThrow(check(t, ['worker-1', 'worker-2'], 2));
  t.doesNotThrow(check(t, ['worker-1', 'worker-2'], 3));
  t.doesNotThrow(check(t, ['db', 'lumesh.format'], 1));
});

t.test('checkDataDirectory: refuses a number of workers that would leave data unused', async (t) => {
  t.throws(check(t, ['worker-2', 'worker-10'], 9), /worker-10, whose data 9 workers would not use.*--workers 10/);
  t.throws(check(t, ['worker-1'], 1), /a node without --workers would not use.*--workers 2/);
  t.throws(check(t, ['db', 'lumesh.format'], 2), /move all its files into \S+worker-1/);
  t.throws(check(t, ['db', 'worker-1'], 2), /it contains db/, 'an incomplete move is refused');
  t.throws(check(t, ['unfinished-restore', 'worker-1'], 2), /interrupted; repeat `lumesh storage restore`/);
});
