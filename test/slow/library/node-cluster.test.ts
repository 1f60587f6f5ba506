/** Runs embedded nodes in the workers of node:cluster, as PM2's cluster mode does. */
import cluster from 'node:cluster';
import t from 'tap';
import { embeddedNode } from '../../library/embedded.js';
import { claimPort, claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';

cluster.setupPrimary({ exec: 'test/slow/library/hosts/cluster-worker.mjs', execArgv: [] });

function fork(t, settings, env = {}) {
  const worker = cluster.fork({ SETTINGS: JSON.stringify(settings), NODE_OPTIONS: '', ...env });
  const kill = () => void worker.process.kill('SIGKILL');
  t.teardown(kill);
  const warnings: string[] = [];
  const result = new Promise((resolve) =>
    worker.on('message', (message) => (message.warning ? warnings.push(message.warning) : resolve(message))),
  );
  const isWaiting = () => warnings.some((warning) => warning.startsWith('cluster.port is in use'));
  return { worker, kill, warnings, result, isWaiting };
}

// This test comes first, because it needs the worker with ID 1.
t.test('node:cluster: without seeds, all workers except the first log a warning', async (t) => {
  const workers = [
    {},
    { exec_mode: 'fork_mode', NODE_APP_INSTANCE: '0' },
    { exec_mode: 'cluster_mode', instance_var: 'INSTANCE', INSTANCE: '0' },
    { exec_mode: 'cluster_mode', NODE_APP_INSTANCE: '1' },
  ].map((env) => fork(t, {}, env));
  await Promise.all(workers.map(({ result }) => result));
  const warned = workers.map(({ warnings }) => /without cluster.seeds, so .* separate clusters/.test(warnings.join()));
  t.strictSame(warned, [false, true, false, true]);
});

t.test('node:cluster: each worker gets its own ports for port 0', async (t) => {
  const seed = await embeddedNode(t);
  const settings = { node: { role: 'gateway' }, cluster: { port: 0, seeds: [seed.addresses.peers] } };
  const workers = [fork(t, settings), fork(t, settings)];
  const [first, second] = await Promise.all(workers.map(({ result }) => result));
  for (const name of ['peers', 'api', 'grpc', 'redis', 'clients'])
    t.strictNotSame(first.addresses[name], second.addresses[name], name);
  t.notMatch(workers[0].warnings.join(), /separate clusters/);
});

t.test('node:cluster: a fixed cluster port belongs to one worker at a time', async (t) => {
  const settings = { cluster: { port: await claimPort() }, drainSeconds: 600 };
  const first = fork(t, settings);
  const { addresses } = await first.result;
  const others = [fork(t, settings), fork(t, settings), fork(t, settings)];
  await until(() => others.every(({ isWaiting }) => isWaiting()), 'the other workers wait for the port');

  const [surplus, aborted, successor] = others;
  surplus.worker.send('skip an hour');
  t.match(await surplus.result, { error: /address already in use; .* --workers .* cluster.port to 0/ });
  aborted.worker.send('abort');
  t.strictSame(await aborted.result, { error: 'aborted' });
  first.kill();
  t.equal((await successor.result).addresses.peers, addresses.peers);
});

t.test('node:cluster: the workers share the health port, as they share the API port', async (t) => {
  const [port, healthPort] = await claimPorts(2);
  const settings = { api: { port, healthPort, grpcPort: 0, redisPort: 0 } };
  for (const worker of [1, 2]) {
    const { error } = await fork(t, settings).result;
    t.equal(error, undefined, `worker ${worker} starts`);
    t.equal((await fetch(`http://127.0.0.1:${healthPort}/readyz`)).status, 200);
  }
});
