/** Restarts, slow nodes, bugs and failing disks in a cluster with durable channels. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { until } from '../../../support/until.js';
import { addNodes, apiOf, expectAlerts, metric, monitor, writeScript } from './monitored.js';

const THROW_ON_SIGNAL = `process.on('SIGUSR2', () => { throw new Error('a bug'); });`;
const DISK_WITH_100_MB = `import fs from 'node:fs/promises'; import { syncBuiltinESMExports } from 'node:module';
  fs.statfs = async () => ({ bsize: 1000, blocks: 1e6, bavail: 1e5 }); syncBuiltinESMExports();`;
/** A test cannot create a cgroup without root, so this replaces the kernel's files with those of one that is 85% full. */
const FULL_CONTAINER = `import syncFs from 'node:fs'; const { readFileSync } = syncFs;
  const files = { '/proc/self/cgroup': '0::/', '/proc/self/mountinfo': '1 1 0:1 / /cgroup rw - cgroup2 cgroup2 rw',
    '/proc/self/status': 'RssAnon: 850000 kB', '/cgroup/memory.max': '1000000000', '/cgroup/memory.stat': 'active_anon 850000000' };
  syncFs.readFileSync = (path, options) => files[path] ?? readFileSync(path, options); syncBuiltinESMExports();`;

function flipBits(database: string): void {
  for (const name of readdirSync(database).filter((one) => one.endsWith('.ldb'))) {
    const bytes = readFileSync(join(database, name));
    bytes[bytes.length >> 1] ^= 4;
    writeFileSync(join(database, name), bytes);
  }
}

export async function storageFaults(t: Test): Promise<void> {
  const cluster = new DurableCluster(t, ['storage.coldStartSeconds=1']);
  const nodes = await addNodes(cluster, 3);
  const [one, two, three] = nodes;
  for (const node of nodes) node.preload = THROW_ON_SIGNAL;
  const [prometheus] = await Promise.all([monitor(t, nodes), cluster.start()]);
  await cluster.settled();
  const restart = async (node: NodeProcess) => {
    await cluster.start([node]);
    await cluster.settled();
  };

  await prometheus.record(60);
  for (const node of nodes) {
    await cluster.underLoad(6, () => node.end('SIGTERM'));
    await prometheus.record(45, { down: [apiOf(node)] });
    await restart(node);
    await prometheus.record(15);
  }
  await prometheus.record(20 * 60);
  await expectAlerts(t, prometheus, 'a rolling restart', []);

  await prometheus.record(15);
  // The first node with an exception exits, so that a later one keeps running.
  one.signal('SIGUSR2');
  await one.exited();
  await one.end('SIGKILL');
  await two.end('SIGKILL');
  await until(async () => (await metric(three, 'storage_waiting')) === 1 && (await three.members()).length === 1);
  await prometheus.record(180, { down: [one, two].map(apiOf) });
  await expectAlerts(t, prometheus, 'two of three nodes have failed', [
    'LumeshStorageWaiting node-3',
    ...[one, two].flatMap(({ id }) => [`LumeshNodeDown ${id}`, `LumeshNodeLost ${id}`]),
  ]);

  flipBits(join(cluster.directoryOf(two), 'db'));
  two.flags = [
    ...two.flags,
    `servers=[{port: 0, bind: 127.0.0.1, entry: '${writeScript(t, 'function on_message() end')}'}]`,
  ];
  await restart(one);
  two.preload += DISK_WITH_100_MB + FULL_CONTAINER;
  await cluster.start([two]);
  await until(async () => (await one.members()).length === 3 && (await metric(two, 'storage_full')) === 1);
  two.signal('SIGUSR2');
  await until(() => two.lines.some((line) => line.includes('keeps running')));
  await prometheus.record(16 * 60);
  await expectAlerts(
    t,
    prometheus,
    'a node returns with a bad disk, little memory and another script, and has an exception before its first scrape',
    [
      ...['StorageDamaged', 'StorageFull', 'StorageDiskLow', 'InternalError', 'RestartNeeded', 'MemoryFull'].map(
        (name) => `Lumesh${name} node-2`,
      ),
      'LumeshScriptVersionsDiffer lua/entry.websocket.lua',
    ],
    ['LumeshStorageWaiting'],
  );
}
