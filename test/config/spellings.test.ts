import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { loadConfig } from '../../src/config/load.js';
import { settings } from '../../src/config/reference/introspection.js';
import { pathOfVariable } from '../../src/config/sources/environment.js';
import { type Input, loaderIn } from './loading.js';

const folder = t.testdir({});
const { load, errorOf } = loaderIn(folder);

const option = (name: string, value: string) => `servers: [{ options: [{ name: ${name}, value: ${value} }] }]`;
const utf16 = (text: string) => Buffer.from(text, 'utf16le');
/** Returns `${body}`, which the linter would take for a mistake in a string literal. */
const ref = (body: string) => `\${${body}}`;

/** The clean form, followed by spellings that mean the same. */
const EQUIVALENT: readonly (readonly [string, ...Input[]])[] = [
  ['api: { tracing: true }', ...['TRUE', '1', 'yes', '"true"', 'On'].map((word) => `api: { tracing: ${word} }`)],
  ['api: { tracing: true }', { env: { LUMESH_API_TRACING: 'TRUE' } }, { flags: ['api.tracing=1'] }],
  ['api: { grpcEnabled: false }', ...['0', 'no', 'off'].map((word) => `api: { grpcEnabled: ${word} }`)],
  [option('client_publish', 'true'), ...['TRUE', '1', 'yes', '"true"'].map((word) => option('client_publish', word))],
  ['logging: { level: warn }', 'logging: { level: WARN }', { env: { LUMESH_LOGGING_LEVEL: 'Warn\r' } }],
  ['api: { port: 7000 }', 'api: { port: "7000" }', 'api: { port: 7_000 }', { env: { LUMESH_API_PORT: '7000\r' } }],
  ['node: { id: "1" }', 'node: { id: 1 }'],
  ['node: { id: "1.10" }', 'node: { id: 1.10 }'],
  ['cluster: { secret: "12345678901234567890" }', 'cluster: { secret: 12345678901234567890 }'],
  ['drainSeconds: 90', 'drainSeconds: 90s', 'drainSeconds: 1.5m', 'drainSeconds: 1m30s', 'drainSeconds: 90 seconds'],
  ['cluster: { ring: { replicas: 2 } }', 'cluster: { ring: { replicas: 2.000 } }'],
  ['drainSeconds: 0.5', 'drainSeconds: 0.500', 'drainSeconds: 500ms', { env: { LUMESH_DRAIN_SECONDS: '500ms' } }],
  ['historyMetaTtlSeconds: 3960', 'historyMetaTtlSeconds: 1.1h'],
  ['lua: { cpuLimitMs: 2000, memoryLimitMb: 1024 }', 'lua: { cpuLimitMs: 2s, memoryLimitMb: 1GB }'],
  ['historyBytes: 67108864', 'historyBytes: 64MB', 'historyBytes: 64 MiB', { env: { LUMESH_HISTORY_BYTES: '64m' } }],
  ['drainSeconds: 5', { yaml: 'drainSeconds: 5', env: { LUMESH_DRAINSECONDS: '', LUMESH_UNKNOWN: '' } }],
  [
    option('path', '/ws'),
    'servers: [{ options: { path: /ws } }]',
    'servers: [{ options: [{ path: /ws }] }]',
    'servers: { options: { name: path, value: /ws } }',
    { yaml: 'servers: [{ options: { path: / } }]', env: { LUMESH_SERVERS_0_OPTIONS_0_VALUE: '/ws' } },
    { yaml: option('path', '/ws'), env: { LUMESH_SERVERS_0_OPTIONS_0_VALUE: '' } },
    { yaml: option('path', ref('WS_PATH')), env: { WS_PATH: '/ws' } },
  ],
  ['history: [{ channels: [room.*] }]', 'history: [{ channels: room.* }]', 'history: { channels: room.* }'],
  [
    'cluster: { seeds: [a:1, b:2] }',
    ...['"a:1,b:2"', '"a:1 b:2"', '["a:1, b:2"]'].map((seeds) => `cluster: { seeds: ${seeds} }`),
    { yaml: `cluster: { seeds: ${ref('SEEDS')} }`, env: { SEEDS: 'a:1,b:2' } },
  ],
  ['cluster: { seeds: [a:6788, 10.0.0.1:6788, "[::1]:6788"] }', 'cluster: { seeds: [a, 10.0.0.1, "::1"] }'],
  ['cluster: { port: 7000, seeds: [a:7000] }', { yaml: 'cluster: { seeds: a }', flags: ['cluster.port=7000'] }],
  [
    'node: { id: é }',
    utf16('\ufeffnode: { id: é }'),
    utf16('\ufeffnode: { id: é }').swap16(),
    utf16('node: { id: é }'),
  ],
  [
    'api: { port: 7000 }',
    `api: { port: ${ref('PORT:-7000')} }`,
    { yaml: `api: { port: ${ref('PORT:-7000')} }`, env: { PORT: '' } },
    { yaml: `api:\n  port: ${ref('LUMESH_MY_PORT')}`, env: { LUMESH_MY_PORT: '7000\r' } },
    { env: { LUMESH_API_PORT: ref('PORT'), PORT: '7000' } },
  ],
];

