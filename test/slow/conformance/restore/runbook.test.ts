/** A drill of docs/backups.md. One backup is restored three times: without precautions, by the runbook, and into staging. */
import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { accepts } from '../../../node/tokens.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';
import { Backend, DrillCluster, lumesh, RUNBOOK_VARIABLES } from './drill-cluster.js';

/** The clocks are this far ahead after the backup, so that all deadlines are due. */
const LATER_MINUTES = 120;
const JOBS = { channel: 'jobs', consumer: 'workers' };

const root = temporaryDirectory(t);
const backend = await Backend.start(t);
const cluster = await DrillCluster.create(t, backend);
const publish = (channel: string, data: string, fields = {}) =>
  cluster.call('publish', { channel, data, idempotencyKey: data, ...fields });
/** A backup has the running time of the last save, so a restored release can lie slightly in the future. */
const pullJobs = async () => (await cluster.call('consumers.pull', { ...JOBS, max: 10, waitSeconds: 30 })).messages;
const dataOf = (messages: { data: string }[]): string[] => messages.map(({ data }) => data);
const deadlinesHaveRun = () => until(async () => (await cluster.keys('deadlines:lots')).length === 0);

async function restore(target: DrillCluster): Promise<void> {
  for (const node of target.nodes) {
    rmSync(target.directoryOf(node), { recursive: true, force: true });
    await lumesh('storage', 'restore', join(root, 'backup'), target.directoryOf(node), '--node', node.id);
  }
}

backend.acceptsPushes = false;
await cluster.startWith({}, 0);
const { position: erased } = await publish('orders', 'erased');
await publish('orders', 'kept');
await publish('room', 'purged');
await cluster.call('map.set', { channel: 'board', key: 'removed', data: 1 });
await publish('jobs', 'finished');
await cluster.call('consumers.release', { ...JOBS, leases: [(await pullJobs())[0].lease] });
for (const name of ['canceled', 'finished', 'repeatable'])
  await cluster.call('scripts.call', { method: 'set', data: { name, seconds: 3600, url: `${backend.url}/deadline` } });
await until(async () => (await cluster.call('consumers.list', { channel: 'push' })).consumers.length === 1);
await publish('user:ann', 'copied');
await until(async () => (await cluster.history('push')).length === 1);
await publish('user:ann', 'waiting');
await cluster.command('storage', 'backup', join(root, 'backup'), '--cluster');

/** Makes the changes that an operator must repeat, other than revocations and cancellations. */
async function deleteData(): Promise<void> {
  await cluster.call('history.purge', { channel: 'room' });
  await publish('orders', 'eraser', { erases: [erased] });
  await cluster.call('map.remove', { channel: 'board', key: 'removed' });
}

await cluster.command('revoke', 'mallory');
await deleteData();
await publish('orders', 'lost');
await cluster.call('scripts.call', { method: 'cancel', data: { name: 'canceled' } });
await cluster.call('consumers.ack', { ...JOBS, leases: [(await pullJobs())[0].lease] });
backend.acceptsPushes = true;
await until(() => backend.pushes.length === 2);
await cluster.stop();
await cluster.startWith({}, LATER_MINUTES);
await deadlinesHaveRun();
await cluster.stop();
const original = { pushes: backend.pushes.splice(0), deadlines: backend.deadlines.splice(0) };
renameSync(cluster.directoryOf(cluster.nodes[0]), join(root, 'old-node-1'));

t.beforeEach(() => {
  backend.pushes.length = 0;
  backend.deadlines.length = 0;
});
t.afterEach(() => cluster.kill());

