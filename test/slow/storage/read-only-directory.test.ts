import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { MAIN, NODE } from '../../support/program.js';

const UNSHARE = ['--user', '--map-root-user', '--mount'];
const BACKUP = fileURLToPath(new URL('../../../test/fixtures/cluster-backup-1', import.meta.url));
const skip = missing('unshare', ...UNSHARE, 'true');

t.test('storage restore: reports that the target is on a read-only file system', { skip }, async (t) => {
  const script = 'mount -t tmpfs -o ro none "$3" && exec "$0" "$1" storage restore "$2" "$3/data" --node node-3';
  const child = spawnSync('unshare', [...UNSHARE, 'sh', '-c', script, NODE, MAIN, BACKUP, temporaryDirectory(t)]);
  t.match(child.stderr.toString(), /EROFS.*mount the file system as writable/);
  t.equal(child.status, 1);
});
