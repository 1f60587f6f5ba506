/** Runs the examples of docs/scripting.md on a real node. test/slow/access/enforce.test.ts runs the one with tokens. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Centrifuge } from 'centrifuge';
import t, { type Test } from 'tap';
import WebSocket from 'ws';
import { createNode, type Settings } from '../../../src/index.js';
import { NODE } from '../../support/program.js';

const page = ['scripting.md', 'testing-scripts.md']
  .map((name) => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), 'utf8'))
  .join('');

/** Returns the first code block that contains `text`. */
function example(text: string): string {
  const code = [...page.matchAll(/^```\w+\n([\s\S]*?)^```$/gm)].find(([, block]) => block.includes(text))?.[1];
  if (code === undefined) throw new Error(`docs/scripting.md has no example with ${text}`);
  return code;
}

type Listener = NonNullable<Settings['servers']>[number];

async function startNode(t: Test, script: string, listener: Listener = {}) {
  const entry = join(t.testdir({ 'entry.lua': script }), 'entry.lua');
  const node = await createNode(
    { cluster: { port: 0 }, servers: [{ bind: '127.0.0.1', port: 0, entry, ...listener }], drainSeconds: 0 },
    { api: false, log: false },
  );
  t.teardown(() => node.close());
  return { node, address: node.addresses.clients[0] };
}

t.test('Scripting guide: the documented test passes against the chat script', async (t) => {
  const source = example('node:test')
    .replace("'lumesh'", `'${new URL('../../../dist/index.js', import.meta.url)}'`)
    .replace("'ws'", `'${new URL('../../../node_modules/ws/wrapper.mjs', import.meta.url)}'`);
  const cwd = t.testdir({ 'chat.lua': example('local greeting'), 'chat.test.mjs': source });
  const { stdout } = await promisify(execFile)(NODE, ['--test-reporter=tap', 'chat.test.mjs'], {
    cwd,
    env: {},
  });
  t.match(stdout, /^# pass 1$/m);
});

t.test('Scripting guide: the RPC example counts the connections of a user', async (t) => {
  const script = `${example('on_rpc')} function on_connect(_, request) return { user = request.name } end`;
  const { address } = await startNode(t, script, { protocol: 'centrifuge' });
  for (const [name, online] of [
    ['ann', 1],
    ['bob', 1],
    ['ann', 2],
  ] as const) {
    const client = new Centrifuge(`ws://${address}/connection/websocket`, {
      name,
      websocket: WebSocket,
      timeout: 60_000,
    });
    t.teardown(() => client.disconnect());
    client.connect();
    t.strictSame((await client.rpc('devices', {})).data, { online });
  }
});

t.test('Scripting guide: the cookie example accepts only a valid session', async (t) => {
  const backend = createServer(({ headers }, response) => {
    response.writeHead(headers.cookie === 'session=1' ? 200 : 401).end('{"user_id":"ann"}');
  }).listen(0, '127.0.0.1');
  await once(backend, 'listening');
  t.teardown(() => void backend.close().closeAllConnections());
  const value = `http://127.0.0.1:${(backend.address() as AddressInfo).port}/`;
  const { address } = await startNode(t, example('session_url'), { options: [{ name: 'session_url', value }] });
  await t.resolves(once(new WebSocket(`ws://${address}`, { headers: { cookie: 'session=1' } }), 'open'));
  await t.rejects(once(new WebSocket(`ws://${address}`), 'open'), /401/);
});

for (const [name, script] of [
  ['the custom framing', example('function protocol_input')],
  ['the bundled framing', example('function protocol_input') + example('protocols.length')],
]) {
  t.test(`Scripting guide: ${name} handles length-prefixed TCP packets`, async (t) => {
    const { node, address } = await startNode(t, script, { protocol: 'tcp' });
    const client = connect(Number(address.split(':')[1]), '127.0.0.1').setEncoding('latin1');
    client.write('\x00\x04news');
    t.strictSame(await once(client, 'data'), ['\x00\x02ok']);
    const [received] = await Promise.all([once(client, 'data'), node.publish('news', 'hello')]);
    t.strictSame(received, ['\x00\x05hello']);
    client.destroy();
  });
}
