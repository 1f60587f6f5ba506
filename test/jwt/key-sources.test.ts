/** Published keys and redirects that a key set must not trust. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SignJWT } from 'jose';
import t, { type Test } from 'tap';
import { RemoteKeySet } from '../../src/jwt/jwks.js';
import { parseKeySet } from '../../src/jwt/key-set.js';
import { Rejected } from '../../src/jwt/verification-key.js';
import { verifyWith } from '../../src/jwt/verify.js';
import { Counts, Lines } from '../listeners/harness.js';

const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const jwk = publicKey.export({ format: 'jwk' });
const document = JSON.stringify({ keys: [jwk] });

async function serve(t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Verifies a valid token with a key set whose URL has a password and redirects to `location`. */
async function verifyAfterRedirect(t: Test, location: string): Promise<string> {
  const address = await serve(t, (_request, response) => response.writeHead(302, { location }).end());
  const keys = new RemoteKeySet(new URL(`http://user:hidden@${address}/`), new Lines(), new Counts());
  const result = await verifyWith(
    await new SignJWT({}).setProtectedHeader({ alg: 'ES256' }).sign(privateKey),
    keys,
    {},
  );
  return result instanceof Rejected ? result.reason : 'valid';
}

t.test('parseKeySet: skips secrets, and keys that are not for verifying signatures', async (t) => {
  const count = (key: object) => parseKeySet(Buffer.from(JSON.stringify({ keys: [key] }))).length;
  t.equal(count(jwk), 1);
  t.equal(count({ ...jwk, key_ops: ['encrypt'] }), 0);
  t.equal(count({ pem: 'text that anyone can read' }), 0);
  t.equal(count({ kty: 'oct', k: 'c2VjcmV0', x: 'a' }), 0);
});

t.test('RemoteKeySet: does not send the password in its URL to another origin', async (t) => {
  const logins: unknown[] = [];
  const other = await serve(t, ({ headers }, response) => {
    logins.push(headers.authorization);
    response.end(document);
  });
  t.equal(await verifyAfterRedirect(t, `http://${other}/`), 'valid');
  t.strictSame(logins, [undefined]);
});

t.test('RemoteKeySet: follows a redirect to another scheme only if that is HTTPS', async (t) => {
  t.equal(await verifyAfterRedirect(t, `data:application/json,${encodeURIComponent(document)}`), 'keys_unavailable');
});
