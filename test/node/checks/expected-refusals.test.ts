import t from 'tap';
import { loadConfig } from '../../../src/config/load.js';
import { expectedRefusals } from '../../../src/node/checks/expected-refusals.js';

const refusalsOf = (settings) => expectedRefusals(loadConfig({ settings }).config);

t.test('Expected refusals: a published secret is named unless clients.insecure allows it', async (t) => {
  const cluster = { secret: 'only for trying it out' };
  t.match(refusalsOf({ cluster }), [/^cluster\.secret is a published sample.*refuses other machines/]);
  t.strictSame(refusalsOf({ cluster, clients: { insecure: true } }), []);
  const rotating = { secret: 'x'.repeat(32), previousSecret: cluster.secret };
  t.match(refusalsOf({ cluster: rotating }), [/^cluster\.previousSecret is .*; remove it after the rotation$/]);
  const options = { token_hmac_secret: 'x'.repeat(32), token_hmac_previous_secret: cluster.secret, subscribe: 'news' };
  t.match(refusalsOf({ servers: [{ options }] }), [
    /^servers\.0\.options\.1\.value is .*; remove it after the rotation$/,
  ]);
});

t.test('Expected refusals: an API without users is named if the settings suggest a proxy', async (t) => {
  const trustedProxies = ['127.0.0.1'];
  for (const settings of [{ trustedProxies }, { api: { hosts: ['api.example.com'] } }])
    t.match(refusalsOf(settings), [/^the API has no users.*set access\.users$/]);
  const users = [{ username: 'u', password: 'p' }];
  for (const settings of [{}, { trustedProxies, api: { insecure: true } }, { trustedProxies, access: { users } }])
    t.strictSame(refusalsOf(settings), []);
});

t.test('Expected refusals: a public key without an audience is named once', async (t) => {
  const token = { jwksUrl: 'https://id.example.com/keys', issuer: 'id' };
  t.match(refusalsOf({ clients: { token } }), [/^clients\.token\.jwksUrl has no audience.*clients\.token\.audience$/]);
  t.match(refusalsOf({ servers: [{ options: { token_jwks_url: token.jwksUrl } }] }), [
    /^the option token_jwks_url of servers\.0 has no audience.*token_audience$/,
  ]);
  for (const accepting of [
    { ...token, audience: 'shop' },
    { ...token, requiredClaims: { aud: 'shop' } },
    { hmacSecret: 'x'.repeat(32) },
  ])
    t.strictSame(refusalsOf({ clients: { token: accepting } }), []);
});
