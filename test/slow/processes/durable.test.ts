/**
 * Durable history in real processes. `KILL_ROUNDS` sets how often all nodes are killed in mid-write, `BACKUP_ROUNDS` how
 * often they are backed up afterwards, and `BACKUP_MESSAGES` how many messages arrive during each backup.
 */
import { execFile } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { MAIN, NODE, USUAL_DEADLINES } from '../../support/program.js';
import { BACKUP_SETTINGS, SlowBackups } from './slow-backups.js';

const KILL_ROUNDS = Number(process.env.KILL_ROUNDS ?? 1);
const BACKUP_ROUNDS = Number(process.env.BACKUP_ROUNDS ?? 1);
const BACKUP_MESSAGES = Number(process.env.BACKUP_MESSAGES ?? 1000);

const INTACT = { code: 0, output: / is intact/ };

/** Runs `lumesh storage verify`. */
const verify = (directory: string): Promise<{ code: unknown; output: string }> =>
  new Promise((resolve) =>
    execFile(NODE, [MAIN, 'storage', 'verify', directory], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : (error.code ?? error.signal), output: stdout + stderr }),
    ),
  );

t.test('Durable history: acknowledged publishes survive kill -9 of all nodes, and slow backups', async (t) => {
  const cluster = new DurableCluster(t, BACKUP_SETTINGS);
  const nodes = await cluster.add(3);
  const endAll = (signal: NodeJS.Signals) => Promise.all(nodes.map((node) => node.end(signal)));
  await cluster.start();
  for (let round = 0; round < KILL_ROUNDS; round++) {
    await cluster.underLoad(30 + (round % 7) * 5, async () =>
      t.strictSame(await endAll('SIGKILL'), ['SIGKILL', 'SIGKILL', 'SIGKILL'], 'no node has exited before the kill'),
    );
    await cluster.start();
    await cluster.check(nodes[round % 3]);
    t.equal(await cluster.reconnect(nodes[0], cluster.ledger.at(-20)!), true, 'a client recovers');
  }

  await cluster.settled();
  const backups = new SlowBackups(nodes, BACKUP_MESSAGES);
  await backups.fillChannels();
  for (let round = 0; round < BACKUP_ROUNDS; round++) {
    const directory = temporaryDirectory(t);
    await backups.take(directory);
    for (const { id } of nodes) t.match(await verify(join(directory, id)), INTACT, `the backup of ${id} is intact`);
  }
  await cluster.check(nodes[0]);

  t.strictSame(await endAll('SIGTERM'), [0, 0, 0], 'no node has failed');
  for (const node of nodes) {
    const directory = cluster.directoryOf(node);
    t.notOk(existsSync(join(directory, 'damaged')), `${node.id} has never replaced its store`);
    t.match(await verify(directory), INTACT, `the store of ${node.id} is intact`);
  }
});

t.test('Durable history: survives a wiped disk that starts first, and flipped bits', async (t) => {
  const cluster = new DurableCluster(t, ['storage.coldStartSeconds=1']);
  const [first, second, third] = await cluster.add(3);
  for (const node of [first, second]) node.timeouts = USUAL_DEADLINES;
  await cluster.start();
  await cluster.settled();
  await cluster.underLoad(30, () => cluster.kill());

  rmSync(cluster.directoryOf(first), { recursive: true });
  await cluster.start([first]);
  t.not((await cluster.publish(first.addresses.api)).status, 200, 'the empty node does not start the channel again');
  await cluster.start([second, third]);
  await cluster.check(first);
  await cluster.settled();
  await cluster.underLoad(30, () => cluster.kill());

  const database = join(cluster.directoryOf(second), 'db');
  for (const name of readdirSync(database).filter((one) => one.endsWith('.ldb'))) {
    const bytes = readFileSync(join(database, name));
    bytes[bytes.length >> 1] ^= 4;
    writeFileSync(join(database, name), bytes);
  }
  await cluster.start([second, first, third]);
  await cluster.check(second);
  t.equal(second.logged('storage_damaged').length, 1);
  await cluster.settled();

  await cluster.kill([first, third]);
  t.match(await cluster.publish(second.addresses.api), { body: { E: { c: 104 } } }, 'a minority refuses publishes');
});

t.test('Durable history: a single node recovers after kill -9, and exits if it cannot write', async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const [node] = await cluster.add(1);
  await cluster.start();
  await cluster.underLoad(20, () => cluster.kill());
  await cluster.start();
  await cluster.check(node);
  t.equal(await cluster.reconnect(node, cluster.ledger[0]), true);
  await cluster.underLoad(1, async () => {
    // The node can recreate its marker meanwhile. Unlike rmSync, each retry of rm lists the directory again.
    await rm(cluster.directoryOf(node), { recursive: true, maxRetries: 10 });
    t.equal(await node.exited(), 5);
  });
  t.equal(node.logged('storage_failed').length, 1);
});

/** The largest value of `storage.minFreeBytes`. Any disk with less free space counts as full. */
const MAX_RESERVE_BYTES = 2 ** 40;
const { bavail, bsize } = statfsSync(tmpdir());
const skip = bavail * bsize >= MAX_RESERVE_BYTES && 'the temporary directory has more than 1 TiB free';

t.test('Durable history: a node with a full disk refuses publishes and loses nothing', { skip }, async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const [node] = await cluster.add(1);
  const { flags } = node;
  await cluster.start();
  await cluster.underLoad(20, () => cluster.kill());

  node.flags = [...flags, `storage.minFreeBytes=${MAX_RESERVE_BYTES}`];
  await cluster.start();
  await cluster.settled();
  t.match(await cluster.publish(node.addresses.api), {
    status: 429,
    body: { E: { c: 104, m: /^overloaded: .*minFreeBytes/ } },
  });
  t.equal(node.logged('storage_full').length, 1);
  t.equal(await cluster.reconnect(node, cluster.ledger[0]), true, 'clients still recover');

  await cluster.kill();
  node.flags = flags;
  await cluster.start();
  await cluster.underLoad(5, async () => {});
  await cluster.check(node);
});
