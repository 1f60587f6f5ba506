import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { checkConfig, hashPassword } from '../../src/cli/config-command.js';
import { type Loaded, loadConfig } from '../../src/config/load.js';
import { checkScripts } from '../../src/node/check-script.js';

const folder = t.testdir({ 'own.lua': 'function on_message() return mix.server.option("subscriber") end' });

function load(yaml: string): Loaded {
  const file = join(folder, 'lumesh.yaml');
  writeFileSync(file, yaml);
  return loadConfig({ file });
}

async function check(yaml: string): Promise<{ errors: string; warnings: string }> {
  const { problems, warnings } = await checkScripts(load(yaml));
  return { errors: problems.map(({ text }) => text).join('\n'), warnings: warnings.join('\n') };
}

t.test('Listener options: a misspelling that would leave the listener open is an error', async (t) => {
  for (const [protocol, options, meant] of [
    ['websocket', 'subcribe: a', '"subscribe"'],
    ['tcp', 'Subscribe: a', '"subscribe"'],
    ['centrifuge', 'subcribe: a', '"subscribe"'],
    ['centrifuge', 'conect_proxy: "http://127.0.0.1:1"', '"connect_proxy"'],
    ['centrifuge', 'client_publish: true, pubish: a', '"publish"'],
    ['websocket', 'publishesPerSecond: 1', '"publishes_per_second"'],
    ['websocket', 'hmacSecret: a', '"token_hmac_secret"'],
    ['websocket', 'hmacSecretFile: a', '"token_hmac_secret"'],
    ['websocket', 'origins: "https://example.com"', 'the setting servers[].origins'],
  ]) {
    const { errors } = await check(`servers: [{ protocol: ${protocol}, options: { ${options} } }]`);
    t.match(errors, `is not used by this listener; did you mean ${meant}?`, `${protocol} with ${options}`);
  }
});

t.test('Listener options: a similar name is accepted if the script uses it or it opens nothing', async (t) => {
  t.strictSame(await check('servers: [{ entry: own.lua, options: { subscriber: a } }]'), { errors: '', warnings: '' });
  const { errors, warnings } = await check('servers: [{ options: { pubish: a } }]');
  t.equal(errors, '');
  t.match(warnings, 'did you mean "publish"?');
});

t.test('Listener options: channel rules can be lists', async (t) => {
  const { config } = load('servers: [{ options: { subscribe: ["a.*", "user:{user}"], publish: [] } }]');
  t.strictSame(config.servers[0].options, [
    { name: 'subscribe', value: 'a.* user:{user}' },
    { name: 'publish', value: '' },
  ]);
});

t.test('clients.subscribe: a blank value is an error instead of allowing all channels', async (t) => {
  t.throws(() => load('clients:\n  subscribe:\n  # - news\n'), /clients\.subscribe.*has no value; write \[\]/);
});

t.test('Variables: a reference without its closing brace is an error instead of becoming the key', async (t) => {
  t.throws(() => load('clients:\n  token:\n    hmacSecret: ${JWT_SECRET\n'), /hmacSecret.*closing brace/);
});

t.test('Pusher listener: the clients section causes a warning, and an access option is an error', async (t) => {
  const pusher = (options: string) =>
    `servers: [{ protocol: pusher, apps: [{ id: 1, key: k, secret: s }], options: { ${options} } }]`;
  for (const clients of ['token: { hmacSecret: a }', 'subscribe: [a]', 'publishesPerSecond: 1']) {
    const { errors, warnings } = await check(`clients: { ${clients} }\n${pusher('')}`);
    t.equal(errors, '');
    t.match(warnings, /clients\.\S+ is not enforced with protocol pusher.*inherit_clients/, clients);
  }
  t.match((await check(pusher('subscribe: a'))).errors, /option subscribe is not enforced with protocol pusher/);
  t.strictSame(await check(`clients: { subscribe: [a] }\n${pusher('inherit_clients: false')}`), {
    errors: '',
    warnings: '',
  });
});

t.test('config check: warns about a malformed password hash without printing it', async (t) => {
  const users = [
    { username: 'ann', passwordHash: hashPassword('a') },
    { username: 'bob', passwordHash: 'plain-text' },
  ];
  const warnings: string[] = [];
  await checkConfig(
    { settings: { servers: [], access: { users } } },
    () => {},
    (text) => warnings.push(text),
  );
  t.strictSame(warnings, [
    'warning: access.users.1.passwordHash is malformed, so "bob" cannot log in; generate it with lumesh config hash',
  ]);
});
