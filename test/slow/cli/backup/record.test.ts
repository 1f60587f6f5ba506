/** `storage backup --cluster` records the time of its backup. */
import { once } from 'node:events';
import { mkdirSync, readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { FILE, gaugeAt } from '../../../node/last-backup/nodes.js';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import { lumesh, Operator } from './operator.js';

t.test('Cluster backup: records its time unless --no-record is given, and only warns if that fails', async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const operator = new Operator(t, cluster);
  const [node] = await cluster.add(1);
  await cluster.start();
  await cluster.settled();
  const { api } = node.addresses;
  const backUp = async (...args: string[]) => JSON.parse((await operator.backUp(node, '--json', ...args)).stdout);

  const first = await backUp('--no-record');
  t.equal(await gaugeAt(api), null);
  t.match(await lumesh('storage', 'record-backup', operator.directory, '--api', api), { code: 0 });
  t.equal(await gaugeAt(api), first.time);
  const second = await backUp();
  t.equal(await gaugeAt(api), second.time);
  t.notOk(readdirSync(join(second.directory, 'member-1')).includes(FILE), 'a backup does not contain the record');
  t.match(await lumesh('storage', 'record-backup', '--clear', '--api', api), { code: 0 });
  t.equal(await gaugeAt(api), null);

  mkdirSync(join(cluster.directoryOf(node), `${FILE}.new`));
  t.match(await operator.backUp(node), {
    code: 0,
    stdout: /complete and verified/,
    stderr: /^warning: the time of the backup was not recorded .*no node has saved/,
  });
  t.match(await lumesh('storage', 'backup', join(operator.directory, 'one'), '--no-record', '--api', api), {
    code: 2,
    stderr: /--no-record requires --cluster/,
  });
});

t.test('Cluster backup: repeats its requests after a rate limit or a lost connection', async (t) => {
  const cluster = new DurableCluster(t, ['storage.bootstrap=1']);
  const operator = new Operator(t, cluster);
  const [node] = await cluster.add(1);
  await cluster.start();
  await cluster.settled();
  const refusal = (code: string): string => JSON.stringify({ error: { code, message: 'refused' } });
  let failures = [refusal('overloaded'), refusal('not_ready'), 'Bad Gateway'];
  const seen = new Set();
  const balancer = createServer((request, response) => {
    const isFirst = !seen.has(request.url);
    seen.add(request.url);
    const first = request.url === '/v2/storage.status' ? 'Bad Gateway' : refusal('not_ready');
    const failure = request.url === '/v2/storage.backup.record' ? failures.shift() : isFirst ? first : undefined;
    if (failure !== undefined) return void response.writeHead(503).end(failure);
    response.writeHead(307, { location: `http://${node.addresses.api}${request.url}` }).end();
  }).listen(0, '127.0.0.1');
  t.teardown(() => void balancer.close());
  await once(balancer, 'listening');
  const entry = { addresses: { api: `127.0.0.1:${(balancer.address() as AddressInfo).port}` } };

  const { stdout, stderr } = await operator.backUp(entry, '--json');
  t.equal(stderr, '');
  t.equal(await gaugeAt(node.addresses.api), JSON.parse(stdout).time);
  failures = Array(100).fill(refusal('overloaded'));
  t.match(await operator.backUp(entry), { code: 0, stderr: /was not recorded .*overloaded/ }, 'the retries end');
});
