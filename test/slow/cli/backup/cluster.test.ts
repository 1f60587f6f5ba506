/** Backs up and restores clusters of real processes with `storage backup --cluster` and `storage restore`. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { call, DurableCluster, storageOf } from '../../../processes/durable-cluster.js';
import { holdsText } from '../../../storage/stores.js';
import { until } from '../../../support/until.js';
import { lumesh, Operator } from './operator.js';

const nothing = async () => undefined;

t.test('Cluster backup: one copy, taken through a gateway under traffic, restores three nodes', async (t) => {
  const cluster = new DurableCluster(t, ['cluster.maxFrameBytes=1114112']);
  const operator = new Operator(t, cluster);
  const [gateway, ...nodes] = await cluster.add(4);
  const flags = gateway.flags as string[];
  flags.splice(0, flags.length, ...flags.filter((flag) => !/^(storage|history)/.test(flag)), 'node.role=gateway');
  await cluster.start();
  await cluster.settled();
  const { api } = gateway.addresses;
  await until(async () => (await call(api, 'publish', { channel: 'orders.x', data: 'a secret' })).status === 200);
  t.match(await lumesh('call', 'history.purge', '{"channel":"orders.x"}', '--api', api), { code: 0 });
  t.ok(holdsText(cluster.directoryOf(nodes[0]), 'a secret'), 'the node has not erased the purged text yet');
  mkdirSync(join(cluster.directoryOf(nodes[2]), 'set-aside'));
  writeFileSync(join(cluster.directoryOf(nodes[2]), 'set-aside/1.jsonl'), 'saved\n');
  const diskIds = () => Promise.all(nodes.map(async (node) => (await storageOf(node)).diskId));
  const original = await diskIds();

  let backedUp = 0;
  await cluster.underLoad(30, async () => {
    backedUp = cluster.ledger.length;
    const { code, stdout, stderr } = await operator.backUp(gateway, '--json');
    t.strictSame([code, stderr], [0, '']);
    t.match(JSON.parse(stdout), { nodes: ['node-2', 'node-3', 'node-4'], stores: [{ node: 'node-2' }], deleted: [] });
  });
  t.notOk(holdsText(operator.directory, 'a secret'), 'the backup lacks the purged text');
  t.match(await lumesh('storage', 'verify', operator.directory), {
    code: 0,
    stdout: /is an intact backup of a cluster\n.*\n +Taken +20\d\d-.*\n +Cluster +lumesh \([\da-f]{16}\)/,
  });
  const concurrent = cluster.ledger.length;
  await cluster.underLoad(12, nothing);
  const lost = cluster.ledger.splice(backedUp).slice(concurrent - backedUp);

  t.strictSame(await operator.restore(nodes), ['restored', 'restored', 'restored']);
  t.strictSame(await diskIds(), original, 'each node has its own disk ID');
  const stored = await cluster.check(nodes[2]);
  t.notOk(stored.has(lost[0].text));
  t.equal(await cluster.reconnect(nodes[1], cluster.ledger[0]), true, 'a position from before the backup is valid');
  await cluster.underLoad(lost.length + 30, nothing);
  t.equal(await cluster.reconnect(nodes[1], lost[0]), false, 'a later position is refused after its offset is reused');
  t.strictSame(
    nodes.map((node) => readdirSync(cluster.directoryOf(node)).includes('set-aside')),
    [false, false, true],
  );
  t.equal(readFileSync(join(cluster.directoryOf(nodes[2]), 'set-aside/1.jsonl'), 'utf8'), 'saved\n');

  t.match(await operator.backUp(nodes[0], '--from', 'node-9'), { code: 1, stderr: /--from must be one of node-2, / });
  t.match(await operator.backUp(nodes[0], '--keep', '1', '--from', 'node-4'), {
    code: 0,
    stdout: /Store +node-4 .*\n +Deleted /,
  });
  t.equal(readdirSync(operator.directory).length, 1);
});

t.test('Cluster backup: five nodes in zones are restored although one was away', async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=5']);
  const operator = new Operator(t, cluster);
  const nodes = await cluster.add(5);
  for (const [i, { flags }] of nodes.entries()) (flags as string[]).push(`node.zone=zone-${i % 3}`);
  await cluster.start();
  await cluster.underLoad(30, nothing);
  await cluster.settled();
  await nodes[1].end('SIGTERM');
  await cluster.missingReplicas(nodes[1]);
  await cluster.underLoad(12, nothing);

  t.match(await operator.backUp(nodes[0], '--from', 'node-1'), { code: 1, stderr: /needs every store.*omit --from/ });
  const { code, stdout, stderr } = await operator.backUp(nodes[0], '--json');
  t.match({ code, stderr }, { code: 0, stderr: /store no replicas at present.*: node-2\n$/ });
  t.equal(JSON.parse(stdout).stores.length, 4);
  t.strictSame(await operator.restore(), ['restored', 'empty', 'restored', 'restored', 'restored']);
  await cluster.check(nodes[1]);
  t.equal(await cluster.reconnect(nodes[1], cluster.ledger[0]), true);
});

t.test(
  'Cluster backup: fails unless the cluster is settled, and never displaces that of another cluster',
  async (t) => {
    const cluster = new DurableCluster(t);
    const operator = new Operator(t, cluster);
    const nodes = await cluster.add(3);
    await cluster.start();
    await cluster.underLoad(6, nothing);
    await nodes[2].end('SIGTERM');
    await cluster.settled();
    t.match(await operator.backUp(nodes[0]), { code: 0, stdout: /Nodes +node-1, node-2, node-3\n/ });
    const backups = readdirSync(operator.directory);

    await cluster.kill();
    for (const node of nodes) rmSync(cluster.directoryOf(node), { recursive: true });
    await cluster.start([nodes[0]]);
    t.match(await operator.backUp(nodes[0]), { code: 1, stderr: /the storage state of node-1 is waiting; try again/ });
    const single = await lumesh('storage', 'backup', `${operator.directory}-1`, '--api', nodes[0].addresses.api);
    t.match(single, { code: 1, stdout: /holds a copy of node-1/, stderr: /is waiting, so the copy may lack messages/ });

    await cluster.start(nodes.slice(1));
    await cluster.settled();
    t.match(await operator.backUp(nodes[0], '--keep', '1'), {
      code: 1,
      stderr: /is a backup of the cluster \w+, but the nodes belong to \w+; if they have lost their disks, restore/,
    });
    t.strictSame(readdirSync(operator.directory), backups);
    t.strictSame(await operator.restore(), ['restored', 'restored', 'empty']);
    await cluster.check(nodes[2]);
  },
);
