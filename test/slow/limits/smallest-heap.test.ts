/** Runs a node with default budgets and the heap that it gets in a container of 128 MB. */
import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import t from 'tap';
import { heapFlags, MAIN, NODE } from '../../support/program.js';

t.setTimeout(300_000);

t.test('Smallest heap: the node evicts idempotency keys before they fill the heap', async (t) => {
  const settings = [
    'cluster.port=0',
    'api={port: 0, grpcPort: 0, redisPort: 0}',
    'servers=[{port: 0, bind: 127.0.0.1}]',
  ];
  const child = fork(MAIN, ['start', ...settings.flatMap((setting) => ['--set', setting])], {
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    execPath: NODE,
    execArgv: heapFlags(64),
    env: { PATH: process.env.PATH },
  });
  t.teardown(() => child.kill('SIGKILL'));
  const [{ addresses }] = await once(child, 'message');
  const publish = async (keys: string[]) => {
    const body = JSON.stringify({
      publishes: keys.map((key) => ({ channel: 'orders', data: 1, idempotencyKey: key })),
    });
    const headers = { 'content-type': 'application/json' };
    return (await (await fetch(`http://${addresses.api}/v2/batch`, { method: 'POST', headers, body })).json()).results;
  };
  const keys = Array.from({ length: 150_000 }, () => randomUUID());
  for (let i = 0; i < keys.length; i += 1000) await publish(keys.slice(i, i + 1000));
  const repeats = await publish([keys[0], keys.at(-1)]);
  t.strictSame(
    repeats.map(({ duplicate }) => duplicate === true),
    [false, true],
  );
});
