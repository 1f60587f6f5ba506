/** Changes to the settings that the supervisor of `--workers` reads itself. */
import { once } from 'node:events';
import { renameSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { ALONE, childrenOf, type Line, run, status } from '../../cli/running.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPorts } from '../../support/ports.js';
import { until } from '../../support/until.js';

async function startWorkers(t: Test, settings: object, flags = ALONE) {
  const file = join(temporaryDirectory(t), 'lumesh.yaml');
  const write = (settings: object): void => {
    writeFileSync(`${file}.new`, JSON.stringify(settings));
    renameSync(`${file}.new`, file);
  };
  write(settings);
  const running = run(t, flags, { args: ['--config', file, '--workers', '2'], group: true });
  const isComplete = ({ msg }: Line): boolean => msg.includes('worker processes share');
  await running.line(isComplete);
  const replaceOldestWorker = async (): Promise<void> => {
    const before = running.lines().filter(isComplete).length;
    process.kill(childrenOf(running.child)[0], 'SIGTERM');
    await until(() => running.lines().filter(isComplete).length > before);
  };
  return { running, write, replaceOldestWorker };
}

t.test('Supervisor: replacing a worker opens, moves or closes the health port', async (t) => {
  const [first, second] = await claimPorts(2);
  const { running, write, replaceOldestWorker } = await startWorkers(t, { api: { healthPort: 0 } });
  const statusesWith = async (healthPort: number): Promise<number[]> => {
    write({ api: { healthPort } });
    await replaceOldestWorker();
    return Promise.all([first, second].map((port) => status(`127.0.0.1:${port}`, '/healthz')));
  };
  t.strictSame(await statusesWith(first), [200, 0]);

  const other = createServer((socket) => socket.destroy()).listen(second);
  await once(other, 'listening');
  t.strictSame(await statusesWith(second), [200, 0], 'the old port stays open if the new one is in use');
  t.match(running.output, /api\.healthPort: cannot listen on .* already in use/);
  await once(other.close(), 'close');

  t.strictSame(await statusesWith(second), [0, 200]);
  t.strictSame(await statusesWith(0), [0, 0]);
});

t.test('Supervisor: a new worker does not serve a public API port without access rules', async (t) => {
  const users = [{ username: 'admin', password: 'a-password-for-this-test' }];
  const { running, write } = await startWorkers(t, {
    api: { bind: '0.0.0.0' },
    access: { users, metrics: 'open' },
    clients: { subscribe: [] },
  });
  write({ api: { bind: '127.0.0.1' } });
  const before = running.lines().length;
  process.kill(childrenOf(running.child)[1], 'SIGTERM');
  const isOutcome = (line: Line): boolean => line.msg === 'ready' || line.with === 'code 2';
  await until(() => running.lines().slice(before).some(isOutcome));
  t.match(running.lines().slice(before).find(isOutcome), { with: 'code 2' });
  t.match(running.output, '"0.0.0.0" would let anyone publish');
});

t.test('Supervisor: reports the changes that a new worker does not apply, and follows the log level', async (t) => {
  const [port, grpcPort, redisPort, peerPort, workerPort, clientPort] = await claimPorts(6);
  const initial = {
    api: { bind: '127.0.0.1', port: 0, grpcPort: 0, redisPort: 0 },
    cluster: { port: 0 },
    servers: [{ port: 0, bind: '127.0.0.1' }],
  };
  const flags = ['cluster.profile=local', 'drainSeconds=0'];
  const { running, write, replaceOldestWorker } = await startWorkers(t, initial, flags);
  const changed = {
    api: { bind: '127.0.0.2', port, grpcPort, redisPort },
    cluster: { port: peerPort, workerPort, seeds: [`127.0.0.1:${peerPort}`] },
    node: { id: 'renamed' },
    servers: [{ port: clientPort, bind: '127.0.0.1' }],
  };
  write(changed);
  await replaceOldestWorker();
  const warnings = () => running.lines().filter(({ msg }) => msg.includes('restart of the supervisor'));
  t.strictSame(warnings().at(-1)?.settings, [
    'api.bind',
    'api.port',
    'api.grpcPort',
    'api.redisPort',
    'node.id',
    'cluster.port',
    'cluster.workerPort',
    'cluster.seeds',
    'servers.0.port',
  ]);
  const replaced = running.lines().findLast(({ msg }) => msg === 'ready');
  t.match(replaced?.console, '//127.0.0.1:', 'the worker uses the address on which the supervisor listens');

  write({ ...changed, logging: { level: 'warn' } });
  const before = warnings().length;
  running.signal('SIGHUP');
  await until(() => warnings().length > before);
  running.signal('SIGTERM');
  await running.ended;
  t.notMatch(running.output, 'shutting down all worker processes');
});
