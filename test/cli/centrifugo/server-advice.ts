/** Scenarios for the advice about servers, addresses, tokens and storage. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import { connect } from 'node:tls';
import { SignJWT } from 'jose';
import { SECRET, sign } from '../../adapters/centrifuge/servers.js';
import { API_KEY, type Server } from './deployment.js';
import { DENIED, delivery, OK, OPEN, type Scenario, withKeys } from './scenario.js';

const [cert, key] = ['pem', 'key'].map((type) => resolve(`test/listeners/certificates/one.${type}`));
const BAD_TOKEN = 'close 3500';
const delivers = { run: delivery, expected: 'hello' };
const stored = withKeys({
  engine: { type: 'redis' },
  channel: { without_namespace: { ...OPEN, history_size: 10, history_ttl: '1h' } },
});

async function storedData(writer: Server, reader = writer): Promise<unknown[]> {
  await writer.call('publish', { channel: 'news', data: 'hello' });
  return (await reader.call('history', { channel: 'news', limit: -1 })).result.publications.map(({ data }) => data);
}

const connectWith = async (server: Server, token: string): Promise<string> =>
  (await server.open()).outcome('connect', { token });

const fromOrigins = (server: Server, origins: string[]): Promise<boolean[]> =>
  Promise.all(origins.map((origin) => server.open(server.url, { origin }).then(Boolean, () => false)));

async function certificateName(address: string): Promise<unknown> {
  const socket = connect({ host: '127.0.0.1', port: Number(address.split(':')[1]), rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const { subject } = socket.getPeerCertificate();
  socket.destroy();
  return subject.CN;
}

const signingKeys = generateKeyPairSync('ec', { namedCurve: 'P-256' });

/** Serves the public key at /shop, and returns the server's URL. */
async function serveKeySet(t): Promise<string> {
  const jwk = { ...signingKeys.publicKey.export({ format: 'jwk' }), kid: 'one', use: 'sig', alg: 'ES256' };
  const keys = createServer(({ url }, response) =>
    response.end(JSON.stringify({ keys: url === '/shop' ? [jwk] : [] })),
  );
  await once(keys.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => keys.close().closeAllConnections());
  return `http://127.0.0.1:${(keys.address() as AddressInfo).port}`;
}

async function connectAs(server: Server, claims: object): Promise<string> {
  const token = new SignJWT({ sub: 'ann', ...claims }).setProtectedHeader({ alg: 'ES256', kid: 'one' });
  return connectWith(server, await token.sign(signingKeys.privateKey));
}

