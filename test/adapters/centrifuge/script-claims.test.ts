/** The claims of the connection token in the callbacks that follow `on_connect`. */
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { DEFAULT_CENTRIFUGE_FILES, fingerprint } from '../../../src/access/released-scripts.js';
import { luaFolder, quietLog, startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { RawClient } from './proxy-backend.js';
import { connect, next, SECRET, scripted, sign, urlOf } from './servers.js';

const SCRIPT = `
function on_rpc(request) return request.claims or { anonymous = true } end
function on_subscribe(request) return false, 400, request.claims.role end
on_publish = on_subscribe`;

const DEFAULT_ENTRY = `${luaFolder}entry.centrifuge.lua`;
const copy = join(temporaryDirectory(t), 'entry.centrifuge.lua');
copyFileSync(DEFAULT_ENTRY, copy);
const options = [{ name: 'token_hmac_secret', value: SECRET }];
const servers = [
  scripted(t, SCRIPT, { options }),
  { port: 0, bind: '127.0.0.1', protocol: 'centrifuge' as const, entry: copy, options },
  scripted(t, SCRIPT),
  scripted(t, 'function on_rpc(request) return request[request.method] end', { options }),
];
const lines: { level: string; message: string }[] = [];
const node = await startNode('node-1', { servers, lua: { dialect: 'lua54', reloadSeconds: 0.1 } }, quietLog(lines));
t.teardown(() => node.close());

const groups = Array.from({ length: 100 }, (_, i) => `group-${i}`);
const claims = { sub: 'ann', role: 'host', groups, exp: Math.floor(Date.now() / 1000) + 3600 };

t.test('Centrifugo callbacks: receive all claims of the latest token', async (t) => {
  const client = await RawClient.open(urlOf(node));
  const call = async (method: string, request: object) => JSON.parse(await client.call(method, request));
  await call('connect', { token: await sign(claims) });
  t.strictSame((await call('rpc', { method: 'any' })).rpc.data, claims);
  await call('refresh', { token: await sign({ ...claims, role: 'guest' }) });
  t.match(await call('subscribe', { channel: 'news' }), { error: { message: 'guest' } });
  t.match(await call('publish', { channel: 'news', data: {} }), { error: { message: 'guest' } });
});

t.test('Centrifugo callbacks: receive the claims even if the source does not name them', async (t) => {
  const client = connect(t, urlOf(node, 3), { token: await sign(claims), timeout: 60_000 });
  t.strictSame((await client.rpc('claims', {})).data, claims);
});

t.test('Centrifugo callbacks: the fingerprints match the default script and its modules', async (t) => {
  for (const name of ['entry.centrifuge.lua', 'proxies.lua', 'option_patterns.lua']) {
    const current = fingerprint(readFileSync(luaFolder + name, 'utf8'));
    t.ok(DEFAULT_CENTRIFUGE_FILES.has(current), `DEFAULT_CENTRIFUGE_FILES must contain ${current} for ${name}`);
  }
});

t.test('Centrifugo callbacks: receive no claims for a client without a token', async (t) => {
  t.strictSame((await connect(t, urlOf(node, 2), { timeout: 60_000 }).rpc('any', {})).data, { anonymous: true });
});

t.test('Centrifugo callbacks: a client reconnects if a reloaded script needs claims that were not kept', async (t) => {
  const client = connect(t, urlOf(node, 1), { token: await sign(claims), timeout: 60_000 });
  await client.ready();
  writeFileSync(servers[1].entry!, SCRIPT);
  await until(() => lines.some(({ message }) => message === 'scripts reloaded'), 'the script is reloaded');
  const reconnected = next(client, 'connected');
  await t.rejects(client.rpc('any', {}));
  await reconnected;
  t.strictSame((await client.rpc('any', {})).data, claims);
});
