/** Static headers, and the options that one proxy can override. */
import t from 'tap';
import { printConfig } from '../../../src/cli/config-command.js';
import { loadConfig } from '../../../src/config/load.js';
import { checkScripts } from '../../../src/node/checks/check-script.js';
import { quietLog, startNode } from '../../node/cluster.js';
import { ProxyBackend, RawClient } from './proxy-backend.js';
import { shipped, urlOf } from './servers.js';

t.test('Proxies: send static headers, and the options of one proxy replace the shared ones', async (t) => {
  const backend = await new ProxyBackend().listen();
  backend.respond = ({ kind }) => (kind === 'subscribe' ? 500 : '{"result":{"user":"ann","meta":7}}');
  const options = {
    ...backend.options('connect', 'subscribe', 'rpc'),
    proxy_static_headers: 'Authorization: Bearer hunter2\r\n\nX-Shop:  a: b \nX-Role: guest\n',
    proxy_emulated_headers: 'X-Role',
    rpc_proxy_static_headers: 'X-Role: internal',
    rpc_proxy_emulated_headers: '',
    rpc_proxy_include_connection_meta: true,
  };
  const logged = [];
  const node = await startNode('node-1', { servers: [shipped(options)] }, quietLog(logged));
  t.teardown(() => node.close().then(() => backend.close()));
  const client = await RawClient.open(urlOf(node), { authorization: 'not forwarded' });
  await client.call('connect', { headers: { 'x-role': 'buyer' } });
  await client.call('subscribe', { channel: 'a' });
  await client.call('rpc', { method: 'a' });
  t.strictSame(
    backend.requests.map(({ headers, body }) => [
      headers.authorization,
      headers['x-shop'],
      headers['x-role'],
      body.meta,
    ]),
    [
      ['Bearer hunter2', 'a: b', 'buyer', undefined],
      ['Bearer hunter2', 'a: b', 'buyer', undefined],
      [undefined, undefined, 'internal', 7],
    ],
  );
  t.match(JSON.stringify(logged), 'subscribe_proxy failed');
  t.notMatch(JSON.stringify(logged), 'hunter2');
});

t.test('Proxies: the configuration check refuses invalid static headers without quoting them', async (t) => {
  for (const [value, expected] of Object.entries({
    'A: 1\nBearer hunter2': 'line 2: expected "Name: value"',
    'A: hunter2\rB: 2': 'line 1: expected "Name: value"',
    'A: hunter2\na: 2': 'line 2: an earlier line has the same header name',
    'Content-Length: hunter2': 'line 1: lumesh sets content-length itself',
  })) {
    const servers = [shipped({ rpc_proxy: 'http://127.0.0.1/rpc', rpc_proxy_static_headers: value })];
    const [{ text }] = (await checkScripts(loadConfig({ settings: { servers } }))).problems;
    t.match(text, `option rpc_proxy_static_headers, ${expected}`);
    t.notMatch(text, 'hunter2');
  }
});

t.test('Proxies: `lumesh config print` hides static headers', async (t) => {
  const servers = [shipped({ proxy_static_headers: 'A: hunter2', rpc_proxy_static_headers: 'B: hunter2' })];
  const lines: string[] = [];
  printConfig({ settings: { servers } }, false, (line) => lines.push(line));
  t.match(lines.join('\n'), 'rpc_proxy_static_headers');
  t.notMatch(lines.join('\n'), 'hunter2');
});
