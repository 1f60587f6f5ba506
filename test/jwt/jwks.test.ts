/** The JWKS cache against a local HTTP server, with a clock that the test controls. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { SignJWT } from 'jose';
import t from 'tap';
import { RemoteKeySet } from '../../src/jwt/jwks.js';
import { RejectionLog } from '../../src/jwt/rejection-log.js';
import { Rejected } from '../../src/jwt/verification-key.js';
import { verifyWith } from '../../src/jwt/verify.js';
import { quietLog } from '../node/cluster.js';

const MINUTE = 60_000;

function recorder() {
  const lines: { level: string; message: string }[] = [];
  const counted: string[] = [];
  const meter = { count: (name: string) => void counted.push(name), observe: () => undefined };
  return { lines, counted, log: quietLog(lines), meter };
}

t.test('RemoteKeySet: follows redirects and keeps known keys for an hour of outage', async (t) => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  let isUp = true;
  let fetches = 0;
  const server = createServer(({ url }, response) => {
    if (url === '/moved') return void response.writeHead(302, { location: '/keys' }).end();
    fetches++;
    response.statusCode = isUp ? 200 : 503;
    response.end(JSON.stringify({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'known' }] }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const { lines, counted, log, meter } = recorder();
  let now = 0;
  const url = new URL(`http://user:hidden@127.0.0.1:${(server.address() as AddressInfo).port}/moved`);
  const keys = new RemoteKeySet(url, log, meter, () => now);
  const verify = async (kid: string): Promise<string> => {
    const token = await new SignJWT({}).setProtectedHeader({ alg: 'ES256', kid }).sign(privateKey);
    const result = await verifyWith(token, keys, {});
    return result instanceof Rejected ? result.reason : 'valid';
  };

  t.strictSame(await Promise.all([verify('known'), verify('known')]), ['valid', 'valid']);
  t.equal(await verify('unknown'), 'keys_unavailable', 'the key may be newer than the last fetch');
  t.equal(fetches, 1);
  now += 1000;
  t.equal(await verify('unknown'), 'invalid');

  isUp = false;
  now += 69 * MINUTE;
  for (let i = 0; i < 5; i++)
    t.strictSame([await verify('known'), await verify('unknown')], ['valid', 'keys_unavailable']);
  t.equal(fetches, 3, 'one fetch per second');
  t.strictSame(counted, ['jwks_fetch_errors_total']);
  t.match(lines, [{ level: 'warn', message: /using cached keys/ }]);
  now += MINUTE;
  t.equal(await verify('known'), 'keys_unavailable');

  isUp = true;
  now += 1000;
  t.equal(await verify('known'), 'valid');
  t.notMatch(JSON.stringify(lines), /hidden/);
});

t.test('RemoteKeySet: tries each key for a token without a key ID, in the forms that servers publish', async (t) => {
  const [first, second, stranger] = [0, 1, 2].map(() => generateKeyPairSync('ec', { namedCurve: 'P-256' }));
  const [other, jwk] = [first, second].map(({ publicKey }) => publicKey.export({ format: 'jwk' }));
  let body = '';
  const server = createServer((_request, response) => response.end(body)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  const { log, meter } = recorder();
  let now = 0;
  const fresh = () => new RemoteKeySet(url, log, meter, () => now);
  const verify = async (document: unknown, kid?: string, signer = second, keys = fresh()): Promise<string> => {
    body = `\ufeff${JSON.stringify(document)}`;
    const token = await new SignJWT({}).setProtectedHeader({ alg: 'ES256', kid }).sign(signer.privateKey);
    const result = await verifyWith(token, keys, {});
    return result instanceof Rejected ? result.reason : 'valid';
  };
  const padded = { ...jwk, x: Buffer.from(jwk.x!, 'base64url').toString('base64') };
  for (const document of [
    { keys: [other, jwk] },
    { keys: [null, 'text', { kty: 'AKP', x: 'a' }, { kty: 'EC' }, padded] },
    { keys: [other, jwk].map((key) => ({ ...key, kid: 7, use: '', alg: null, key_ops: ['sign', 'verify'] })) },
    [other, jwk],
    jwk,
    { 7: second.publicKey.export({ format: 'pem', type: 'spki' }) },
  ])
    for (const kid of [undefined, '7']) {
      t.equal(await verify(document, kid), 'valid', JSON.stringify(document).slice(0, 60));
      t.equal(await verify(document, kid, stranger), 'invalid');
    }
  const secret = second.privateKey.export({ format: 'jwk' });
  for (const key of [{ ...jwk, use: 'enc' }, { ...jwk, alg: 'ECDH-ES' }, { ...jwk, kid: 'other' }, secret])
    t.equal(await verify({ keys: [key] }, '7'), 'invalid');
  t.equal(await verify({ error: 'not found' }), 'keys_unavailable');

  const cached = fresh();
  t.equal(await verify({ keys: [other] }, undefined, first, cached), 'valid');
  now += 1000;
  t.equal(await verify({ keys: [jwk] }, undefined, second, cached), 'valid', 'a rotated key is fetched');
});

t.test('RejectionLog: counts every token and logs each reason once per interval', async (t) => {
  const { lines, counted, log, meter } = recorder();
  const rejections = new RejectionLog(log, meter);
  for (let i = 0; i < 100; i++) rejections.record(new Rejected('reason', i < 50 ? 'expired' : 'invalid'), null);
  t.equal(counted.length, 100);
  t.strictSame(
    lines.map(({ level }) => level),
    ['info', 'warn'],
  );
});
