/** Checks that a repair still collects its writes into batches after the first full one. */
import t from 'tap';
import { openDatabase } from '../../../src/storage/files/database.js';
import { Catalog } from '../../../src/storage/offline/repair/catalog.js';
import { SavedMessages } from '../../../src/storage/offline/repair/saved-messages.js';
import { temporaryDirectory } from '../../support/directories.js';
import { entry, holdsText } from '../stores.js';

const BATCH_BYTES = 1_048_576;

t.test('Catalog: is no longer full after a flush', async (t) => {
  const database = await openDatabase(temporaryDirectory(t), { createIfMissing: true });
  t.teardown(() => database.close());
  const catalog = new Catalog(database);
  catalog.put(Buffer.from('key'), Buffer.alloc(BATCH_BYTES));
  t.equal(catalog.isFull, true);
  await catalog.flush();
  t.equal(catalog.isFull, false);
});

t.test('SavedMessages: collects small messages again after a large one', async (t) => {
  const directory = temporaryDirectory(t);
  const saved = new SavedMessages(directory);
  for (const [i, text] of ['large'.padEnd(BATCH_BYTES), 'second', 'third'].entries())
    await saved.add('orders', i + 1, [entry(i + 1, text)]);
  t.strictSame([holdsText(directory, 'large'), holdsText(directory, 'second')], [true, false]);
  await saved.flush();
  t.ok(holdsText(directory, 'second'));
});
