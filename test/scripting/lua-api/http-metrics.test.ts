/** Tests the metrics of mix.http against a real HTTP server. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import t from 'tap';
import { until } from '../../support/until.js';
import { FakeHost } from '../fake-host.js';
import { loadScript, RUN_ENTRY } from '../harness.js';

t.test('HTTP metrics: count each call once by its final result, and measure its duration', async (t) => {
  const server = createServer((request, response) => {
    if (request.url === '/broken') request.socket.destroy();
    else if (request.url !== '/silent') response.writeHead(Number(request.url.slice(1)), { location: '/200' }).end();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => void server.close().closeAllConnections());
  const host = new FakeHost();
  const observed: string[] = [];
  Object.assign(host.meter, { observe: (name: string, seconds: number) => seconds > 0 && observed.push(name) });
  const { connect, sendText } = await loadScript(t, RUN_ENTRY, {}, host);
  const counts = () =>
    Object.fromEntries(
      [...host.counts].filter(([key]) => key.startsWith('lua_http_')).map(([key, n]) => [key.split(':')[1], n]),
    );
  t.strictSame(counts(), { '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0, other: 0, timeout: 0, error: 0 });

  const connection = connect();
  sendText(
    connection,
    `local base = "http://127.0.0.1:${(server.address() as AddressInfo).port}/"
    for path in ("200 302 304 404 404 404 503 999 broken"):gmatch("%w+") do mix.http.request("GET", base .. path) end
    mix.http.request("GET", base .. "silent", { timeout = "1ms" })
    mix.http.request("GET", "not a URL")`,
  );
  await until(() => connection.sent.length > 0);
  t.strictSame(counts(), { '2xx': 2, '3xx': 1, '4xx': 3, '5xx': 1, other: 1, timeout: 1, error: 2 });
  t.equal(observed.filter((name) => name === 'lua_http_request_seconds').length, 11);
});
