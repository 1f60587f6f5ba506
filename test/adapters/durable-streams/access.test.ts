/** Access to streams on a listener that admits no anonymous clients, on a node without API users. */
import t from 'tap';
import { streamRules } from '../../../src/adapters/durable-streams/access.js';
import { schema } from '../../../src/config/schema.js';
import { SECRET, sign } from '../centrifuge/servers.js';
import { stopWallClock } from '../wall-clock.js';
import { startStreamNodes } from './nodes.js';

const [node] = await startStreamNodes(t, {
  storing: 1,
  listener: { read: ['*'], write: ['*'] },
  settings: { access: { users: [] }, clients: { token: { hmacSecret: SECRET }, publishesPerSecond: 1 } },
});

async function create(name: string, credentials: string): Promise<string> {
  const headers = { authorization: `Bearer ${credentials}`, 'content-type': 'text/plain' };
  const response = await fetch(`http://${node.addresses.clients[0]}/v1/stream/${name}`, { method: 'PUT', headers });
  return `${response.status} ${await response.text()}`;
}

t.test('Stream access: nobody can log in as a backend if there are no API users', async (t) => {
  t.match(await create('a', 'anyone:anything'), /^401 No backend can log in/);
});

t.test('Stream access: a token without a user ID is refused', async (t) => {
  t.match(await create('a', await sign({})), /^403 The token has no user ID/);
});

t.test('Stream access: clients.publishesPerSecond limits writes', async (t) => {
  stopWallClock(t);
  const token = await sign({ sub: 'ann' });
  t.match(await create('b', token), /^201/);
  t.match(await create('c', token), /^429 Too many writes/);
});

t.test('Stream access: a claim next to a wildcard is an error', async (t) => {
  const server = { ...schema.parse({}).servers[0], read: ['{claims.tenant}*'], write: [] };
  t.throws(() => streamRules(server), { message: /claim directly next to a wildcard/ });
});
