/** Checks which stores `lumesh storage backup` copies. */
import t from 'tap';
import { nodesToCopy, workersOf } from '../../src/cli/storage/backup-scope.js';

const workers = ['a', 'a.2', 'a.3'];
const disks = [...workers, 'b', 'b.2', 'c'];

t.test('Backup scope: covers the machine unless the node or the directory names one worker', async (t) => {
  // Earlier releases do not list their workers.
  for (const listed of [workers, undefined]) {
    const scope = (directory, named, node) =>
      nodesToCopy(directory, { node: named }, workersOf({ node, workers: listed }, disks));
    t.strictSame(scope('/backup/a', undefined, 'a'), workers);
    t.strictSame(scope('/backup/a', undefined, 'a.2'), workers, 'another worker responds while the first is down');
    t.strictSame(scope('/backup/a', 'a', 'a'), ['a']);
    t.strictSame(scope('/backup/a/worker-1', 'a', 'a'), ['a']);
    t.strictSame(scope('/backup/a/worker-1', undefined, 'a.2'), ['a']);
    t.strictSame(scope('/backup/a/worker-2', 'a.2', 'a.2'), ['a.2']);
  }
  t.strictSame(nodesToCopy('/backup/worker-1', { machine: 'a' }, workers), workers);
});

t.test('Backup scope: machines with the names of workers are not mistaken for workers', async (t) => {
  t.strictSame(workersOf({ node: 'a', workers: [] }, disks), ['a']);
  const hosts = ['10.0.0.2', '10.0.0.3'];
  t.strictSame(workersOf({ node: hosts[0] }, hosts), [hosts[0]]);
  const names = ['worker-1', 'worker-1.2'];
  t.strictSame(nodesToCopy('/backup/worker-1', {}, names), names);
  t.strictSame(nodesToCopy('/backup/worker-1/worker-1', {}, names), ['worker-1']);
});
