/** Variables and flags that keep their quotation marks, as in Compose's list form and `docker run --env-file`. */
import t from 'tap';
import { loadConfig } from '../../src/config/load.js';
import { type Input, loaderIn } from './loading.js';

const { originsOf, errorOf } = loaderIn(t.testdir());
const load = (input: Input) => loadConfig(originsOf(input));

t.test('Configuration: refuses a secret that anyone could guess, also in quotation marks', async (t) => {
  const yaml = `access: { users: [{ username: backend, password: "\${PASSWORD}" }] }`;
  for (const value of ['""', "''", '" "', '"none"', '"$SECRET"', `"\${SECRET}"`]) {
    const env = { LUMESH_CLIENTS_TOKEN_HMACSECRET: value };
    t.match(errorOf({ env }).message, /token\.hmacSecret: .*(must be a secret text|was not expanded)/, value);
  }
  t.match(errorOf({ yaml, env: { PASSWORD: '""' } }).message, /users\.0\.password: .*quotation marks/);
});

t.test('Configuration: refuses a cluster secret of empty quotation marks only if a secret is needed', async (t) => {
  const env = { LUMESH_CLUSTER_SECRET: '""' };
  t.equal(load({ env }).config.cluster.secret, '""');
  for (const flag of ['cluster.bind=0.0.0.0', 'cluster.witnessUrl=http://127.0.0.1/readyz'])
    t.match(errorOf({ env, flags: [flag] }).message, /cluster\.secret: .*quotation marks/, flag);
});

t.test('Configuration: warns about quotation marks around a value, and keeps them', async (t) => {
  const secret = '"a secret that the backend also reads with its quotes"';
  const { config, warnings } = load({
    yaml: `clients: { token: { hmacSecret: "\${TOKEN_SECRET}" } }`,
    env: { LUMESH_HISTORY_0_CHANNELS: '"user:*"\r', TOKEN_SECRET: secret, UNUSED: '"a"' },
    flags: ["clients.subscribe='news'"],
  });
  t.equal(config.clients.token.hmacSecret, secret);
  t.strictSame(
    warnings.map((text) => /^the value of (.*) is in quotation marks/.exec(text)?.[1]),
    ['LUMESH_HISTORY_0_CHANNELS', 'TOKEN_SECRET', '--set clients.subscribe'],
  );
  t.notMatch(warnings.join(), 'backend also reads');
  t.strictSame(load({ env: { LUMESH_HISTORY_0_CHANNELS: '["user:*"]' } }).warnings, []);
});

t.test('Configuration: accepts a random secret in quotation marks that resembles a variable', async (t) => {
  const random = 'K7Q2M9X4TB8W3ZR6NV5HJ1PD0FC4LS7G';
  for (const value of [`'$${random}'`, `"%${random}%"`, `"\${SECRET:-${random}}"`])
    t.equal(load({ env: { LUMESH_CLIENTS_TOKEN_HMACSECRET: value } }).config.clients.token.hmacSecret, value);
});
