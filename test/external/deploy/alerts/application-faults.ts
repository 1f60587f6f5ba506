/** Failures of scripts, backends and workers, and of the services that a node depends on. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { generateKeyPair, SignJWT } from 'jose';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { DurableCluster } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';
import { addNodes, call, expectAlerts, metric, monitor, writeScript } from './monitored.js';

const SCRIPT = `
local due = require("deadlines")("deadlines", function() error("the handler fails") end)
local leaked = {}
function on_call(request)
  if request.method == "fail" then error("the call fails") end
  if request.method == "schedule" then assert(due.set("order", 0)) end
  if request.method == "flood" then for i = 1, 1000 do mix.queue.push("jobs", i) end end
  if request.method == "grow" then for i = 1, 90 do leaked[i] = string.rep("x", 100000) end end
  return true
end`;

const HISTORY = [
  { channels: ['deadlines'], durable: true, map: {} },
  { channels: ['jobs*', 'hooks'], durable: true, size: 10, ttlSeconds: 86400, whenFull: 'drop' },
  { channels: ['inbox'], durable: true, size: 2, ttlSeconds: 86400, forward: [{ to: 'archive' }] },
  { channels: ['archive'], durable: true, size: 1, ttlSeconds: 86400, whenFull: 'refuse' },
];

/** SIGUSR2 moves the monotonic clock and the system clock of the node forward by 11 minutes. */
const CLOCK_JUMP = `let ms = 0; process.on('SIGUSR2', () => { ms += 660000; });
  for (const clock of [Date, performance]) { const now = clock.now.bind(clock); clock.now = () => now() + ms; }`;

const PASSWORD = 'only-for-this-test-0123456789abcdef';
const api = (node: NodeProcess, method: string, params: object, password = PASSWORD) =>
  call(node, method, params, { authorization: `Basic ${btoa(`backend:${password}`)}` });

async function startNode(t: Test) {
  const broken = createServer((_request, response) => response.writeHead(500).end());
  await once(broken.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => broken.close().closeAllConnections());
  const url = `http://127.0.0.1:${(broken.address() as AddressInfo).port}/`;
  const folder = temporaryDirectory(t);
  const tls = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3 -subj /CN=localhost';
  await promisify(execFile)('openssl', [...request.split(' '), '-keyout', tls.key, '-out', tls.cert]);
  const entry = writeScript(
    t,
    readFileSync(new URL('../../../../lua/entry.websocket.lua', import.meta.url), 'utf8') + SCRIPT,
  );
  const settings = {
    servers: [
      { port: 0, bind: '127.0.0.1', protocol: 'centrifuge' },
      { port: 0, bind: '127.0.0.1', entry, tls },
    ],
    access: { users: [{ username: 'backend', password: PASSWORD, roles: ['read', 'write'] }] },
    clients: { subscribe: ['news'], token: { jwksUrl: url, audience: 'shop' } },
    'storage.bootstrap': 1,
    history: HISTORY,
    consumers: { webhooks: [{ channel: 'hooks', consumer: 'hook', url, secret: PASSWORD }] },
    lua: { reloadSeconds: 0.1, memoryLimitMb: 16, queue: { topicSize: 1 } },
  };
  const cluster = new DurableCluster(
    t,
    Object.entries(settings).map(([name, value]) => `${name}=${JSON.stringify(value)}`),
  );
  const [node] = await addNodes(cluster, 1);
  node.preload = CLOCK_JUMP;
  const [prometheus] = await Promise.all([monitor(t, [node]), cluster.start()]);
  await until(() => node.isReady());
  return { node, prometheus, entry, cert: tls.cert };
}

async function logIn(node: NodeProcess, token: string): Promise<void> {
  const socket = new WebSocket(`ws://${node.addresses.clients[0]}/connection/websocket`);
  await once(socket, 'open');
  socket.send(JSON.stringify({ id: 1, connect: { token } }));
  await Promise.race([once(socket, 'message'), once(socket, 'close')]);
  socket.terminate();
}