t.test('loadConfig: common spellings give the same result as the clean form', async (t) => {
  for (const [clean, ...spellings] of EQUIVALENT)
    for (const spelling of spellings) t.strictSame(load(spelling), load(clean), JSON.stringify(spelling).slice(0, 120));
});

t.test('loadConfig: every boolean listener option accepts the same spellings', async (t) => {
  const read = (name: string, value: string | number, protocol: 'centrifuge' | 'websocket' = 'centrifuge') =>
    loadConfig({ settings: { servers: [{ protocol, options: [{ name, value }] }] } }).config.servers[0].options.find(
      (option) => option.name === name,
    )?.value;
  const booleans = [
    'client_publish',
    'inherit_clients',
    'allow_anonymous_connect_without_token',
    'allow_subscribe_for_anonymous',
    'allow_publish_for_anonymous',
    'proxy_include_connection_meta',
    'proxy_allow_empty_response',
  ];
  const patterns = [
    'delta',
    'cache_recovery',
    'auto_cache_recover',
    'force_push_join_leave',
    'allow_history_for_client',
    'allow_history_for_anonymous',
    'allow_presence_for_client',
    'allow_presence_for_anonymous',
  ];
  for (const name of [...booleans, ...patterns]) {
    t.strictSame(
      ['TRUE', 'yes', 'On', 1].map((value) => read(name, value)),
      [true, true, true, true],
      name,
    );
    t.strictSame(
      ['False', 'no', 'off', 0].map((value) => read(name, value)),
      [false, false, false, false],
      name,
    );
  }
  for (const name of booleans)
    t.throws(() => read(name, 'maybe'), { message: `the option ${name} must be true or false` });
  for (const name of patterns) t.equal(read(name, 'room.* news'), 'room.* news');
  t.throws(
    () => read('inherit_clients', ''),
    { message: /must be true or false/ },
    'an empty value cannot turn authentication off',
  );
  t.equal(read('delta', 1, 'websocket'), 1, 'a script on another protocol keeps its own option');
});

