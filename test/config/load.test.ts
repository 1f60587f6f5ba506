import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ConfigError } from '../../src/config/errors.js';
import { settings } from '../../src/config/introspection.js';
import { loadConfig, type Origins } from '../../src/config/load.js';

const folder = t.testdir({});

function yaml(text: string): string {
  const file = join(folder, 'lumesh.yaml');
  writeFileSync(file, text);
  return file;
}

/** The problems that loading ends with, as "path: text". */
function problemsOf(origins: Origins): string[] {
  try {
    loadConfig(origins);
    return [];
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    return error.problems.map((p) => `${p.path}: ${p.text}`);
  }
}

t.test('without any source the defaults of docs/configuration.md hold', async (t) => {
  const { config, sources } = loadConfig({});
  t.equal(config.cluster.port, 6788);
  t.equal(config.api.port, 6789);
  t.equal(config.servers[0].port, 6790);
  t.equal(config.servers[0].entry, '', 'the one that ships');
  t.same(config.servers[0].options, [{ name: 'path', value: '/' }]);
  t.equal(sources.size, 0);
});

t.test('a flag beats the environment, which beats the file, and each source is remembered', async (t) => {
  const file = yaml('cluster: { port: 1, name: of-file }\napi: { port: 2 }\nservers: [{ port: 3 }]\n');
  const env = {
    LUMESH_CLUSTER_PORT: '11',
    LUMESH_SERVERS_0_PORT: '13',
    LUMESH_CLUSTER_RING_REPLICATEALLUPTO: '5',
    PATH: '/bin',
  };
  const { config, sources } = loadConfig({ file, env, flags: ['cluster.port=21', 'cluster.seeds=a:1,b:2'] });
  t.equal(config.cluster.port, 21);
  t.equal(config.cluster.name, 'of-file');
  t.equal(config.api.port, 2);
  t.equal(config.servers[0].port, 13);
  t.equal(config.cluster.ring.replicateAllUpTo, 5);
  t.same(config.cluster.seeds, ['a:1', 'b:2']);
  t.equal(sources.get('cluster.port'), '--set');
  t.equal(sources.get('servers.0.port'), 'LUMESH_SERVERS_0_PORT');
  t.equal(sources.get('api.port'), file);
});

t.test('lists, and what is within something that was given as a whole, have their source as well', (t) => {
  const file = yaml('cluster:\n  seeds: [a:1]\n');
  const { sources } = loadConfig({ file, flags: ['servers=[{port: 7000}]'] });
  const paths = ['cluster.seeds', 'servers.0.port', 'servers.0.bind'];
  t.same(
    paths.map((path) => sources.get(path)),
    [file, '--set', undefined],
  );
  t.end();
});

t.test('a port that no address can have is refused wherever a host has one', async (t) => {
  for (const port of ['0', '65536', '99999', '07']) {
    const address = `a:${port}`;
    const problems = problemsOf({
      flags: [`cluster.seeds=${address}`, `lua.redis=[{ addr: "${address}" }]`],
    });
    t.equal(problems.length, 2, port);
    t.match(problems[0], /is not allowed, expected host:port with a port of 1 to 65535/);
    t.match(problemsOf({ flags: [`cluster.advertise=${address}`] }), [/is not host:port/]);
  }
  const { cluster } = loadConfig({ flags: ['cluster.seeds=a:1,[::1]:65535'] }).config;
  t.same(cluster.seeds, ['a:1', '[::1]:65535']);
});

t.test('digits that are no number, and secrets, stay as they are written', async (t) => {
  const value = (origins: Parameters<typeof loadConfig>[0]) => loadConfig(origins).config.servers[0].options[0].value;
  const file = (text: string) => ({ file: yaml(`servers: [{ options: [{ name: secret, value: ${text} }] }]`) });
  const env = (text: string) => ({
    env: { LUMESH_SERVERS_0_OPTIONS_0_NAME: 'secret', LUMESH_SERVERS_0_OPTIONS_0_VALUE: text },
  });
  const flag = (text: string) => ({ flags: [`servers.0.options=[{ name: secret, value: ${text} }]`] });
  for (const given of [file, env, flag]) {
    t.equal(value(given('0123')), '0123');
    t.equal(value(given('10')), 10);
    t.equal(value(given('1.5')), 1.5);
  }
  t.equal(value(env('12345678901234567890')), '12345678901234567890');
  for (const secret of ['a #1', '!b', '&c', '"d"', 'e: f', ' g', '~', '']) t.equal(value(env(secret)), secret);
  t.match(problemsOf({ file: yaml('api: { port: 06789 }') }), [/"06789" is not allowed, expected integer/]);
});

