import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import t from 'tap';
import { checkRoom } from '../../src/storage/files/files.js';
import { FreeSpace } from '../../src/storage/maintenance/free-space.js';
import { logTo } from './stores.js';

const MIB = 2 ** 20;

for (const [name, sizes] of Object.entries({
  "frsize on Docker Desktop's bind mounts": { bsize: MIB, frsize: 4096 },
  'bsize if Node.js does not report frsize': { bsize: 4096 },
})) {
  t.test(`Free space: blocks are counted in ${name}`, async (t) => {
    const { restore } = t.capture(files, 'statfs', async () => ({ ...sizes, bavail: 256, blocks: 1000 }));
    syncBuiltinESMExports();
    t.teardown(() => {
      restore();
      syncBuiltinESMExports();
    });
    const space = new FreeSpace('data', 16 * MIB, logTo([]));
    await space.measure();
    t.strictSame([space.bytes, space.isNearlyFull], [MIB, true]);
    await t.rejects(checkRoom('data', 2 * MIB, 'a backup'), /needs 2 MiB while 1 MiB are free/);
  });
}
