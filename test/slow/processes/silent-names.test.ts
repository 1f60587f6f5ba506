/** Runs a node with the system resolver against a name server that does not respond for some names. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import t from 'tap';
import WebSocket from 'ws';
import { run, status } from '../../cli/running.js';
import { Hosts, noHosts } from '../../processes/hosts.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';

const skip = noHosts() ?? false;

async function logIn(host: string): Promise<string> {
  const socket = new WebSocket(`ws://${host}:6791/connection/websocket`);
  await once(socket, 'open');
  socket.send(JSON.stringify({ id: 1, connect: {} }));
  const [reply] = await Promise.race([once(socket, 'message'), once(socket, 'close')]);
  socket.terminate();
  return String(reply);
}

t.test('DNS: logins reach the connect proxy while the host of a webhook does not resolve', { skip }, async (t) => {
  const hosts = new Hosts();
  await hosts.open();
  t.teardown(() => hosts.close());
  const { answers, queries } = hosts.names;
  answers.set('webhook.test', 'silence').set('backend.internal.test', [hosts.nameServer]);
  // Without keep-alive, every login needs a lookup.
  const backend = createServer((_request, response) =>
    response.writeHead(200, { connection: 'close' }).end('{"result":{"user":"ada"}}'),
  ).listen(0, hosts.nameServer);
  await once(backend, 'listening');
  t.teardown(() => backend.close());

  const host = hosts.address(2);
  const proxy = `http://backend:${(backend.address() as { port: number }).port}/`;
  const settings = [
    `api={bind: ${host}, insecure: true}`,
    `storage={directory: ${temporaryDirectory(t)}, bootstrap: 1}`,
    'history=[{channels: [jobs], durable: true, size: 100, ttlSeconds: 1h}]',
    'consumers.webhooks=[{channel: jobs, consumer: push, url: "http://webhook.test/", secret: for a test of DNS}]',
    `servers=[{port: 6791, protocol: centrifuge, options: {connect_proxy: "${proxy}", proxy_timeout: 60, subscribe: []}}]`,
  ];
  // A lookup of the silent name takes 150 seconds, and `backend` resolves only through the search domain.
  const env = { RES_OPTIONS: 'timeout:30 attempts:5', LOCALDOMAIN: 'internal.test' };
  const node = run(t, settings, { under: hosts.on(2), env });
  await until(async () => node.isOver || (await status(`${host}:6789`, '/readyz')) === 200);
  t.notOk(node.isOver, 'the node is running', { output: node.output });

  const body = JSON.stringify({ channel: 'jobs', data: 'job' });
  const publish = () => fetch(`http://${host}:6789/v2/publish`, { method: 'POST', body });
  for (const { status } of await Promise.all(Array.from({ length: 20 }, publish))) t.equal(status, 200);
  await until(() => queries.includes('webhook.test'));
  for (let i = 0; i < 10; i++) t.match(await logIn(host), /^\{"id":1,"connect":/);
});