t.test('a structure can be given as one flag', async (t) => {
  const { config } = loadConfig({ flags: ['servers.0.options=[{name: path, value: /ws}]', 'servers.0.port=7000'] });
  t.same(config.servers[0].options, [{ name: 'path', value: '/ws' }]);
  t.match(config.servers[1], { port: 6791, protocol: 'centrifuge' }, 'the other item of the default list stays');
  const { servers } = loadConfig({ flags: ['servers.1.options.0.value=/other'] }).config;
  t.same(
    servers.map(({ options }) => options[0].value),
    ['/', '/other'],
    'what both have by default is not one thing',
  );
});

t.test('every problem is reported at once, with path, value, expectation and the nearest known key', async (t) => {
  const file = yaml(
    'clustr: {}\ncluster: { port: x, ring: { replica: 3 } }\nlogging: { level: loud }\nservers: [{ prot: 1 }]\n',
  );
  const problems = problemsOf({
    file,
    flags: ['api.prt=1', 'nonsense'],
    env: { LUMESH_API_PROT: '1', LUMESH_CLUSTR_SEEDS: 'a:1' },
  });
  t.same(problems.sort(), [
    'LUMESH_API_PROT: unknown variable; did you mean LUMESH_API_PORT?',
    'LUMESH_CLUSTR_SEEDS: unknown variable; did you mean LUMESH_CLUSTER_SEEDS?',
    'api.prt: unknown setting; did you mean "port"?',
    'cluster.port: "x" is not allowed, expected integer 0 to 65535',
    'cluster.ring.replica: unknown setting; did you mean "replicas"?',
    'clustr: unknown setting; did you mean "cluster"?',
    'logging.level: "loud" is not allowed, expected one of debug, info, warn, error',
    'nonsense: expected path=value, such as cluster.port=6788',
    'servers.0.prot: unknown setting; did you mean "port"?',
  ]);
});

t.test('each problem says where its setting was given, also if that was a part of it', async (t) => {
  const file = yaml('api: { bind: 0.0.0.0 }\n');
  t.throws(() => loadConfig({ file, flags: ['access.users.0.username=ann', 'api.tls.cert=a'] }), {
    message: /^ {2}api\.tls: .* \[--set\]\n {2}access\.users\.0: .* \[--set\]$/,
  });
  t.throws(() => loadConfig({ file }), { message: `[${file}]` });
});

t.test('a node has a name that its peers can read', async (t) => {
  const problems = (id: string) => problemsOf({ settings: { node: { id } } });
  for (const id of ['__proto__', 'é', '😀', 'a:1'])
    t.same(loadConfig({ settings: { node: { id } } }).config.node.id, id);
  for (const id of ['a b', '\0', '\ud800']) t.match(problems(id), [/node.id: .*expected a name without white space/]);
});

t.test('what every object has is no setting', async (t) => {
  const problems = problemsOf({ file: yaml('api: { toStringFile: x }'), flags: ['constructor.x=1', 'api.valueOf=1'] });
  t.match(problems.sort(), [/^api.toStringFile: unknown/, /^api.valueOf: unknown/, /^constructor.x: unknown/]);
});

t.test('rules across settings name what to set', async (t) => {
  const problems = problemsOf({
    flags: [
      'cluster.bind=0.0.0.0',
      'api.bind=0.0.0.0',
      'api.grpcPort=6789',
      'servers.0.tls.cert=a.pem',
      'access.users.0.username=ann',
      'servers.0.maxPayloadBytes=2000000',
      'trustedProxies=10.0.0.0/8,proxy.example',
      'servers.0.options=[{ name: secret, value: 12345678901234567890 }]',
    ],
  });
  t.match(
    problems.find((p) => p.startsWith('cluster.secret')),
    /reachable from other machines/,
  );
  t.match(
    problems.find((p) => p.startsWith('api.grpcPort')),
    /6789 is also api.port/,
  );
  t.match(
    problems.find((p) => p.startsWith('trustedProxies.1')),
    /"proxy.example" is no address/,
  );
  t.match(
    problems.find((p) => p.startsWith('servers.0.tls')),
    /both cert and key/,
  );
  t.match(
    problems.find((p) => p.startsWith('servers.0.options.0.value')),
    /loses digits: put it into quotes/,
  );
  t.match(
    problems.find((p) => p.startsWith('access.users.0')),
    /either password or passwordHash/,
  );
  t.match(
    problems.find((p) => p.startsWith('servers.0.maxBackpressureBytes')),
    /at least maxPayloadBytes/,
  );
  t.match(problemsOf({ flags: ['api.bind=0.0.0.0'] })[0], /set access.users, or api.insecure/);
});

