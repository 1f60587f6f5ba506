import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { settings } from '../../src/config/introspection.js';
import { notReadyReasons } from '../../src/node/build.js';
import { StartError } from '../../src/node/running-node.js';
import { until } from '../until.js';
import { Client, joiningNode, luaFolder, startNode } from './cluster.js';

/** The text with which a node of these settings refuses to start. */
async function refusal(settings: Parameters<typeof startNode>[1]): Promise<string> {
  try {
    const node = await startNode('refused', settings);
    await node.close();
    return 'it started';
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    return error.message;
  }
}

/** A port as the kernel writes it. */
const hex = (port: number): string => port.toString(16).toUpperCase().padStart(4, '0');

t.test('a port that is taken is named, and nothing stays behind', async (t) => {
  const begun = t.capture(globalThis, 'setInterval', setInterval);
  const ended = t.capture(globalThis, 'clearInterval', clearInterval);
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
  t.teardown(() => taken.close());
  const { port } = taken.address() as AddressInfo;
  const entry = `${luaFolder}entry.websocket.lua`;
  t.match(await refusal({ cluster: { port } }), new RegExp(String(port)));
  t.match(await refusal({ api: { port, grpcPort: 0, redisPort: 0 } }), new RegExp(String(port)));
  t.match(await refusal({ api: { port: 0, grpcPort: port, redisPort: 0 } }), new RegExp(String(port)));
  t.match(await refusal({ servers: [{ port, bind: '127.0.0.1', entry }] }), new RegExp(String(port)));
  t.equal(begun().length, ended().filter(({ args: [timer] }) => timer !== undefined).length);
});

t.test(
  'silent connections are asked for every half minute, before firewalls forget them',
  { skip: !existsSync('/proc/net/tcp') && 'only Linux tells' },
  async (t) => {
    const entry = `${luaFolder}entry.socket.lua`;
    const node = await startNode('a', {
      servers: [{ protocol: 'socket', port: 0, bind: '127.0.0.1', entry, idleTimeoutSeconds: 0 }],
    });
    t.teardown(() => node.close());
    const { api, redis, clients } = node.addresses;
    for (const address of [api, redis, clients[0]]) {
      const port = Number(address.split(':').at(-1));
      const client = connect(port, '127.0.0.1');
      t.teardown(() => client.destroy());
      await once(client, 'connect');
      const there = `${hex(port)} 0100007F:${hex(client.localPort ?? 0)} 01`;
      // proc(5): "tr" 2 is the keepalive timer, "tm->when" its rest in hundredths of a second.
      const timer = () =>
        readFileSync('/proc/net/tcp', 'latin1')
          .split(there)[1]
          ?.split(/[\s:]+/);
      await until(() => timer()?.[3] === '02', `the kernel asks whether the client at ${address} is there`);
      t.ok(Number.parseInt(timer()?.[4] ?? '', 16) <= 3000);
    }
  },
);

t.test(
  'a key for tokens under the name that Centrifugo has for it is named, and the server does not open without it',
  async (t) => {
    const options = [{ name: 'hmac_secret_key', value: 'x' }];
    const server = { port: 0, bind: '127.0.0.1', protocol: 'centrifuge', entry: '', options };
    t.match(
      await refusal({ servers: [server] } as never),
      /^servers\.0: option hmac_secret_key: .* "token_hmac_secret"/,
    );
  },
);

t.test('a script that is missing, does not parse or fails at its top level is named with file and line', async (t) => {
  const folder = t.testdir();
  const script = (name: string, text: string) => {
    writeFileSync(join(folder, name), text);
    return { servers: [{ port: 0, bind: '127.0.0.1', entry: join(folder, name) }] };
  };
  t.match(await refusal({ servers: [{ port: 0, entry: join(folder, 'nowhere.lua') }] }), /nowhere\.lua/);
  t.match(await refusal(script('syntax.lua', 'local x = 1\nfunction on_message(msg\nend\n')), /syntax\.lua:[23]:/);
  t.match(await refusal(script('throws.lua', '\nerror("not today")\n')), /throws\.lua:2: not today/);
  t.match(await refusal(script('forever.lua', 'while true do end\n')), /forever\.lua:1:/);
});

t.test(
  'a node whose ports for clients are closed is not ready, also when the mesh has nothing left to wait for',
  (t) => {
    const reasons = (open: boolean) =>
      notReadyReasons({ mesh: { notReadyReasons: () => [] }, state: { open, leaving: false } });
    t.same(reasons(false), ['the ports for clients are not open yet']);
    t.same(reasons(true), []);
    t.end();
  },
);

t.test('a node that has nothing left to wait for does not take part yet, and says so', async (t) => {
  const { mesh, ready, close } = await joiningNode('a');
  t.teardown(close);
  t.equal(mesh.publish('c', new Uint8Array(1), false, null), 'not ready: it takes part in a moment');
  await ready;
  t.equal(mesh.publish('c', new Uint8Array(1), false, null), null);
});

t.test('a node that leaves says so once, though its mesh says it, too', (t) => {
  const state = { open: true, leaving: true };
  for (const said of [[], ['this node is leaving']])
    t.same(notReadyReasons({ mesh: { notReadyReasons: () => [...said] }, state }), ['this node is leaving']);
  t.end();
});

t.test('a node takes the longest times that may be set, and no timer fires for them at once', async (t) => {
  const warnings: string[] = [];
  const note = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', note);
  t.teardown(() => process.off('warning', note));
  /** The longest times of a group of settings, by their names. */
  const longest = (group: string): object => {
    const times = settings().filter(({ path, unit }) => unit === 's' && path.startsWith(group));
    const own = times.filter(({ path }) => !path.slice(group.length).includes('.'));
    return Object.fromEntries(
      own.map(({ path, expected }) => [path.slice(group.length), Number(expected.split(' to ')[1])]),
    );
  };
  const node = await startNode('patient', {
    ...longest(''),
    drainSeconds: 0,
    acceptWhileDrainingSeconds: 0,
    api: { ...longest('api.'), http: longest('api.http.') },
    servers: ['websocket', 'centrifuge'].map((protocol) => ({
      ...longest('servers.0.'),
      port: 0,
      bind: '127.0.0.1',
      protocol,
    })),
    history: [{ ...longest('history.0.'), channels: ['*'], presence: true }],
    presence: longest('presence.'),
    lua: { ...longest('lua.'), farewellSeconds: 0 },
  } as never);
  const client = await Client.open(node.addresses.clients[0]);
  t.match(await client.ask({ op: 'subscribe', channel: 'c' }), { success: true });
  t.match(await client.ask({ op: 'publish', channel: 'other', data: 'x' }), { success: 0 });
  client.close();
  await node.close();
  t.same(warnings, []);
});
