/** Tokens in the forms that identity providers issue. */
import t from 'tap';
import { startNode } from './cluster.js';
import { accepts, callTokens, openWith, TOKEN_SECRET, tokenOf } from './tokens.js';

async function nodeWith(t, token, clients = {}) {
  const node = await startNode('node-1', { clients: { token: { hmacSecret: TOKEN_SECRET, ...token }, ...clients } });
  t.teardown(() => node.close());
  return node;
}

t.test('userClaim: a nested claim identifies the user, and a token without it is refused', async (t) => {
  const node = await nodeWith(t, { userClaim: 'account.id' });
  const client = await openWith(node, await tokenOf('ignored', { account: { id: 'ann' } }));
  t.hasStrict(await callTokens(node, 'revoke', { user: 'ann' }), { closed: 1 });
  t.match(await client.closed, { code: 4401 });
  for (const account of [{ id: 'ann' }, { id: null }, { id: ['bob'] }, {}, 'bob', undefined])
    t.notOk(await accepts(node, 'bob', { account }), JSON.stringify({ account }));
  t.ok(await accepts(node, 'ann', { account: { id: 7 } }));
  t.ok(await accepts(node, 'ann', { 'account.id': 'bob' }), 'a name may contain a dot');
});