t.test('a secret can come from a file, and never from two places', async (t) => {
  writeFileSync(join(folder, 'secret'), 'from-file\n');
  const { config } = loadConfig({ file: yaml('cluster: { secretFile: secret }') });
  t.equal(config.cluster.secret, 'from-file');
  writeFileSync(join(folder, 'secret'), '\ufefffrom Windows\r\n');
  t.equal(loadConfig({ file: yaml('cluster: { secretFile: secret }') }).config.cluster.secret, 'from Windows');
  t.match(problemsOf({ file: yaml('cluster: { secretFile: secret, secret: x }') })[0], /either this or secret/);
  t.match(problemsOf({ file: yaml('cluster: { secretFile: ./missing }') })[0], /missing cannot be read/);
  const env = { LUMESH_CLUSTER_SECRET: 'of env' };
  const ofEnv = loadConfig({ file: yaml('cluster: { secretFile: missing }'), env });
  t.equal(ofEnv.config.cluster.secret, 'of env', 'the later source wins');
  const flags = [`cluster.secretFile=${join(folder, 'secret')}`];
  t.equal(loadConfig({ env, flags }).config.cluster.secret, 'from Windows');
  t.match(problemsOf({ env: { ...env, LUMESH_CLUSTER_SECRETFILE: 'secret' } })[0], /either this or secret/);
  const empty = { LUMESH_CLUSTER_SECRETFILE: '' };
  t.equal(loadConfig({ file: yaml('cluster: { secret: x }'), env: empty }).config.cluster.secret, 'x');
  const users = problemsOf({ file: yaml('access: { users: [{ username: ann, passwordFile: missing }] }') });
  t.equal(users.length, 1, 'that it is missing is not told twice');
});

/** What a secret of that group cannot be without. */
const NEEDS: Readonly<Record<string, object>> = {
  access: { LUMESH_ACCESS_USERS_0_USERNAME: 'ann' },
  presence: { LUMESH_PRESENCE_WEBHOOKS_0_URL: 'http://127.0.0.1/' },
  servers: { LUMESH_SERVERS_0_OPTIONS_1_NAME: 'token_hmac_secret' },
};

t.test('a list and the password of one of its items are variables in any order', async (t) => {
  const list = { LUMESH_LUA_REDIS: '[{ name: a, addr: "redis:6379" }, { name: b }]' };
  const password = { LUMESH_LUA_REDIS_0_PASSWORD: 'open' };
  for (const env of [
    { ...list, ...password },
    { ...password, ...list },
  ])
    t.match(loadConfig({ env }).config.lua.redis, [{ name: 'a', password: 'open' }, { name: 'b' }]);
});

t.test('every secret has a twin for its file, and a variable of the environment', async (t) => {
  const file = join(folder, 'any-secret');
  writeFileSync(file, 'of the file\n');
  const all = settings();
  const secrets = all.filter(({ secret }) => secret).map(({ path }) => path);
  // Behind the option that the default server has.
  for (const path of [...secrets, 'servers.0.options.1.value']) {
    const twin = `${path.replace('options.1', 'options.0')}File`;
    t.ok(
      all.some((setting) => setting.path === twin),
      twin,
    );
    const variable = `LUMESH_${path.replaceAll('.', '_').toUpperCase()}`;
    const needs = path === 'cluster.previousSecret' ? { LUMESH_CLUSTER_SECRET: 'new' } : NEEDS[path.split('.')[0]];
    const found = (env: object) =>
      path
        .split('.')
        .reduce<unknown>(
          (at, key) => (at as Record<string, unknown>)[key],
          loadConfig({ env: { ...needs, ...env } }).config,
        );
    t.equal(found({ [`${variable}FILE`]: file }), 'of the file', `${path}File`);
    t.equal(found({ [variable]: 'of the environment' }), 'of the environment', path);
  }
});

t.test('a wrong secret is not shown', async (t) => {
  t.notMatch(problemsOf({ file: yaml('cluster: { secret: [hunter2] }') }).join(), /hunter2/);
});

t.test('a file that is missing, empty, no YAML or no mapping says so', async (t) => {
  t.match(problemsOf({ file: join(folder, 'nowhere.yaml') })[0], /no such file/);
  t.match(problemsOf({ file: yaml('a: [') })[0], /cannot be read at line/);
  t.match(problemsOf({ file: yaml('[1]') })[0], /expected settings/);
  t.match(problemsOf({ file: yaml(' \n') })[0], /is empty, expected settings/);
  t.equal(loadConfig({ file: yaml('# nothing but defaults\n') }).sources.size, 0);
});

t.test('the lines of a file may end as on any system', async (t) => {
  for (const end of ['\n', '\r\n', '\r']) {
    const text = ['# Ours', 'node:', '  id: a', 'drainSeconds: 5', ''].join(end);
    const { config } = loadConfig({ file: yaml(text) });
    t.same([config.node.id, config.drainSeconds], ['a', 5], JSON.stringify(end));
  }
});

