/** Tests that every metric is exported and changes under a mixed workload. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { METRICS } from '../../../../src/core/monitoring/metrics.js';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { Client, post, startMesh } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

/** Metrics of failures and backlogs, which the core's tests cover. */
const FAILURE_METRICS = [
  'tokens_rejected_total',
  'jwks_fetch_errors_total',
  'peer_queue_bytes',
  'log_lines_dropped_total',
  'floods_total',
  'gaps_total',
  'pattern_gaps_total',
  'suspicions_total',
  'refutations_total',
  'peer_dropped',
  'peer_dead',
  'setting_differs',
  'cut_off',
  'witness_failing',
  'publishes_waiting',
  'subscribes_waiting',
  'history_publishes_failed_total',
  'history_handovers_total',
  'history_roots_total',
  'history_evictions_total',
  'history_received_total',
  'idempotency_keys_total',
  'presence_withheld_total',
  'presence_recalls_total',
  'presence_untold_total',
  'admission_waiting',
  'budget_bytes',
  'internal_errors_total',
  'memory_pressure',
  'restart_needed',
  'lua_script_refused',
  'lua_memory_retained_ratio',
];

/** Metrics of features that this workload does not use. The tests of those features read them. */
const FEATURE_METRICS =
  /^(channel_group_|latest_only|storage_|consumer|forward|stream|pusher_|webhook_|refusals_|lua_deadline)/;

/** Channels with and without history, with owners on both nodes, and one invalid name. */
const CHANNELS = ['stored.a', 'plain', 'p1', 'p2', 'p3', 'a b'];

const ENTRY = `
function on_message(msg)
  local conn = mix.websocket()
  conn:set_user("ann")
  conn:subscribe("plain", "stored.a")
  conn:psubscribe("p*")
  for i = 1, 3 do mix.queue.push("jobs", i) end
  mix.http.request("GET", BACKEND_URL)
  conn:send("done")
  conn:wait_context_value("never")
end
function on_close() error("on purpose") end`;

/** Sums each metric over the nodes. Metrics that no node exports are absent. */
async function sums(nodes: readonly RunningNode[]): Promise<Map<string, number>> {
  const found = new Map<string, number>();
  for (const { addresses } of nodes) {
    const text = await (await fetch(`http://${addresses.api}/metrics`)).text();
    for (const [, name = '', value] of text.matchAll(/^lumesh_(\w+?)(?:_count)?(?:\{.*\})? (\S+)$/gm))
      found.set(name, (found.get(name) ?? 0) + Number(value));
  }
  return found;
}

t.test('Metrics: every metric is exported and increases with the activity that it measures', async (t) => {
  const webhook = createServer((request, response) => request.resume().on('end', () => response.end()));
  await once(webhook.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => webhook.close().closeAllConnections());
  const url = `http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`;
  const entry = `${t.testdir({ 'entry.lua': `local BACKEND_URL = "${url}"${ENTRY}` })}/entry.lua`;
  const pem = (name: string) => fileURLToPath(new URL(`../../../api/fixtures/first.${name}.pem`, import.meta.url));
  const nodes = await startMesh(2, {
    // Each channel has one owner, so the other node must send lookups.
    cluster: { ring: { replicateAllUpTo: 1, replicas: 1 } },
    servers: [
      { port: 0, bind: '127.0.0.1', entry },
      { port: 0, bind: '127.0.0.1', entry, tls: { cert: pem('cert'), key: pem('key') } },
    ],
    lua: { queue: { topicSize: 2 }, pendingMessages: 10 },
    history: [
      { channels: ['stored.*'], presence: true },
      { channels: ['board'], map: {} },
    ],
    presence: { webhooks: [{ url }] },
  });
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  const [one] = nodes;
  const clients = await Promise.all(nodes.map((node) => Client.open(node.addresses.clients[0])));
  for (const client of clients) {
    client.send('begin');
    t.equal(await client.text(), 'done');
  }
  const backend = await Client.open(one.addresses.api, '/ws/v1');
  await backend.request({ m: 'queue.pop', p: { t: ['jobs'], k: 1 } });
  const publishResult = JSON.parse(await post(one, '/v1/mesh/publish', { c: 'stored.a', d: 'x' }));
  await backend.request({
    m: 'mesh.subscribe',
    p: { c: ['stored.a'], since: { 'stored.a': `${publishResult.r.ep}:0` } },
  });
  await post(one, '/v2/map.set', { channel: 'board', key: 'k', data: 'x' });
  for (let i = 0; i < 20; i++)
    for (const node of nodes) for (const c of CHANNELS) await post(node, '/v1/mesh/publish', { c, d: 'x' });
  for (let i = 0; i < 100; i++) clients[0].send('its callback waits');
  clients[1].close();
  let missing: string[] = [];
  const isWhole = async () => {
    // Leases expire when their channels are idle.
    for (const node of nodes) for (const c of CHANNELS) await post(node, '/v1/mesh/publish', { c, d: 'x' });
    const found = await sums(nodes);
    const expected = Object.keys(METRICS).filter(
      (name) => !FAILURE_METRICS.includes(name) && !FEATURE_METRICS.test(name),
    );
    missing = expected.filter((name) => !(Number(found.get(name)) > 0));
    return missing.length === 0;
  };
  // After a timeout, the assertion below lists the missing metrics.
  await until(isWhole).catch(() => undefined);
  t.strictSame(missing, []);
});

for (const [bootstrap, state] of [
  [1, 'available'],
  [3, 'waiting'],
] as const)
  t.test(`Metrics: a node with a data directory exports the storage metrics while it is ${state}`, async (t) => {
    const nodes = await startMesh(1, { storage: { directory: temporaryDirectory(t), bootstrap } });
    let found = new Map<string, number>();
    await until(async () => {
      found = await sums(nodes);
      const isMeasured = ['disk_bytes', 'free_bytes', 'sync_seconds'].every(
        (name) => found.get(`storage_${name}`)! > 0,
      );
      return isMeasured && found.get('storage_waiting') === Number(state === 'waiting');
    });
    await nodes[0].close();
    t.strictSame(
      ['waiting_channels', 'full', 'damaged'].map((name) => found.get(`storage_${name}`)),
      [0, 0, 0],
    );
  });

t.test('Metrics: a new node without peers exports its peer counts and script errors as 0', async (t) => {
  const [node] = await startMesh(1);
  t.teardown(() => node.close());
  const lines = (await (await fetch(`http://${node.addresses.api}/metrics`)).text()).split('\n');
  const expected = [
    ...['alive', 'suspect', 'detour'].map((state) => `lumesh_peers{state="${state}"} 0`),
    ...['on_message', 'on_call', 'timer'].map((name) => `lumesh_lua_errors_total{callback="${name}"} 0`),
  ];
  t.strictSame(
    expected.filter((line) => !lines.includes(line)),
    [],
  );
});