export const SERVER_ADVICE = {
  cluster: {
    config: withKeys({ engine: { type: 'redis' } }),
    follow: (m) => m.set('cluster.bind', '0.0.0.0').set('cluster.seeds', ['127.0.0.1']).set('cluster.secret', SECRET),
    nodes: 2,
    ...delivers,
  },
  admin: {
    config: withKeys({ admin: { enabled: true, password: 'a password', secret: SECRET } }),
    follow: (m) => m.set('access.users', [{ username: 'admin', password: 'a password' }]),
    async run({ apiAddress }) {
      const authorization = `Basic ${btoa('admin:a password')}`;
      const response = await fetch(`http://${apiAddress}/`, { headers: { authorization } });
      return [response.status, /<html/i.test(await response.text())];
    },
    expected: [200, true],
  },
  consumers: { config: withKeys({ consumers: [{ name: 'orders', type: 'kafka' }] }), ...delivers },
  tls: {
    config: withKeys({ http_server: { tls: { enabled: true, cert_pem: cert, key_pem: key } } }),
    follow: (m) => m.set('servers.0.tls', { cert, key }).set('api.tls', { cert, key }),
    run: ({ address, apiAddress }) => Promise.all([address, apiAddress].map(certificateName)),
    expected: ['one.test', 'one.test'],
  },
  ping: {
    config: withKeys({ client: { ping_interval: '15s' } }),
    follow: (m) => m.set('servers.0.idleTimeoutSeconds', Number(m.quoted[0])),
    async run(server) {
      const reply = await (await server.open()).call('connect', { token: await sign({ sub: 'ann' }) });
      return JSON.parse(reply).connect.ping;
    },
    expected: 15,
  },
  nodeName: {
    config: withKeys({ node: { name: 'berlin' } }),
    follow: (m) => m.set('node.id', 'berlin'),
    run: async (server) => (await server.call('info', {})).result.nodes.map(({ name }) => name),
    expected: ['berlin'],
  },
  shutdown: {
    config: withKeys({ shutdown: { timeout: '5s' } }),
    follow: (m) => m.set('drainSeconds', 0.05),
    async run(server) {
      const client = await server.login('ann');
      await server.stop();
      return client.closed();
    },
    expected: 'close 3001',
  },
  apiAddress: {
    config: withKeys({ http_server: { internal_port: '9000' } }),
    follow: (m) => m.set('api.bind', '0.0.0.0').set('api.port', 9000).set('access.metrics', 'open'),
    ...delivers,
  },
  apiMoves: {
    config: withKeys(),
    follow: (m) => m.set('api.bind', '0.0.0.0').set('access.metrics', 'users'),
    ...delivers,
  },
  prefix: {
    config: withKeys({ websocket: { handler_prefix: '/live/connection/websocket' } }),
    follow(m) {
      m.requireMention('option path');
      m.settings.servers[0].options.push({ name: 'path', value: '/live' });
    },
    async run(server) {
      const client = await server.open(`ws://${server.address}/live/connection/websocket`);
      return client.outcome('connect', { token: await sign({ sub: 'ann' }) });
    },
    expected: OK,
  },
  claimRegex: {
    config: withKeys({ client: { token: { hmac_secret_key: SECRET, issuer_regex: '^(shop|blog)$' } } }),
    follow: (m) => m.set('clients.token.requiredClaims', { [m.quoted[0]]: ['shop', 'blog'] }),
    run: (server) =>
      Promise.all(['blog', 'wiki'].map(async (iss) => connectWith(server, await sign({ sub: 'a', iss })))),
    expected: [OK, BAD_TOKEN],
  },
  jwksPlaceholder: {
    async config(t) {
      const jwks_public_endpoint = `${await serveKeySet(t)}/{{realm}}`;
      return withKeys({ client: { token: { jwks_public_endpoint, issuer_regex: '^(?P<realm>shop)$' } } });
    },
    correct: (config) => JSON.parse(JSON.stringify(config).replace('{{realm}}', 'shop')),
    follow: (m) => m.read('claimRegex').set('clients.token.requiredClaims', { iss: ['shop'] }),
    run: (server) => connectAs(server, { iss: 'shop' }),
    expected: OK,
  },
  noAudience: {
    config: async (t) => withKeys({ client: { token: { jwks_public_endpoint: `${await serveKeySet(t)}/shop` } } }),
    follow: (m) => m.set('clients.token.audience', 'shop'),
    run: (server) => Promise.all(['shop', 'wiki'].map((aud) => connectAs(server, { aud }))),
    expected: [OK, BAD_TOKEN],
    onCentrifugo: [OK, OK],
  },
  misplaced: {
    config: withKeys({ channel: OPEN }),
    correct: (config) => ({ ...config, channel: { without_namespace: config.channel } }),
    run: async (server) => (await server.login('ann')).outcome('subscribe', { channel: 'news' }),
    expected: OK,
    onCentrifugo: DENIED,
  },
  variable: {
    config: withKeys({ http_api: { key: `the \${key} of the backend` } }),
    follow(m) {
      const [user] = m.settings.access.users;
      user.password = user.password.replace('${', () => m.quoted[0]);
    },
    async run({ apiAddress }) {
      const headers = { 'x-api-key': `the \${key} of the backend` };
      return (await fetch(`http://${apiAddress}/api/info`, { method: 'POST', body: '{}', headers })).status;
    },
    expected: 200,
  },
  noAuthentication: {
    config: { http_api: { key: API_KEY } },
    follow: (m) => m.set('clients.token', { hmacSecret: SECRET }).set('servers.0.bind', '0.0.0.0'),
    run: (server) => connectWith(server, ''),
    expected: 'close 3501',
  },
  wildcardOrigins: {
    config: withKeys({ client: { allowed_origins: ['https://example.com', 'https://{app,www}.example.com'] } }),
    follow: (m) => m.set('servers.0.origins', [...m.settings.servers[0].origins, 'https://app.example.com']),
    run: (server) => fromOrigins(server, ['https://example.com', 'https://app.example.com', 'https://example.org']),
    expected: [true, true, false],
  },
  cookieOrigins: {
    config: withKeys({
      client: {
        allowed_origins: ['*'],
        proxy: { connect: { enabled: true, endpoint: 'http://127.0.0.1:1/unused', http_headers: ['Cookie'] } },
      },
    }),
    follow: (m) => m.set('servers.0.origins', ['https://example.com']),
    run: (server) => fromOrigins(server, ['https://example.com', 'https://example.org']),
    expected: [true, false],
    onCentrifugo: [true, true],
  },
  lostRestriction: {
    config: withKeys({ client: { token: { hmac_secret_key: SECRET }, disallow_anonymous_connection_tokens: true } }),
    follow: (m) => m.set('servers.0.bind', '0.0.0.0'),
    run: async (server) => connectWith(server, await sign({ sub: 'ann' })),
    expected: OK,
  },
  noOrigin: {
    config: withKeys(),
    follow: (m) => m.set('servers.0.origins', ['https://example.com']),
    run: (server) => fromOrigins(server, ['https://example.com', 'https://example.org']),
    expected: [true, false],
    onCentrifugo: [false, false],
  },
  durable: {
    config: stored,
    follow(m) {
      for (const name of m.quoted) for (const group of [m.settings, ...m.settings.history]) delete group[name];
    },
    run: storedData,
    expected: ['hello'],
  },
  bootstrap: {
    config: stored,
    follow: (m) => m.set('storage.bootstrap', 2),
    nodes: 2,
    run: storedData,
    expected: ['hello'],
  },
} satisfies Record<string, Scenario>;