t.test('every setting has a doc, and every number a range', async (t) => {
  for (const setting of settings()) {
    t.ok(setting.doc.length > 10, `${setting.path} has a doc`);
    if (/number|integer/.test(setting.expected))
      t.notMatch(setting.expected, /Infinity|null|-?9007/, `${setting.path} is bounded`);
  }
});

t.test('a Redis of Sentinels or a cluster has what it needs, and its password may be in a file', async (t) => {
  writeFileSync(join(folder, 'sentinel'), 'of the file\n');
  const redis = (settings: string) => ({ file: yaml(`lua: { redis: [{ ${settings} }] }`) });
  const { config } = loadConfig(redis('sentinels: [a:1, "[::1]:2"], sentinelPasswordFile: sentinel'));
  t.match(config.lua.redis[0], {
    sentinels: ['a:1', '[::1]:2'],
    sentinelMaster: 'mymaster',
    sentinelPassword: 'of the file',
  });
  t.match(problemsOf(redis('sentinels: [a:1], cluster: [b:1]')), [/^lua\.redis\.0\.cluster: set either/]);
  t.match(problemsOf(redis('sentinels: [a:1], sentinelMaster: ""')), [/^lua\.redis\.0\.sentinelMaster: /]);
  t.match(problemsOf(redis('cluster: [b:1], db: 2')), [/^lua\.redis\.0\.db: .* not 2/]);
  t.match(problemsOf(redis('cluster: [nonsense]')), [/^lua\.redis\.0\.cluster\.0: .*host:port/]);
});

t.test(
  'lists of host:port are taken as they are, also when the first begins with a bracket; YAML stays possible',
  async (t) => {
    const seeds = (text: string) => loadConfig({ env: { LUMESH_CLUSTER_SEEDS: text } }).config.cluster.seeds;
    t.same(seeds('[fd00::11]:6788'), ['[fd00::11]:6788']);
    t.same(seeds('[::1]:1, [::1]:2'), ['[::1]:1', '[::1]:2']);
    t.same(loadConfig({ flags: ['cluster.seeds=[::1]:1,a:2'] }).config.cluster.seeds, ['[::1]:1', 'a:2']);
    t.same(seeds('["[::1]:1", "a:2"]'), ['[::1]:1', 'a:2']);
    t.same(seeds('[a:1, b:2]'), ['a:1', 'b:2']);
    t.strictSame(seeds('[fd00::11]'), ['[fd00::11]:6788']);
  },
);

t.test('a mistyped key of tokens does not open a server to everybody', (t) => {
  const problems = (...names: string[]) =>
    problemsOf({ settings: { servers: [{ port: 6790, options: names.map((name) => ({ name, value: 'x' })) }] } });
  t.match(problems('subscribe', 'token_hmac_secrt'), [
    /servers\.0\.options\.1\.name: "token_hmac_secrt" is no key of tokens; did you mean "token_hmac_secret"\?/,
  ]);
  for (const own of [['token_hmac_secret', 'token_hmac_secret_old'], ['token_url'], ['secret']])
    t.same(problems(...own), [], String(own));
  t.end();
});

t.test('a rule of history that no channel is left for is named, with the one before it', async (t) => {
  const taken = (...channels: string[]) =>
    problemsOf({ settings: { history: channels.map((one) => ({ channels: [one] })) } }).length;
  t.match(problemsOf({ settings: { history: [{ channels: ['room*'] }, { channels: ['a', 'room.*'] }] } }), [
    /history\.1\.channels\.1: no channel is left for "room\.\*": "room\*" comes before it/,
  ]);
  for (const [one, other] of ['* a', 'a a', '*.chat room.*.chat', 'a+(b)* a+(b)c'].map((text) => text.split(' ')))
    t.equal(taken(one!, other!), 1, `${one} has all of ${other}`);
  for (const [one, other] of ['room.* room*', 'a.b axb', 'room.*.chat *.chat'].map((text) => text.split(' ')))
    t.equal(taken(one!, other!), 0, `${one} leaves some of ${other}`);
});

t.test('every configuration that a document shows can be used as it stands', async (t) => {
  const docs = new URL('../../docs/', import.meta.url);
  const secret = join(folder, 'secret');
  writeFileSync(secret, '0123456789abcdef0123456789abcdef');
  let shown = 0;
  for (const name of readdirSync(docs).filter((file) => file.endsWith('.md'))) {
    for (const [, text = ''] of readFileSync(new URL(name, docs), 'utf8').matchAll(/^```yaml\n([\s\S]*?)^```$/gm)) {
      t.same(problemsOf({ file: yaml(text.replace(/\/run\/secrets\/\w+/g, secret)) }), [], `${name}: ${text}`);
      shown++;
    }
  }
  t.ok(shown > 5);
});
