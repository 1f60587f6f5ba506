import { createSecretKey } from 'node:crypto';
import { SignJWT } from 'jose';
import t from 'tap';
import { payloadIfSigned } from '../../src/jwt/hmac.js';

const ALGORITHMS = ['HS256', 'HS384', 'HS512'];
const key = createSecretKey(Buffer.from('a secret of more than thirty-two bytes'));
const sign = (header) => new SignJWT({ sub: 'u1' }).setProtectedHeader(header).sign(key, { crit: { extra: true } });

for (const alg of ALGORITHMS)
  t.test(`payloadIfSigned: accepts an ${alg} token only if it is unchanged and its algorithm is allowed`, async (t) => {
    const token = await sign({ alg, typ: 'JWT' });
    t.equal(payloadIfSigned(token, key, ALGORITHMS), token.split('.')[1]);
    const changed = [...token].flatMap((char, i) => [
      token.slice(0, i),
      token.slice(0, i) + (char === 'A' ? 'B' : 'A') + token.slice(i + 1),
    ]);
    t.strictSame(
      changed.filter((one) => payloadIfSigned(one, key, ALGORITHMS) !== null),
      [],
    );
    t.equal(payloadIfSigned(token, createSecretKey(Buffer.from('another')), ALGORITHMS), null);
    t.equal(
      payloadIfSigned(
        token,
        key,
        ALGORITHMS.filter((name) => name !== alg),
      ),
      null,
    );
  });

t.test('payloadIfSigned: leaves a token with header extensions to jose', async (t) => {
  t.equal(payloadIfSigned(await sign({ alg: 'HS256', crit: ['extra'], extra: 1 }), key, ALGORITHMS), null);
});