t.test('Restore: without precautions, it undoes the changes since the backup', async (t) => {
  await restore(cluster);
  await cluster.startWith({}, LATER_MINUTES);
  t.equal(await accepts(cluster.entry, 'mallory'), true, 'a revoked token connects');
  t.strictSame(await cluster.history('room'), ['purged']);
  t.strictSame(await cluster.history('orders'), ['erased', 'kept']);
  t.strictSame(await cluster.keys('board'), ['removed']);
  t.strictSame(dataOf(await pullJobs()), ['finished']);
  t.match(
    await cluster.command('storage', 'status'),
    /downtime of 2 hours/,
    'the age of the backup counts as downtime',
  );

  await deadlinesHaveRun();
  const keyOf = (runs: Backend['deadlines']) => runs.find(({ name }) => name === 'finished')!.key;
  t.strictSame(backend.deadlines.map(({ name }) => name).sort(), ['canceled', 'finished', 'repeatable']);
  t.equal(keyOf(backend.deadlines), keyOf(original.deadlines), 'a finished deadline runs again with its key');

  await until(() => backend.pushes.length === 2);
  const [copied, waiting] = backend.pushes;
  t.strictSame(dataOf(backend.pushes), ['copied', 'waiting']);
  t.equal(copied.id, original.pushes[0].id, 'a push that was in the target keeps its ID');
  t.not(waiting.id, original.pushes[1].id, 'a push that was waiting in its source gets a new ID');
  t.strictSame([copied.source, waiting.source], [original.pushes[0].source, original.pushes[1].source]);
});

t.test('Restore: the runbook repeats the changes before clients, deadlines and webhooks resume', async (t) => {
  await restore(cluster);
  cpSync(join(root, 'old-node-1', 'revocations.json'), join(cluster.directoryOf(cluster.nodes[0]), 'revocations.json'));
  await cluster.startWith(RUNBOOK_VARIABLES, LATER_MINUTES);
  t.strictSame(cluster.entry.addresses.clients, [], 'no client can connect');

  await deleteData();
  for (const key of ['canceled', 'finished'])
    await cluster.command('call', 'map.remove', JSON.stringify({ channel: 'deadlines:lots', key }));
  await cluster.command('consumers', 'reset', 'jobs', 'workers', 'new');
  // The target of this drill holds one message, so the second push is copied only after the first reset.
  await cluster.command('consumers', 'reset', 'push', 'notifier', 'new');
  await until(async () => (await cluster.history('push'))[0] === 'waiting');
  await cluster.command('consumers', 'reset', 'push', 'notifier', 'new');
  for (const data of ['kept', 'lost']) await publish('orders', data);
  await publish('jobs', 'new');
  t.strictSame([backend.pushes, backend.deadlines], [[], []], 'nothing has reached the backend');

  await cluster.stop();
  await cluster.startWith({}, LATER_MINUTES);
  t.strictSame([await accepts(cluster.entry, 'mallory'), await accepts(cluster.entry, 'ann')], [false, true]);
  t.strictSame(await cluster.history('room'), []);
  t.strictSame(await cluster.history('orders'), ['kept', 'eraser', 'lost'], 'a key in the backup prevents a duplicate');
  t.strictSame(await cluster.keys('board'), []);
  t.strictSame(dataOf(await pullJobs()), ['new']);
  await deadlinesHaveRun();
  t.match(backend.deadlines, [{ name: 'repeatable' }], 'only the remaining deadline runs');
  await publish('user:ann', 'new');
  await until(() => backend.pushes.length > 0);
  t.strictSame(dataOf(backend.pushes), ['new']);
});

t.test("Restore: a staging cluster with other names keeps its pushes from production's webhook", async (t) => {
  const staging = await DrillCluster.create(t, backend, [
    'cluster.name=staging',
    'cluster.secret=staging-secret-of-the-drill',
  ]);
  for (const node of staging.nodes) node.flags = [...node.flags, `node.id=staging-${node.id}`];
  await restore(staging);
  await staging.startWith(RUNBOOK_VARIABLES, LATER_MINUTES);
  t.strictSame(await staging.history('user:ann'), ['copied', 'waiting']);
  await staging.stop();

  const stagingBackend = await Backend.start(t);
  const webhooks = [{ channel: 'push', consumer: 'notifier', url: `${stagingBackend.url}/push`, secret: 'staging' }];
  await staging.startWith({ ...RUNBOOK_VARIABLES, LUMESH_CONSUMERS_WEBHOOKS: JSON.stringify(webhooks) }, LATER_MINUTES);
  await until(() => stagingBackend.pushes.length === 2);
  t.strictSame(dataOf(stagingBackend.pushes), ['copied', 'waiting'], 'the pushes have waited');
  t.strictSame([backend.pushes, backend.deadlines], [[], []], 'nothing has reached production');
});
