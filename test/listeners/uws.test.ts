import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import t from 'tap';
import { ALONE } from '../cli/running.js';
import { Client } from '../node/cluster.js';
import { MAIN, NODE } from '../support/program.js';

t.test('uws: without the library, a node with compression exits before it contacts the cluster', async (t) => {
  const seed = createServer((socket) => {
    t.fail('the node connected to its seed');
    socket.destroy();
  }).listen(0, '127.0.0.1');
  await once(seed, 'listening');
  t.teardown(() => void seed.close());
  const { port } = seed.address() as AddressInfo;
  const settings = [...ALONE, `cluster.seeds=127.0.0.1:${port}`, 'servers.0.compression=true'];
  const args = ['--no-addons', MAIN, 'start', ...settings.flatMap((setting) => ['--set', setting])];
  await t.rejects(promisify(execFile)(NODE, args), {
    code: 2,
    stdout: /^$/,
    stderr:
      /servers\.0\.compression is not available, because uWebSockets\.js does not load .*; remove the setting, or/,
  });
});

t.test('uws: without the library, a node serves clients and says once how to get the faster engine', async (t) => {
  const listener = '{ port: 0, bind: 127.0.0.1 }';
  const settings = [...ALONE, `servers=[${listener}, ${listener}]`];
  const node = spawn(NODE, ['--no-addons', MAIN, 'start', ...settings.flatMap((setting) => ['--set', setting])]);
  t.teardown(() => node.kill('SIGKILL'));
  const lines = [];
  for await (const line of createInterface(node.stdout)) {
    lines.push(JSON.parse(line));
    if (lines.at(-1).event === 'ready') break;
  }
  const notices = lines.map((line) => JSON.stringify(line)).filter((text) => text.includes('ws engine'));
  t.match(notices, [/for the faster engine, install lumesh again with Node\.js/]);
  const client = await Client.open(lines.at(-1).clients[1]);
  t.strictSame(await client.request({ op: 'ping' }), { op: 'pong' });
  client.socket.terminate();
});
