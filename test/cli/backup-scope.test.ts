/** Checks which stores `lumesh storage backup` copies. */
import t from 'tap';
import { nodesToCopy, workersByName } from '../../src/cli/storage/backup-scope.js';

const workers = ['a', 'a.2', 'a.3'];
const disks = [...workers, 'b', 'b.2', 'c'];

t.test('Backup scope: covers the machine unless the node or the directory names one worker', async (t) => {
  t.strictSame(nodesToCopy('/backup/a', {}, workers), workers);
  t.strictSame(nodesToCopy('/backup/a', { node: 'a' }, workers), ['a']);
  t.strictSame(nodesToCopy('/backup/a/worker-1', {}, workers), ['a']);
  t.strictSame(nodesToCopy('/backup/a/worker-2', { node: 'a.2' }, workers), ['a.2']);
  t.strictSame(nodesToCopy('/backup/worker-1', { machine: 'a' }, workers), workers);
});

t.test('Backup scope: machines with the names of workers are not mistaken for workers', async (t) => {
  t.strictSame(workersByName('a.2', disks), workers);
  const hosts = ['10.0.0.2', '10.0.0.3'];
  t.strictSame(workersByName(hosts[0], hosts), [hosts[0]]);
  const names = ['worker-1', 'worker-1.2'];
  t.strictSame(nodesToCopy('/backup/worker-1', {}, names), names);
  t.strictSame(nodesToCopy('/backup/worker-1/worker-1', {}, names), ['worker-1']);
});
