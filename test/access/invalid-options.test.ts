/** Listener options that would weaken a check if the listener accepted them. */
import t from 'tap';
import { ClientAccess } from '../../src/access/client-access.js';
import { mergeOptions } from '../../src/access/listener-options.js';
import { Counts, Lines } from '../listeners/harness.js';

t.test('ClientAccess: refuses an option that it cannot enforce as written', async (t) => {
  const key = { token_hmac_secret: 'a secret that is long enough for tests' };
  for (const [given, message] of [
    [{ subscribe: '{claims.tenant}*' }, /claim directly next to a wildcard/],
    [{ publishes_per_second: 'ten' }, /expected a number/],
    [{ publishes_per_second: '10/s' }, /expected a number/],
    [{ ...key, token_clock_skew_seconds: 1_000_000 }, /expected an integer from 0/],
    [{ subscription_token_issuer: 'shop' }, /has no effect without a token key/],
    [{ token_hmac_previous_secret: key.token_hmac_secret }, /set the current HMAC secret/],
    [{ token_hmac_secret: '{"keys":[]}' }, /a JSON Web Key Set was given/],
    [{ token_hmac_secret: '{"kty":"oct","k":""}' }, /has no "k"/],
    [{ token_jwks_url: 'data:application/json,{}' }, /expected an http/],
  ] as const) {
    const options = Object.entries(given).map(([name, value]) => ({ name, value }));
    const access = new ClientAccess(mergeOptions({ protocol: 'websocket', options }), new Lines(), new Counts());
    t.throws(() => access.policy, { message }, JSON.stringify(given));
  }
});
