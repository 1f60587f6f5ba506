/** Broadcasts, maps and revocations over gRPC, on a real node. */
import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { openWith, TOKEN_SECRET, tokenOf } from '../../node/tokens.js';
import { lumeshClient } from './lumesh-client.js';

const { INVALID_ARGUMENT, PERMISSION_DENIED } = grpc.status;
const node = await startNode('node-1', {
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
  access: {
    users: [
      { username: 'admin', password: 'secret' },
      { username: 'shop', password: 'secret', roles: ['publish'], channels: ['news'] },
    ],
  },
  history: [{ channels: ['board:*'], map: {} }, { channels: ['news'] }],
});
const backend = lumeshClient(node.addresses.grpc);
t.teardown(() => {
  backend.close();
  return node.close();
});

function call(method: string, request: object, user = 'admin') {
  const metadata = grpc.Metadata.fromHttp2Headers({ authorization: `Bearer ${user}:secret` });
  return promisify(backend[method]).call(backend, request, metadata);
}

t.test('gRPC Broadcast: returns a result or an error for each channel, and deduplicates a retry', async (t) => {
  const client = await openWith(node, await tokenOf('ann'));
  await client.request({ op: 'subscribe', channel: 'news' });
  const request = { channels: ['news', 'board:1'], data: Buffer.from('Hello'), key: 'once' };
  const { results } = await call('Broadcast', request);
  t.match(results, [
    { channel: 'news', success: '1', position: /:1$/, duplicate: false, error: null },
    { channel: 'board:1', error: { code: 101, name: 'invalid_argument', retryAfterMs: '0' } },
  ]);
  t.equal(await client.text(), 'Hello');
  t.match((await call('Broadcast', request)).results[0], { success: '0', duplicate: true });
  t.equal((await call('Broadcast', { channels: ['news'], wait: false })).results[0].success, '0');
  t.equal(await client.text(), '');
  await t.rejects(call('Broadcast', { channels: ['news'], data: Buffer.of(255) }), { code: INVALID_ARGUMENT });
  await t.rejects(call('Broadcast', request, 'shop'), { code: PERMISSION_DENIED });
});

t.test('gRPC maps: keep binary values and 64-bit versions', async (t) => {
  const channel = 'board:1';
  const entry = { key: 'a', data: Buffer.of(255), binary: true, version: '18446744073709551615', versionEpoch: 'e' };
  t.match(await call('MapSet', { channel, ...entry }), { applied: true });
  t.match(await call('MapSet', { channel, key: 'a', only: 'new' }), { applied: false, reason: 'key_exists' });
  await call('MapSet', { channel, key: 'b' });
  t.hasStrict((await call('MapGet', { channel, key: 'a' })).entries, [entry]);
  t.strictSame((await call('MapGet', { channel, limit: 0 })).entries, []);
  for (const duplicate of [false, true])
    t.match(await call('MapRemove', { channel, key: 'a', idempotencyKey: 'once' }), { applied: true, duplicate });
  await call('MapCompact', { channel });
  t.equal((await call('MapGet', { channel })).entries.length, 1);
  await t.rejects(call('MapClear', { channel }, 'shop'), { code: PERMISSION_DENIED });
  await call('MapClear', { channel });
  t.equal((await call('MapGet', { channel })).keys, '0');
});

t.test('gRPC revocations: revoke, list and restore the tokens of a user', async (t) => {
  const client = await openWith(node, await tokenOf('bob'));
  await t.rejects(call('RevokeTokens', { user: 'bob' }, 'shop'), { code: PERMISSION_DENIED });
  const emptySession = call('RevokeTokens', { user: 'bob', sid: '' });
  await t.rejects(emptySession, { code: INVALID_ARGUMENT }, 'an empty session ID does not revoke all sessions');
  const { closed, revocation } = await call('RevokeTokens', { user: 'bob', ttlSeconds: 600 });
  t.equal(closed, '1');
  t.equal(Date.parse(revocation.expiresAt) - Date.parse(revocation.revokedAt), 600_000);
  await client.closed;
  t.strictSame(await call('ListRevocations', {}), { revocations: [revocation], next: '' });
  t.match(await call('RestoreTokens', { user: 'bob' }), { restored: true });
  const claim = { claim: 'org', value: '7' };
  t.match(await call('RevokeTokens', claim), { revocation: claim });
  t.match(await call('RestoreTokens', claim), { restored: true });
});
