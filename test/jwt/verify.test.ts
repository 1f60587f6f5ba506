/**
 * Tests token verification, which also backs mix.jwt_verify: the RFC 7515 example, every algorithm family, and forged
 * tokens.
 */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { CompactSign, SignJWT } from 'jose';
import t from 'tap';
import { Rejected } from '../../src/jwt/verification-key.js';
import { type TokenOptions, verifyToken } from '../../src/jwt/verify.js';

async function check(token: string, key: string | Buffer, options: TokenOptions = {}): Promise<unknown> {
  const claims = await verifyToken(token, Buffer.from(key as string), options);
  return claims instanceof Rejected ? `refused: ${claims.error}` : JSON.parse(claims.toString());
}
const sign = (alg: string, key: KeyObject | Uint8Array, claims: object = { sub: 'u1' }) =>
  new SignJWT({ ...claims }).setProtectedHeader({ alg }).sign(key);
const pem = (key: KeyObject) => key.export({ type: 'spki', format: 'pem' }) as string;

const secret = 'a secret of more than thirty-two bytes';
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const p256 = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const p384 = generateKeyPairSync('ec', { namedCurve: 'P-384' });
const ed = generateKeyPairSync('ed25519');
const now = Math.floor(Date.now() / 1000);

t.test('verifyToken: accepts the signature of the RFC 7515 A.1 example and reports that it has expired', async (t) => {
  const token =
    'eyJ0eXAiOiJKV1QiLA0KICJhbGciOiJIUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk';
  const key = Buffer.from(
    'AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ-EstJQLr_T-1qS0gZH75aKtMN3Yj0iPS4hcgUuTwjAzZr1Z9CAow',
    'base64url',
  );
  t.equal(await check(token, key), 'refused: the token has expired');
  t.strictSame(await check(token, key, { clockTolerance: now, issuer: ['joe'] }), {
    iss: 'joe',
    exp: 1300819380,
    'http://example.com/is_root': true,
  });
  const jwk = JSON.stringify({ kty: 'oct', k: key.toString('base64url') });
  t.match(await check(token, jwk, { clockTolerance: now }), { iss: 'joe' }, 'the same key works as a JWK');
});

t.test('verifyToken: each key type verifies the algorithms of its family', async (t) => {
  for (const alg of ['HS256', 'HS384', 'HS512'])
    t.strictSame(await check(await sign(alg, Buffer.from(secret)), secret), { sub: 'u1' });
  for (const alg of ['RS256', 'RS512', 'PS256']) {
    t.strictSame(await check(await sign(alg, rsa.privateKey), pem(rsa.publicKey)), { sub: 'u1' });
  }
  t.strictSame(await check(await sign('ES256', p256.privateKey), pem(p256.publicKey)), { sub: 'u1' });
  t.strictSame(await check(await sign('ES384', p384.privateKey), pem(p384.publicKey)), { sub: 'u1' });
  t.strictSame(await check(await sign('EdDSA', ed.privateKey), pem(ed.publicKey)), { sub: 'u1' });
  const jwk = JSON.stringify(ed.publicKey.export({ format: 'jwk' }));
  t.strictSame(await check(await sign('EdDSA', ed.privateKey), jwk), { sub: 'u1' }, 'a JWK');
});

t.test('verifyToken: never uses a public key as an HMAC secret, in any encoding', async (t) => {
  const { publicKey } = rsa;
  const forms: [string, string | Buffer][] = [
    ['PEM', pem(publicKey)],
    ['PEM with other white space', `\n ${pem(publicKey).trim()}\n\n`],
    ['PKCS#1 PEM', publicKey.export({ type: 'pkcs1', format: 'pem' }) as string],
    ['DER', publicKey.export({ type: 'spki', format: 'der' })],
    ['bare base64', publicKey.export({ type: 'spki', format: 'der' }).toString('base64')],
    ['JWK', JSON.stringify(publicKey.export({ format: 'jwk' }))],
  ];
  for (const [form, key] of forms) {
    const forged = await sign('HS256', Buffer.from(key as string), { sub: 'admin' });
    t.equal(await check(forged, key), "refused: the token's algorithm is not allowed with this key", form);
    t.match(
      await check(forged, key, { algorithms: ['HS256'] }),
      /^refused: algorithm HS256 is not supported by this key/,
      `${form}, with HS256 requested explicitly`,
    );
  }
});

