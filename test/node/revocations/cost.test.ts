/** Counts work that would make each revocation slow. */
import t from 'tap';
import { startNode } from '../cluster.js';
import { callTokens, TOKEN_SECRET } from '../tokens.js';

t.test('Revocation: does not read the memory limits of the process again', async (t) => {
  const node = await startNode('node-1', { clients: { token: { hmacSecret: TOKEN_SECRET } } });
  t.teardown(() => node.close());
  const reads = t.capture(process, 'constrainedMemory', process.constrainedMemory);
  t.match(await callTokens(node, 'revoke', { user: 'ann' }), { user: 'ann', unconfirmed: [] });
  t.match(await callTokens(node, 'restore', { user: 'ann' }), { restored: true });
  t.equal(reads().length, 0);
});
