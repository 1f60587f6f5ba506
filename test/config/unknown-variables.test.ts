/** Tests which `LUMESH_*` variables that are not settings stop a node, and which only cause a warning. */
import { inspect } from 'node:util';
import t from 'tap';
import { loadConfig } from '../../src/config/load.js';
import { loaderIn } from './loading.js';

const { errorOf } = loaderIn(t.testdir());
const VALUE = 'hunter2';
const KEY = 'a shared secret that is long enough';
const TOKENS = `clients.token.hmacSecret=${KEY}`;
const USERS = 'access.users=[{ username: ann, password: a-long-password }]';
const OPEN_API = ['api.bind=0.0.0.0', 'api.insecure=true'];
const names = (text: string): string[] => text.split(/\s+/).map((name) => `LUMESH_${name}`);

function warns(name: string, flags: readonly string[] = [], value = VALUE): void {
  const { warnings } = loadConfig({ env: { [name]: value }, flags });
  const own = warnings.filter((warning) => warning.startsWith('LUMESH_'));
  t.strictSame(own, [`${name} is not a setting and is ignored`], name);
}

function refuses(name: string, flags: readonly string[], text: RegExp, value = VALUE): void {
  const error = errorOf({ env: { [name]: value }, flags });
  t.match(error.problems, [{ path: name, text }], name);
  t.notMatch(inspect(error), VALUE);
}

// The variables of our examples and clients, and usual names in a shared .env file.
for (const name of names(`URL PASSWORD COMMAND MATRIX_DIR URI HOST HOME MODE VERSION IMAGE TAG DOMAIN FQDN CHANNEL CONSUMER
  WS_URL WS_PORT PUBLIC_URL SOCKET_URL API_URL API_BASE_URL SERVER_URL PUBLISH_URL API_USER API_PASSWORD API_KEY USERNAME
  PASSWORD_FILE WEBHOOK_SECRET APP_ID OUTBOX_TABLE`))
  warns(name);
warns('LUMESH_HTTPS', [], 'https://lumesh:6789');

// Misspelled or incomplete names of settings.
for (const [name, meant] of Object.entries({
  PORT: 'API_PORT',
  SEEDS: 'CLUSTER_SEEDS',
  CLUSTR_SEEDS: 'CLUSTER_SEEDS',
  GRPC_PORT: 'API_GRPCPORT',
  api_port: 'API_PORT',
  LOG_LEVEL: 'LOGGING_LEVEL',
  DATA_DIR: 'STORAGE_DIRECTORY',
  CONFG: 'CONFIG',
  CONFIG_FILE: 'CONFIG',
  CONFIG_PATH: 'CONFIG',
  READYFILE: 'READY_FILE',
  HMAC_SECRET: 'CLIENTS_TOKEN_HMACSECRET',
  JWKS_URL: 'CLIENTS_TOKEN_JWKSURL',
  ACCESS_USERS_1_PASWORD: 'ACCESS_USERS_1_PASSWORD',
  API_TLS_CRT: 'API_TLS_CERT',
}))
  refuses(`LUMESH_${name}`, [TOKENS, USERS], new RegExp(`did you mean .*LUMESH_${meant}\\b`));
refuses('LUMESH_SERVER', [], /did you mean LUMESH_SERVERS\?/, '[{ port: 1 }]');
refuses('LUMESH_WORKERS', [], /--workers/);
for (const name of names(
  'CLUSTR_SEDS CLUSTER_NO_SUCH_SETTING CLIENT_RULES SERVERS_TLS_CERT ACCESS_USERS_PASSWORD API_LIMIT',
))
  refuses(name, [TOKENS, USERS], /unknown variable/);

// A credential is refused only while a port lacks that kind of authentication.
for (const name of names('PASSWORD PASWORD PASS ADMIN_PASSWORD PASSWORD_FILE USERNAME API_KEY API_TOKEN APIKEY')) {
  refuses(name, [...OPEN_API, TOKENS], /the API requires no login.*access\.users/);
  warns(name, [...OPEN_API, USERS]);
}
for (const name of names(
  'JWT_SECRET JWTSECRET TOKEN TOKEN_SECRET TOEKN PUBLIC_KEY OIDC_URL SECRET SECRT KEY AUTH SIGNING_KEY AUTH_WEBHOOK CONNECT_PROXY',
)) {
  refuses(name, [USERS], /servers\.0 requires no token.*clients\.token/);
  warns(name, [TOKENS]);
}
refuses('LUMESH_SECRET', [...OPEN_API, TOKENS], /the API requires no login/);
refuses('LUMESH_METRICS_PASSWORD', [...OPEN_API, USERS, TOKENS], /access\.metrics/);
warns('LUMESH_METRICS_PASSWORD', [...OPEN_API, USERS, 'access.metrics=users']);
// A reverse proxy can expose a loopback listener.
refuses('LUMESH_JWT_SECRET', ['servers=[{ bind: 127.0.0.1 }]'], /servers\.0 requires no token/);
refuses('LUMESH_JWT_SECRET', [TOKENS, 'servers.1.options={ inherit_clients: false }'], /servers\.1 requires no token/);
warns('LUMESH_JWT_SECRET', [`servers=[{ options: { token_hmac_secret: ${KEY} } }]`]);
warns('LUMESH_APP_SECRET', [`servers=[{ protocol: pusher, apps: [{ id: a, key: b, secret: ${KEY} }] }]`]);

for (const name of names('TLS SSL_CERT CERTIFICATE CA_FILE HTTPS')) {
  refuses(name, [TOKENS, USERS], /servers\.0\.tls/);
  refuses(name, ['servers=[]', USERS, 'api.bind=0.0.0.0'], /api\.tls/);
  refuses(name, ['servers=[]', `cluster.secret=${KEY}`, 'cluster.bind=0.0.0.0'], /cluster\.tls/);
  warns(name, ['servers=[{ tls: { cert: a.pem, key: b.pem } }, { port: 1, bind: 127.0.0.1 }]']);
}

// No other setting can show that a restriction is already in effect.
for (const name of names(
  'ALLOWED_ORIGINS CORS ORIGN JWT_AUDIENCE JWT_ISSUER ROLES ACL IP_WHITELIST READ_ONLY SUBSCRIBE_CHANNELS',
))
  refuses(name, [TOKENS, USERS], /access rule/, `https://${VALUE}.example`);

t.test('loadConfig: accepts an unknown variable silently if it is empty or a flag refers to it', async (t) => {
  const env = { LUMESH_JWT_SECRET: '', LUMESH_PORT: '7000' };
  const { config, warnings } = loadConfig({ env, flags: [`api.port=\${LUMESH_PORT}`] });
  t.equal(config.api.port, 7000);
  t.strictSame(warnings, []);
});

t.test('loadConfig: does not show a value that a wrong separator has made part of the name', async (t) => {
  const { warnings } = loadConfig({ env: { 'LUMESH_PASSWORD: hunter2': '=' } });
  t.strictSame(warnings, ['LUMESH_PASSWORD:… is not a setting and is ignored']);
});