t.test('loadConfig: an ambiguous or invalid value is refused with its cause', async (t) => {
  const cases: readonly (readonly [Input, RegExp])[] = [
    ['api: { tracing: maybe }', /api\.tracing: "maybe" is not allowed, expected true or false/],
    [option('client_publish', 'maybe'), /the option client_publish must be true or false/],
    ['drainSeconds: 5M', /"5M" is not allowed, .* a duration such as/],
    ['drainSeconds: 5MB', /"5MB" is not allowed/],
    ['historyBytes: 1,000', /"1,000" is not allowed, .* a size such as/],
    ['servers: [{ maxConnections: 10.000 }]', /^[^\n]*maxConnections: .* thousands separator[^\n]*$/],
    [{ env: { LUMESH_DRAIN_SECONDS: '1.500' } }, /thousands separator/],
    ['historyBytes: 1.000 MB', /thousands separator/],
    ['historyMetaTtlSeconds: 1500ms', /1\.5 is not allowed, expected integer .*in seconds/],
    ['cluster: { secret: false }', /cluster\.secret: the value is not allowed, expected text/],
    ['cluster: { seeds: "fd00::1:6788" }', /cluster\.seeds\.0: .*expected host:port/],
    [{ env: { LUMESH_TRUSTED_PROXIES: '[10.0.0.1' } }, /trustedProxies: .*expected list/],
    [{ env: { LUMESH_DRAIN_SECONDS: '1', LUMESH_DRAINSECONDS: '2' } }, /both LUMESH_DRAINSECONDS and LUMESH_DRAIN_SEC/],
    [{ env: { LUMESH_DRAIN_SECOND: '1' } }, /did you mean LUMESH_DRAINSECONDS\?/],
    [Buffer.from('node:\n  id: caf\xe9\n', 'latin1'), /line 2 is not valid UTF-8.*lumesh\.yaml/],
    [option('token_hmac_secret', ref('JWT_SECRET')), /^[^\n]*variable JWT_SECRET is not set[^\n]*$/],
    [{ yaml: option('token_hmac_secret', ref('JWT_SECRET')), env: { JWT_SECRET: '' } }, /JWT_SECRET is not set/],
    [`node: { id: "${ref('NAME:?required')}" }`, /unsupported variable reference/],
    ['node:\n  id:\u00a0a', /contains a no-break space/],
    ['cluster:\n  secret: !abc\n', /at line 2, .*quotes/],
    ['cluster:\n  secret: &abc\n', /at line 2, .*quotes/],
    ['cluster: &a { ring: *a }', /at line 1, .*alias/],
  ];
  for (const [input, expected] of cases) t.match(errorOf(input).message, expected);
});

t.test('loadConfig: a variable is expanded once, as text, and can be escaped', async (t) => {
  const secret = (text: string, value = '') =>
    load({ yaml: `cluster:\n  secret: ${text}`, env: { VALUE: value } }).cluster.secret;
  for (const value of ['a: b #c', '0123', '[x', ref('OTHER'), '$&']) t.equal(secret(ref('VALUE'), value), value);
  t.equal(secret(`a-${ref('VALUE')}-${ref('UNSET:-c')}`, 'b'), 'a-b-c');
  t.equal(secret(`$${ref('VALUE')}`), ref('VALUE'));
  t.equal(secret('pa$$word$VALUE'), 'pa$$word$VALUE');
  t.equal(load({ env: { LUMESH_CLUSTER_SECRET: `a${ref('b')}` } }).cluster.secret, `a${ref('b')}`);
  t.equal(load({ settings: { cluster: { secret: ref('b') } } }).cluster.secret, ref('b'));
});

t.test('loadConfig: an empty value does not turn authentication off', async (t) => {
  const env = { LUMESH_CLIENTS_TOKEN_HMAC_SECRET: '' };
  for (const input of [{ env }, 'clients:\n  token:\n    hmacSecret:\n'])
    t.match(errorOf(input).message, /clients\.token\.hmacSecret: .* is not allowed/);
  t.equal(load({ yaml: 'clients: { token: { hmacSecret: abc } }', env }).clients.token.hmacSecret, 'abc');
  t.strictSame(load(`clients: { subscribe: "${ref('UNSET:-')}" }`).clients.subscribe, []);
});