t.test('verifyToken: rejects forged and malformed tokens and unusable keys with a reason', async (t) => {
  const good = await sign('HS256', Buffer.from(secret));
  const [header, claims, signature] = good.split('.') as [string, string, string];
  const none = Buffer.from('{"alg":"none"}').toString('base64url');
  t.match(await check(`${none}.${claims}.`, secret), /^refused: /);
  t.match(
    await check(`${none}.${claims}.`, secret, { algorithms: ['none'] }),
    /^refused: algorithm none is not supported/,
  );
  t.equal(await check(good, 'another secret'), 'refused: the signature does not match');
  const changed = Buffer.from('{"sub":"admin"}').toString('base64url');
  t.equal(await check(`${header}.${changed}.${signature}`, secret), 'refused: the signature does not match');
  t.equal(
    await check(await sign('RS256', rsa.privateKey), pem(ed.publicKey)),
    "refused: the token's algorithm is not allowed with this key",
  );
  t.equal(
    await check(await sign('HS512', Buffer.from(secret)), secret, { algorithms: ['HS256'] }),
    "refused: the token's algorithm is not allowed with this key",
  );
  for (const text of ['', 'a', 'a.b.c', '..', good.slice(0, -1).slice(0, 20)])
    t.match(await check(text, secret), /^refused: not a valid token/);
  t.equal(await check(good, ''), 'refused: the key is empty');
  t.match(
    await check(good, ed.privateKey.export({ type: 'pkcs8', format: 'pem' }) as string),
    /^refused: a private key/,
  );
  t.match(
    await check(good, '-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----'),
    /^refused: the PEM text is not/,
  );
  t.match(await check(good, 'ssh-ed25519 AAAA'), /^refused: an SSH key/);
});

t.test('verifyToken: checks the validity period, issuer and audience', async (t) => {
  const token = (more: object) => sign('HS256', Buffer.from(secret), more);
  t.equal(await check(await token({ exp: now - 10 }), secret), 'refused: the token has expired');
  t.match(await check(await token({ exp: now - 10 }), secret, { clockTolerance: 60 }), { exp: now - 10 });
  t.equal(await check(await token({ nbf: now + 60 }), secret), 'refused: the token is not valid yet');
  t.match(await check(await token({ iss: 'a', aud: ['x', 'y'] }), secret, { issuer: ['a', 'b'], audience: ['y'] }), {
    iss: 'a',
  });
  t.equal(
    await check(await token({ iss: 'c' }), secret, { issuer: ['a', 'b'] }),
    "refused: the token's iss does not have the expected value",
  );
  t.equal(await check(await token({}), secret, { audience: ['y'] }), 'refused: the token has no aud');
});

t.test('verifyToken: checks a time in a string, and returns it as a number', async (t) => {
  for (const [alg, signing, key] of [
    ['HS256', Buffer.from(secret), secret],
    ['ES256', p256.privateKey, pem(p256.publicKey)],
  ] as const) {
    const verify = async (claims: string, options: TokenOptions = {}) => {
      const token = await new CompactSign(Buffer.from(claims)).setProtectedHeader({ alg }).sign(signing);
      const result = await verifyToken(token, Buffer.from(key), options);
      return result instanceof Rejected ? result.error : result.toString();
    };
    const others = '"id":18446744073709551615,"info":{"exp":"1"}';
    t.equal(
      await verify(`{"iat":"${now}","nbf":"1.5","exp":"1e10",${others}}`),
      `{"iat":${now},"nbf":1.5,"exp":10000000000,${others}}`,
    );
    t.equal(await verify('{"exp":"1000"}'), 'the token has expired');
    t.equal(await verify('{"nbf":"1e10"}'), 'the token is not valid yet');
    t.match(await verify('{"iat":"1","iss":"other"}', { issuer: ['shop'] }), /token's iss/);
    for (const time of ['', ' 1', '0x7fffffffff', 'Infinity', '1e999', '2030-01-01'])
      t.equal(await verify(`{"exp":"${time}"}`), "the token's exp must be a time in Unix seconds", time);
  }
});
