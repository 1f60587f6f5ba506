/** `lumesh migrate` with a Centrifugo 6 configuration. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { parse } from 'yaml';
import { ADVICE, NOTES } from '../../src/cli/migrate/centrifugo-messages.js';
import { migrate } from '../../src/cli/migrate/migrate.js';
import { connect, next, sign, urlOf } from '../adapters/centrifuge/servers.js';
import { startMesh } from '../node/cluster.js';
import { ADVICE_SCENARIOS, adviceOf } from './centrifugo/advice.js';

async function convert(t: Test, config: object) {
  const file = join(t.testdir({ 'config.json': JSON.stringify(config, null, '\t') }), 'config.json');
  let yaml = '';
  const report: string[] = [];
  await migrate(
    file,
    (text) => (yaml += text),
    (line) => report.push(line),
  );
  const settings = parse(yaml);
  const options = settings.servers[0].options.map(({ name, value }: Record<string, unknown>) => [name, value]);
  return { settings, options: Object.fromEntries(options), report: report.join('\n'), yaml };
}

const token = { hmac_secret_key: 'a secret for tests, long enough for all' };

t.test('Migrate: converts Centrifugo tokens, namespaces and proxies, and lists the rest', async (t) => {
  const { settings, options, report, yaml } = await convert(t, {
    http_server: { port: 9000 },
    http_api: { key: 'the key of the backend' },
    admin: { enabled: true, password: 'ADMIN-SECRET' },
    engine: { type: 'redis' },
    client: {
      token,
      user_connection_limit: 5,
      allowed_origins: ['https://app.example.com', 'https://*.example.com'],
      proxy: {
        connect: { enabled: true, endpoint: 'http://backend/connect', timeout: '1500ms', http_headers: ['Cookie'] },
      },
    },
    channel: {
      namespaces: [
        { name: 'chat', allow_subscribe_for_client: true, allow_publish_for_client: true, presence: true },
        { name: 'me', allow_user_limited_channels: true },
        {
          name: 'doc',
          history_size: 1,
          history_ttl: '1h30m',
          force_recovery_mode: 'cache',
          allowed_delta_types: ['fossil'],
        },
      ],
    },
  });
  t.strictSame(settings.clients, {
    token: { hmacSecret: token.hmac_secret_key },
    subscribe: ['chat:*', 'me:*#{user}', 'me:*#{user},*', 'me:*#*,{user}', 'me:*#*,{user},*'],
    publish: ['chat:*', '$chat:*'],
    maxConnectionsPerUser: 5,
  });
  t.strictSame(settings.history, [
    { channels: ['chat:*', '$chat:*'], size: 0, presence: true },
    { channels: ['doc:*', '$doc:*'], size: 1, ttlSeconds: 5400, durable: true, presence: false },
  ]);
  t.strictSame(options, {
    connect_proxy: 'http://backend/connect',
    proxy_http_headers: 'Cookie',
    proxy_timeout: 1.5,
    client_publish: true,
    delta: 'doc:* $doc:*',
    cache_recovery: 'doc:* $doc:*',
    allow_anonymous_connect_without_token: true,
    allow_subscribe_for_anonymous: false,
    allow_publish_for_anonymous: false,
    user_limited_channels: 'me:* $me:*',
    allow_history_for_subscriber: false,
    allow_presence_for_subscriber: false,
    force_recovery: false,
    join_leave: false,
  });
  t.match(settings.servers, [
    { port: 9000, bind: '0.0.0.0', origins: ['https://app.example.com', 'https://*.example.com'] },
  ]);
  t.strictSame(settings.access.users, [{ username: 'backend1', password: 'the key of the backend' }]);
  t.strictSame(report.match(/(?<=^ {2})[\w.]+(?=: )/gm), ['admin.enabled', 'admin.password', 'engine.type']);
  t.notMatch(yaml + report, 'ADMIN-SECRET');
});

t.test('Migrate: does not grant a permission that it cannot express', async (t) => {
  const open = { allow_subscribe_for_client: true };
  const cases = {
    'no permission': { client: { token } },
    'a quoted false': {
      client: { token, insecure: 'false' },
      channel: { without_namespace: { allow_subscribe_for_client: 'false' } },
    },
    'a proxy without an endpoint': {
      client: { token, insecure: true },
      channel: { without_namespace: { ...open, subscribe_proxy_enabled: true, subscribe_proxy_name: 'missing' } },
    },
    'a shared poll': {
      client: { token },
      channel: { without_namespace: { ...open, subscription_type: 'shared_poll' } },
    },
    'a gRPC proxy': {
      client: { token },
      channel: {
        proxy: { subscribe: { endpoint: 'grpc://backend:1' } },
        without_namespace: { ...open, subscribe_proxy_enabled: true },
      },
    },
  };
  for (const [name, config] of Object.entries(cases))
    await t.test(name, async (t) => t.strictSame((await convert(t, config)).settings.clients.subscribe, []));
});

t.test('Migrate: keeps the permissions of users beside guests', async (t) => {
  const client = { token, allow_anonymous_connect_without_token: true };
  const room = { name: 'room', allow_subscribe_for_client: true, allow_publish_for_client: true };
  const board = {
    name: 'board',
    subscription_type: 'map',
    map: { mode: 'persistent', allow_publish_for_client: true },
  };
  const closed = await convert(t, { client, channel: { namespaces: [room, board] } });
  t.has(closed.options, { allow_subscribe_for_anonymous: false, allow_publish_for_anonymous: false });
  t.has(closed.settings.clients, { subscribe: ['room:*'], publish: ['room:*', '$room:*'] });
  t.strictSame(closed.settings.history[0].map.clients, ['set']);

  const lobby = { ...room, name: 'lobby', allow_subscribe_for_anonymous: true, allow_publish_for_anonymous: true };
  const mixed = await convert(t, { client, channel: { namespaces: [room, lobby] } });
  t.has(mixed.options, { allow_publish_for_anonymous: true, anonymous_publish_channels: 'lobby:* $lobby:*' });
});

t.test('Migrate: allows every origin only if Centrifugo did', async (t) => {
  const none = ['https://replace-me.invalid'];
  const cases = [
    [['https://*.example.com']],
    [['capacitor://localhost', 'http://localhost:*', 'moz-extension://*']],
    [['https://{a,b}.example.com', '*.example.com', 'https://*', 'null'], none],
    [['file://', 'wss://example.com']],
    [[], none],
    [['*'], []],
  ];
  for (const [allowed_origins, expected = allowed_origins] of cases)
    await t.test(`[${allowed_origins}]`, async (t) => {
      t.strictSame((await convert(t, { client: { token, allowed_origins } })).settings.servers[0].origins, expected);
    });
});

t.test('Migrate: a pattern for the issuer or audience does not become any value', async (t) => {
  const { settings } = await convert(t, { client: { token: { ...token, issuer_regex: 'a', audience_regex: 'b' } } });
  t.strictSame(settings.clients.token.requiredClaims, { iss: ['replace-me.invalid'], aud: ['replace-me.invalid'] });
});

t.test('Migrate: the listener stays on loopback if it lacks a restriction of the original', async (t) => {
  const cases = {
    channel_regex: { channel: { namespaces: [{ name: 'chat', channel_regex: '^public' }] } },
    private_prefix: { channel: { private_prefix: 'private-' } },
    user_boundary: { channel: { user_boundary: '@' } },
    'tls.enabled': { http_server: { tls: { enabled: true } } },
    anonymous_connection_tokens: { client: { token, disallow_anonymous_connection_tokens: true } },
    valid_until: { client: { token: { ...token, hmac_previous_secret_key_valid_until: 1 } } },
    rsa_public_key: { client: { token, subscription_token: { enabled: true, rsa_public_key: 'key' } } },
  };
  for (const [name, config] of Object.entries(cases))
    await t.test(name, async (t) => {
      const { settings, report } = await convert(t, { client: { token }, ...config });
      t.equal(settings.servers[0].bind, '127.0.0.1');
      t.match(report, new RegExp(`does not enforce \\S+${name}`));
    });
  await t.test('defaults and disabled sections', async (t) => {
    const { settings } = await convert(t, {
      client: { token, subscription_token: { rsa_public_key: 'key' } },
      channel: { private_prefix: '$', user_boundary: '#' },
      http_server: { tls: { enabled: false, cert_pem: 'cert.pem' } },
    });
    t.equal(settings.servers[0].bind, '0.0.0.0');
  });
});

t.test('Migrate: history is durable if Centrifugo kept it in a database', async (t) => {
  const channel = { without_namespace: { history_size: 10, history_ttl: '1h' } };
  const cases = [
    [{ engine: { type: 'redis' } }, true],
    [{ broker: { enabled: true, type: 'redis' } }, true],
    [{ engine: { type: 'redis' }, broker: { enabled: true, type: 'memory' } }, false],
    [{ broker: { type: 'redis' } }, false],
    [{}, false],
  ] as const;
  for (const [config, isDurable] of cases) {
    const { settings, report } = await convert(t, { ...config, channel });
    t.strictSame(
      [settings.history.at(-1).durable, settings.storage, report.includes('history rules are durable')],
      isDurable ? [true, { directory: 'data', bootstrap: 1 }, true] : [undefined, undefined, false],
      JSON.stringify(config),
    );
  }
});

t.test('Migrate: converts the longest history_meta_ttl, and names the replacements of other settings', async (t) => {
  const { settings, report } = await convert(t, {
    client: { ping_interval: '10s', subscribe_to_user_personal_channel: { enabled: true } },
    channel: { history_meta_ttl: '24h', namespaces: [{ name: 'a', history_meta_ttl: '720h' }] },
  });
  t.equal(settings.historyMetaTtlSeconds, 2_592_000);
  t.match(report, 'history_meta_ttl becomes 2592000 seconds for all channels');
  t.notMatch(report, 'no automatic conversion');
});

for (const interval of ['-1s', '0', 25_000_000_000])
  t.test(`Migrate: reports a ping_interval of ${interval} without failing`, async (t) => {
    const { report } = await convert(t, { client: { token, ping_interval: interval } });
    t.match(report, 'client.ping_interval: lumesh sends a ping at least every 25 seconds');
  });

t.test('Migrate: binds to loopback if the file has no authentication', async (t) => {
  const { settings, report } = await convert(t, { http_server: { port: 8000 } });
  t.equal(settings.servers[0].bind, '127.0.0.1');
  t.match(report, 'no token key');
});

t.test('Migrate: refuses a Centrifugo 5 configuration', (t) =>
  t.rejects(convert(t, { api_key: 'key' }), /Centrifugo 5/),
);

t.test('Migrate: converts WebSocket compression and reports the settings that differ', async (t) => {
  const websocket = { compression: true, compression_min_size: 128, compression_level: 9 };
  const { settings, report } = await convert(t, { websocket });
  t.match(settings.servers[0], { compression: true, compressionMinBytes: 128 });
  t.match(report, /compression_level.*the compression level is fixed/);
  t.match(report, /after decompression/);
});

t.test('Migrate: a node with the converted settings enforces the original permissions', async (t) => {
  const namespaces = [
    { name: 'chat', allow_subscribe_for_client: true },
    { name: 'me', allow_user_limited_channels: true },
  ];
  const { settings } = await convert(t, { client: { token }, channel: { namespaces } });
  const [node] = await startMesh(1, { ...settings, servers: [{ ...settings.servers[0], port: 0, bind: '127.0.0.1' }] });
  t.teardown(() => node.close());
  const client = connect(t, urlOf(node), { token: await sign({ sub: 'ann' }) });
  for (const [channel, allowed] of Object.entries({
    'chat:a': true,
    'me:a#ann': true,
    'me:a#bob': false,
    'me:a': false,
    a: false,
  })) {
    const subscription = client.newSubscription(channel);
    const outcome = Promise.race([next(subscription, 'subscribed'), next(subscription, 'unsubscribed')]);
    subscription.subscribe();
    await outcome;
    t.equal(subscription.state === 'subscribed', allowed, channel);
  }
  await t.rejects(client.publish('chat:a', 1), { code: 103 });
});

t.test('Migrate: converts map namespaces of all modes, and reports what it narrows or drops', async (t) => {
  const namespace = (name: string, map: object) => ({ name, subscription_type: 'map', map });
  const writable = { allow_publish_for_client: true, allow_remove_for_subscriber: true };
  const leaves = { remove_client_on_unsubscribe: true };
  const namespaces = [
    namespace('cursor', { mode: 'ephemeral', key_ttl: '1m', client_key: 'client_id', ...leaves, ...writable }),
    namespace('order', { mode: 'recoverable', key_ttl: '1h', stream_size: 500, stream_ttl: '5m', max_page_size: 10 }),
    namespace('board', { mode: 'persistent', publish_proxy_enabled: true, ...leaves, ...writable }),
    { name: 'online', subscription_type: 'map_clients', map: { mode: 'ephemeral', key_ttl: '1m' } },
  ];
  const rulesOf = ({ history }: { history: Record<string, unknown>[] }) =>
    history.map(({ channels, presence, ...rest }) => rest);
  const { settings, report } = await convert(t, {
    client: { token },
    map_broker: { type: 'redis' },
    channel: { namespaces },
  });
  t.strictSame(rulesOf(settings), [
    { size: 100, map: { keyTtlSeconds: 60, clients: ['set', 'remove'], clientKey: 'client', removeOnLeave: true } },
    { size: 500, map: { keyTtlSeconds: 3600 } },
    { size: 100, durable: true, map: {} },
  ]);
  t.ok(settings.storage.directory);
  for (const dropped of [
    /1\.map\.stream_ttl.*whatever their age/,
    /1\.map\.max_page_size.*speed of each client/,
    /2\.map\.publish_proxy_enabled.*clients cannot write/,
    /2\.map\.allow_remove_for_subscriber.*map proxy/,
    /2\.map\.remove_client_on_unsubscribe.*keys that expire/,
    /3\.subscription_type.*stream and map/,
    /only to clients that are subscribed/,
  ])
    t.match(report, dropped);
  t.notMatch(report, /namespaces\.0\./);
  t.notMatch(report, /publish proxy also receives/);

  const proxied = await convert(t, {
    client: { token },
    channel: {
      proxy: { publish: { endpoint: 'http://127.0.0.1:3000/publish' } },
      namespaces: [
        { name: 'chat', publish_proxy_enabled: true },
        namespace('open', { mode: 'persistent', ...writable }),
        namespace('guarded', { mode: 'persistent', remove_proxy_enabled: true, remove_proxy_name: 'own', ...writable }),
      ],
    },
  });
  t.strictSame(rulesOf(proxied.settings), [
    { size: 100, map: { clients: ['set', 'remove'] } },
    { size: 100, map: {} },
  ]);
  t.notMatch(proxied.report, /publish proxy also receives clients' writes to maps/);

  const anonymous = await convert(t, {
    client: { token, allow_anonymous_connect_without_token: true },
    channel: {
      namespaces: [namespace('board', { mode: 'persistent', ...writable, allow_remove_for_anonymous: true })],
    },
  });
  t.strictSame(rulesOf(anonymous.settings), [{ size: 100, map: { clients: ['remove'] } }]);
  t.match(anonymous.report, /allow_publish_for_client.*anonymous/);
});

t.test('Migrate: converts the log level, and the permissions of an insecure configuration', async (t) => {
  const channel = { without_namespace: { allow_subscribe_for_client: true } };
  for (const [level, expected] of Object.entries({ WARN: 'warn', trace: 'debug', none: 'error', warning: 'info' })) {
    const { settings, report } = await convert(t, { log: { level }, client: { insecure: true }, channel });
    t.strictSame([settings.logging, settings.clients.subscribe], [{ level: expected }, ['*']]);
    t.notMatch(report, 'Not converted');
  }
});

t.test('Migrate: fails for a misspelled key, a misplaced key and an invalid value', async (t) => {
  for (const [path, value] of Object.entries({
    'client.token.audiense': 'shop',
    'channel.allow_subscribe_for_client': true,
    token_hmac_secret_key: 'from version 5',
    'channel.without_namespace.history_ttl': '1 day',
    'channel.without_namespace.allow_publish_for_client': 'no',
    'channel.without_namespace.force_recovery_mode': 'cach',
  }))
    await t.rejects(convert(t, { client: { token }, [path]: value }), { code: 1, message: `not understood: ${path};` });
  const channel = { without_namespace: { subscription_type: 'map', map: { mode: 'persistant', client_key: 'user' } } };
  await t.rejects(convert(t, { client: { token }, channel }), { code: 1, message: /map\.mode, .*map\.client_key;/ });
});

t.test('Migrate: fails for a key URL with a placeholder', async (t) => {
  const client = { token: { jwks_public_endpoint: 'https://login.example.com/{{realm}}/certs' } };
  await t.rejects(convert(t, { client }), { message: /jwks_public_endpoint/ });
});

t.test('Migrate: reports a disabled feature that lumesh cannot disable', async (t) => {
  const namespaces = [{ name: 'chat', history_size: 10, history_ttl: '60s', allow_tags_filter: false }];
  const { report } = await convert(t, { client: { token }, channel: { namespaces } });
  t.match(report, /allow_tags_filter.*always enabled/);
});

t.test('Migrate: every piece of advice has a scenario, and a note gives no advice', async (t) => {
  t.strictSame(new Set(Object.keys(ADVICE_SCENARIOS).map(adviceOf)), new Set(Object.keys(ADVICE)));
  const instruction = /(^|[;,.] |you )(add|begin|check|copy|define|give|list|move|remove|return|set|use|write) /i;
  for (const [name, note] of Object.entries(NOTES))
    t.notMatch((note as (...details: string[]) => string)('x', 'x', 'x'), instruction, name);
});

t.test('Migrate: raises the limits that Centrifugo does not have, and reports that', async (t) => {
  const { settings, report } = await convert(t, {
    client: { proxy: { connect: { enabled: true, endpoint: 'http://backend/connect' } } },
    channel: { without_namespace: { presence: true, join_leave: true, history_size: 1, history_ttl: '1m' } },
  });
  t.has(settings, {
    api: { centrifugoBroadcastChannels: 1_000_000, maxBodyBytes: 8_388_608 },
    presence: { maxMembersForEvents: 1_000_000, maxListSize: 1_000_000, maxInfoBytes: 65_536 },
    lua: { http: { connections: 1000 } },
    historyMetaTtlSeconds: 2_592_000,
  });
  t.match(report, /centrifugoBroadcastChannels.*maxMembersForEvents.*so the output raises them/);
});

t.test('Migrate: reports a value that it changes', async (t) => {
  const map = (name: string, stream_size: number) => ({ name, subscription_type: 'map', map: { stream_size } });
  const { report } = await convert(t, {
    client: { token },
    channel: {
      namespaces: [
        { ...map('small', 2), allow_subscribe_for_client: true },
        { ...map('large', 100_001), allow_subscribe_for_client: true, allow_subscribe_for_anonymous: true },
        map('usual', 100),
      ],
    },
  });
  t.match(report, '0.map.stream_size: 2 becomes 100, which is the minimum');
  t.match(report, '1.map.stream_size: 100001 becomes 100000, which is the maximum');
  t.notMatch(report, 'namespaces.2.');
});

t.test('Migrate: keeps the settings of each proxy, and never reports the value of a static header', async (t) => {
  const config = (value: string) => ({
    client: {
      proxy: {
        connect: { enabled: true, endpoint: 'http://a/', timeout: '3s', http: { static_headers: { 'X-Key': value } } },
        refresh: { enabled: true, endpoint: 'http://b/', include_connection_meta: true },
      },
    },
  });
  const { options, report } = await convert(t, config(`hunter2 \${CENTRIFUGO_VAR_KEY}`));
  t.strictSame(options, {
    connect_proxy: 'http://a/',
    refresh_proxy: 'http://b/',
    connect_proxy_static_headers: `X-Key: hunter2 \${CENTRIFUGO_VAR_KEY}`,
    connect_proxy_timeout: 3,
    refresh_proxy_timeout: 1,
    refresh_proxy_include_connection_meta: true,
  });
  t.notMatch(report, /hunter2|static_headers/);
  await t.rejects(convert(t, config('a\nX-Other: b')), { code: 1, message: /static_headers\.X-Key;/ });
});