export async function applicationFaults(t: Test): Promise<void> {
  const { node, prometheus, entry, cert } = await startNode(t);
  const repeat = async (count: number, method: string, params: object, password?: string) => {
    for (let i = 0; i < count; i++) await api(node, method, params, password);
  };
  const { privateKey } = await generateKeyPair('ES256');
  const token = await new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg: 'ES256' }).sign(privateKey);

  await prometheus.record(60);
  await repeat(1, 'scripts.call', { method: 'fail' });
  await repeat(3, 'publish', { channel: 'a', data: 'x' }, 'wrong');
  await logIn(node, token);
  await prometheus.record(15);
  await prometheus.record(15 * 60);
  await expectAlerts(t, prometheus, 'a certificate expires soon, and single requests fail', [
    `LumeshCertificateEnds ${cert} node-1`,
  ]);
  const lasting = ['LumeshCertificateEnds'];

  // Each of three nodes receives four of twelve calls per minute.
  await prometheus.record(15);
  await repeat(4 * 15, 'scripts.call', { method: 'fail' });
  await repeat(4 * 15, 'publish', { channel: 'a', data: 'x' }, 'wrong');
  await repeat(10, 'publish', { channel: 'hooks', data: 'x' });
  await until(async () => {
    await logIn(node, token);
    return (
      (await metric(node, 'jwks_fetch_errors_total')) > 5 &&
      (await metric(node, 'webhook_requests_total{outcome="failed"}')) >= 10
    );
  });
  await until(async () => (await metric(node, 'lua_callbacks_total{callback="on_call"}')) === 61);
  await prometheus.record(15 * 60);
  await expectAlerts(
    t,
    prometheus,
    'rare requests always fail',
    [
      'LumeshLuaErrors on_call node-1',
      'LumeshCallsRefused node-1 not_authorised',
      'LumeshKeySetUnreachable node-1',
      'LumeshWebhookFails node-1',
    ],
    lasting,
  );
  lasting.push('LumeshWebhookFails');

  await prometheus.record(15);
  const pool = { channel: 'jobs', consumer: 'workers' };
  await api(node, 'consumers.pull', pool);
  await repeat(1, 'publish', { channel: 'jobs', data: 'x' });
  const { messages } = await api(node, 'consumers.pull', { ...pool, maxAttempts: 1, waitSeconds: 60 });
  await api(node, 'consumers.release', { ...pool, leases: [messages[0].lease], error: 'the job fails' });
  await until(async () => (await metric(node, 'consumer_dead_letters_total')) > 0);
  await repeat(12, 'publish', { channel: 'jobs', data: 'x' });
  await api(node, 'consumers.pull', { channel: 'archive', consumer: 'workers' });
  await until(async () => {
    await repeat(1, 'publish', { channel: 'inbox', data: 'x' });
    return (
      (await metric(node, 'forward_missed_total')) > 0 && (await metric(node, 'forward_backlog{target="archive"}')) > 0
    );
  });
  await until(async () => (await metric(node, 'consumer_missed_total')) > 0);
  await repeat(1, 'scripts.call', { method: 'schedule' });
  await repeat(1, 'scripts.call', { method: 'flood' });
  await repeat(1, 'scripts.call', { method: 'grow' });
  await until(() => node.logged('script_memory_high').length > 0);
  t.match((await api(node, 'nodes.list', {})).nodes[0].warnings.join(), /Largest tables: local leaked \(entries: 90,/);
  writeFileSync(entry, 'this is not Lua');
  await until(() => node.logged('scripts_refused').length > 0);
  // A first attempt after the jump would make the deadline count as late only from then on.
  await until(async () => (await metric(node, 'lua_errors_total{callback="deadline"}')) > 0);
  node.signal('SIGUSR2');
  // After the jump, the node closes its connections as idle, which fails a request that is just being sent.
  const read = (name: string) => metric(node, name).catch(() => Number.NaN);
  for (const name of [
    'forward_overdue_seconds{target="archive"}',
    'consumer_oldest_age_seconds{consumer="jobs/workers"}',
  ])
    await until(async () => (await read(name)) > 600, `${name} has risen`);
  await until(async () => (await read('lua_deadline_overdue_seconds{map="deadlines"}')) > 60);
  await prometheus.record(11 * 60);
  await expectAlerts(
    t,
    prometheus,
    'workers have stopped, a script is broken and has grown, and the clock is ahead',
    [
      'LumeshDeadLetters',
      'LumeshConsumerMissed',
      ...['jobs/workers', 'archive/workers', 'hooks/hook'].map((consumer) => `LumeshConsumerBehind ${consumer}`),
      'LumeshForwardingMissed',
      'LumeshForwardingBehind archive',
      'LumeshDrops node-1 queue_full',
      'LumeshQueueNotConsumed jobs node-1',
      'LumeshDeadlinesOverdue deadlines',
      'LumeshScriptRefused lua/entry.websocket.lua node-1',
      'LumeshScriptMemoryHigh lua/entry.websocket.lua node-1',
      'LumeshClockWrong node-1',
    ],
    [...lasting, 'LumeshLuaErrors', 'LumeshDrops'],
  );
}
