/** The variables of the Compose files neither open a listener nor add one. */
import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { parse } from 'yaml';
import { loadConfig } from '../../../src/config/load.js';
import { createNodeFrom } from '../../../src/node/index.js';
import { quietLog } from '../cluster.js';

const FLAGS = ['cluster.port=0', 'api.port=0', 'api.grpcPort=0', 'api.redisPort=0', 'drainSeconds=0'];
const EDITED = { lua: { 'entry.websocket.lua': 'function on_message(conn) conn:close() end' } };

/** Returns a Compose file's variables for the listeners, with the loopback address as their value. */
function variablesOf(file: string) {
  const { services } = parse(readFileSync(file, 'utf8'), { merge: true });
  const names = Object.keys((services['node-1'] ?? services.node).environment);
  return Object.fromEntries(names.filter((name) => /^LUMESH_SERVERS_/.test(name)).map((name) => [name, '127.0.0.1']));
}

function load(t: Test, yaml: string, env: Record<string, string>, files = {}) {
  return loadConfig({ file: `${t.testdir({ 'lumesh.yaml': yaml, ...files })}/lumesh.yaml`, env, flags: FLAGS });
}

async function countListeners(t: Test, env: Record<string, string>, files = {}): Promise<number> {
  const loaded = load(t, '# defaults', env, files);
  for (const server of loaded.config.servers) server.port = 0;
  const node = await createNodeFrom(loaded, { log: quietLog() });
  t.teardown(() => node.close());
  await node.ready;
  return node.addresses.clients.length;
}

const env = variablesOf('docker-compose.yml');

t.test('Implicit listener: both Compose files set the same variables', async (t) => {
  t.strictSame(variablesOf('deploy/compose/scale.yml'), env);
});

t.test('Implicit listener: stays closed next to a custom script if only its address is set', async (t) => {
  t.equal(await countListeners(t, env, EDITED), 1);
});

t.test('Implicit listener: opens next to the bundled script if its address is set', async (t) => {
  t.equal(await countListeners(t, env), 2);
});

t.test('Implicit listener: opens next to a custom script if its port is set', async (t) => {
  t.equal(await countListeners(t, { ...env, LUMESH_SERVERS_1_PORT: '0' }, EDITED), 2);
});

for (const [yaml, ports] of [
  ['servers: [{ port: 6790 }]', [6790]],
  ['servers: [{ port: 7000 }]', [7000]],
  ['servers: []', []],
] as const)
  t.test(`Listeners: an address alone adds no listener to ${yaml}`, async (t) => {
    const { config, warnings, sources } = load(t, yaml, env);
    t.strictSame(
      config.servers.map(({ port }) => port),
      ports,
    );
    t.match(warnings.join('\n'), /LUMESH_SERVERS_1_BIND has no effect, because servers.1 does not exist/);
    t.notOk(sources.has('servers.1.bind'));
  });

t.test('Listeners: an address and a port add a listener', async (t) => {
  const { config, warnings } = load(t, 'servers: [{ port: 7000 }]', { ...env, LUMESH_SERVERS_1_PORT: '7001' });
  t.match(config.servers, [{ port: 7000 }, { port: 7001, bind: '127.0.0.1' }]);
  t.strictSame(warnings, []);
});

t.test('Listeners: an item of the file that has only an address remains', async (t) => {
  t.equal(load(t, 'servers: [{ port: 7000 }, { bind: 0.0.0.0 }]', env).config.servers.length, 2);
});
