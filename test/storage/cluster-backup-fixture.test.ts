/** Restores a cluster backup that the first release with such backups has written. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { restore } from '../../src/storage/offline/restore/restore.js';
import { temporaryDirectory } from '../support/directories.js';
import { contentsOf } from './model.js';
import { filesIn, open } from './stores.js';

const FIXTURE = fileURLToPath(new URL('../../test/fixtures/cluster-backup-1', import.meta.url));

t.test('Restore: reads a cluster backup of version 1, and gives the store the identity of the node', async (t) => {
  const target = temporaryDirectory(t);
  await restore(FIXTURE, target, { machine: 'node-3', onProgress: () => undefined });
  t.strictSame(
    filesIn(target).filter((name) => /LOG|LOCK/.test(name)),
    [],
  );
  const store = await open(target);
  t.teardown(() => store.close());
  t.match(store.node, { nodeId: 'node-3', diskId: '67853e0d9f59eadd', rosters: { clusterId: '2a3b9ab6bc4d2b61' } });
  const [{ channel, entries }] = await contentsOf(store);
  t.strictSame(
    [channel, ...entries.map(([, { data }]) => Buffer.from(data).toString())],
    ['orders', 'first', 'second'],
  );
  t.match(readFileSync(join(target, 'revocations.json'), 'utf8'), /"ann"/);
});
