/** The health checks on `api.healthPort`. */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { MAX_HEALTH_CONNECTIONS, openHealthPort } from '../../src/node/health-port.js';
import { status } from '../cli/running.js';
import { claimPorts } from '../support/ports.js';
import { joiningNode, loadSettings, startNode } from './cluster.js';
import { fillPort } from './full-port.js';

const REQUEST = 'GET /readyz HTTP/1.1\r\nHost: node\r\n\r\n';
const canSharePorts = process.platform === 'linux';

/** Returns the status and body of the response. The node must close the connection. */
async function send(port: number, request: string): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  socket.write(request, 'latin1');
  return (await text(socket)).replace(/^HTTP\/1.1 (\d+).*?\r\n\r\n/s, '$1 ').trim();
}

t.test('Health port: reports a node that is ready and then drains', async (t) => {
  const [healthPort] = await claimPorts(1);
  const address = `127.0.0.1:${healthPort}`;
  const settings = {
    api: { healthPort, http: { maxConnections: 2 } },
    servers: [{ port: 0, bind: '127.0.0.1', maxConnections: 1 }],
    access: { health: 'users', users: [{ username: 'admin', password: 'a-long-password' }] },
  };
  const node = await startNode('node-1', { ...settings, acceptWhileDrainingSeconds: 3600 });
  const stop = () => {
    node.reload(loadSettings('node-1', settings));
    return node.close();
  };
  t.teardown(stop);

  await t.test('accepts the requests of load balancers, and nothing else', async (t) => {
    for (const [request, expected] of [
      [REQUEST, /^200 ready$/],
      ['GET /readyz?from=balancer HTTP/1.0\r\n\r\n', /^200 ready$/],
      ['HEAD /readyz HTTP/1.1\r\n\r\n', /^200$/],
      [`PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n${REQUEST}`, /^200 ready$/],
      [`\r\n\r\n\0\r\nQUIT\n\x20\0\0\x64${'\0'.repeat(100)}${REQUEST}`, /^200 ready$/],
      [`PROXY invalid\r\n${REQUEST}`, /^$/],
      [REQUEST.replace('readyz', 'metrics'), /^404 This port serves only/],
      [REQUEST.replace('GET', 'POST'), /^404 /],
      ['\x16\x03\x01', /^400$/],
    ])
      t.match(await send(healthPort, request), expected, JSON.stringify(request.slice(0, 30)));
  });

  const skip = !canSharePorts && 'sharing a port needs Linux';
  await t.test('accepts several checks in one event-loop iteration', { skip }, async (t) => {
    const checks = 60;
    const responses = [];
    for (let i = 0; i < checks; i++) void send(healthPort, REQUEST).then((response) => responses.push(response));
    let iterations = 0;
    for (; responses.length < checks; iterations++) await setImmediate();
    t.strictSame(responses, Array(checks).fill('200 ready'));
    t.ok(iterations < checks, `${iterations} iterations`);
  });

  for (const round of [1, 2])
    await t.test(`closes its oldest connection at the limit, round ${round}`, async (t) => {
      const sockets = await fillPort(t, address);
      t.ok(sockets.length > MAX_HEALTH_CONNECTIONS);
      t.ok(sockets[0].destroyed);
      t.equal(await send(healthPort, REQUEST), '200 ready');
    });
  const metrics = await (await fetch(`http://${node.addresses.api}/metrics`)).text();
  t.match(metrics, /reason="connection_limit".*\} [1-9]/);

  await t.test('responds while the other ports are full', async (t) => {
    for (const full of [node.addresses.api, node.addresses.clients[0]]) await fillPort(t, full);
    t.equal(await status(node.addresses.clients[0], '/readyz'), 0);
    t.equal(await send(healthPort, REQUEST), '200 ready');
  });

  void node.close();
  t.equal(await send(healthPort, REQUEST), '503 not ready');
  t.equal(await status(address, '/healthz'), 200);
  await stop();
  t.equal(await status(address, '/healthz'), 0);
});

t.test('Health port: is open while the node joins, and cannot be shared', async (t) => {
  const [healthPort, closedPort] = await claimPorts(2);
  const api = { healthPort };
  const node = await joiningNode('node-1', {
    api,
    cluster: { seeds: [`127.0.0.1:${closedPort}`], bootstrap: 'never' },
  });
  t.teardown(() => node.close());
  t.equal(await send(healthPort, REQUEST), '503 not ready');
  await t.rejects(startNode('node-2', { api }), /api\.healthPort: cannot listen on .* already in use/);
  t.throws(
    () => loadSettings('node-2', { api, servers: [{ port: healthPort }] }),
    /api\.healthPort: port \d+ is already used by servers\.0\.port/,
  );
});

t.test('Health port: only one of two simultaneous starts gets the port of a host name', async (t) => {
  const [healthPort] = await claimPorts(1);
  const open = async () => t.teardown(await openHealthPort({ bind: 'localhost', healthPort }, {}));
  const results = await Promise.allSettled([open(), open()]);
  t.match(results.map(({ reason }) => reason?.message ?? 'opened').sort(), [/already in use/, /^opened$/]);
});

t.test('Health port: closed connections do not count toward the limit', async (t) => {
  const [healthPort] = await claimPorts(1);
  const drops: string[] = [];
  const log = { debug: (message: string) => drops.push(message) };
  t.teardown(await openHealthPort({ bind: '127.0.0.1', healthPort }, { isReady: () => true, log }));
  for (let i = 0; i <= MAX_HEALTH_CONNECTIONS; i++) await send(healthPort, REQUEST);
  t.strictSame(drops, []);
});