t.test('loadConfig: a blank key or key file is refused if no other key is set', async (t) => {
  const token = (settings: string) => `clients: { token: { ${settings} } }`;
  const printed = 'hmacSecretFile: "", rsaPublicKeyFile: "", ecdsaPublicKeyFile: "", jwksUrlFile: ""';
  for (const key of ['hmacSecret', 'rsaPublicKey', 'ecdsaPublicKey', 'jwksUrl'])
    for (const name of [key, `${key}File`]) {
      const env = { [`LUMESH_CLIENTS_TOKEN_${name.toUpperCase()}`]: '' };
      const files = ['', '""', `"${ref('UNSET:-')}"`].map((value) => token(`${name}: ${value}`));
      for (const input of [...files, { env }, { env, yaml: token(printed) }, { flags: [`clients.token.${name}=`] }])
        t.match(errorOf(input).message, `clients.token.${name}: an empty value is not allowed`, JSON.stringify(input));
    }
  t.strictSame(load(token(printed)), load({}), 'the output of config print stays valid');
  const env = { LUMESH_CLIENTS_TOKEN_HMAC_SECRET_FILE: '', LUMESH_CLIENTS_TOKEN_RSA_PUBLIC_KEY: '' };
  t.strictSame(load({ yaml: token('hmacSecret: a, jwksUrlFile: '), env }), load(token('hmacSecret: a')));
});

t.test('loadConfig: a secret that looks like an unexpanded variable is refused, unless a file holds it', async (t) => {
  for (const text of ['$JWT_SECRET', '$jwt_secret', ref(' JWT_SECRET '), '$(JWT)', '%JWT%', '{{ .Values.jwt }}']) {
    for (const input of [
      `clients: { token: { hmacSecret: "${text}" } }`,
      option('token_hmac_secret', `"${text}"`),
      `servers: [{ protocol: pusher, apps: [{ id: 1, key: k, secret: "${text}" }] }]`,
      { env: { LUMESH_CLUSTER_SECRET: text } },
    ])
      t.match(errorOf(input).message, /looks like a variable that was not expanded.* set \w+File/, text);
    writeFileSync(join(folder, 'secret'), text);
    t.equal(load('cluster: { secretFile: secret }').cluster.secret, text);
    t.equal(load(option('greeting', `"${text}"`)).servers[0].options[0].value, text);
  }
  t.equal(load('cluster: { secret: $uperSecret }').cluster.secret, '$uperSecret');
  t.equal(load({ yaml: 'cluster: { secret: $A }', flags: ['cluster.secret=b'] }).cluster.secret, 'b');
});

t.test('pathOfVariable: every setting is found with and without underscores between its words', async (t) => {
  const wrong = settings().filter(({ path }) =>
    [path, path.replace(/[A-Z]/g, '_$&')].some(
      (name) => pathOfVariable(`LUMESH_${name.replaceAll('.', '_').toUpperCase()}`)?.join('.') !== path,
    ),
  );
  t.strictSame(wrong, []);
});

t.test('secret files: the encoding and surrounding blank lines are not part of the secret', async (t) => {
  const read = (content: string | Buffer) => {
    writeFileSync(join(folder, 'secret'), content);
    return load('servers: [{ options: { key: { valueFile: secret } } }]').servers[0].options[0].value;
  };
  for (const content of ['a é\n\n', '\na é\r\n \r\n', 'a é\r', utf16('\ufeffa é\r\n'), utf16('a é').swap16()])
    t.equal(read(content), 'a é');
  t.equal(read(utf16('\ufeffa \ufffd')), 'a \ufffd');
  for (const content of [utf16('a \ud800'), utf16('ab').subarray(0, 3), utf16('a\0b\0')])
    t.throws(() => read(content), { message: /neither valid UTF-8 nor valid UTF-16/ });
  t.equal(read('one\n\ntwo \n'), 'one\n\ntwo');
  t.throws(() => read('\n\n'), { message: /it is empty/ });
  t.throws(() => read(Buffer.from('caf\xe9', 'latin1')), {
    message: /secret cannot be read: line 1 is not valid UTF-8/,
  });
});

t.test('secret files: the cluster secret can be a file of random bytes', async (t) => {
  const read = (content: string | Buffer) => {
    writeFileSync(join(folder, 'secret'), content);
    const { secret, previousSecret } = load('cluster: { secretFile: secret }').cluster;
    return [secret, previousSecret];
  };
  t.strictSame(read('abc\n'), ['abc', '']);
  t.strictSame(read('abc\n\n'), ['abc', '']);
  t.strictSame(read(Buffer.from([0x61, 0xe9, 0x62])), ['a\ufffdb', '']);
});
