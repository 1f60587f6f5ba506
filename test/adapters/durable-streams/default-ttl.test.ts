import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { BACKEND } from './nodes.js';

t.test('Streams: get the default TTL of the node that serves them, and HEAD reports it', async (t) => {
  const storage = { directory: temporaryDirectory(t), bootstrap: 1 };
  const leader = await startNode('leader', { storage, servers: [] });
  t.teardown(() => leader.close());
  for (const [defaultTtlSeconds, expected] of [
    [600, '600'],
    [0, null],
  ]) {
    const gateway = await startNode(`gateway-${defaultTtlSeconds}`, {
      cluster: { seeds: [leader.addresses.peers] },
      access: { users: [{ username: 'app', password: 'secret' }] },
      servers: [{ port: 0, bind: '127.0.0.1', protocol: 'durable-streams' }],
      streams: { defaultTtlSeconds },
    });
    t.teardown(() => gateway.close());
    const ttlOf = async (name, headers) => {
      const url = `http://${gateway.addresses.clients[0]}/v1/stream/${name}-${defaultTtlSeconds}`;
      t.equal((await fetch(url, { method: 'PUT', headers: { ...BACKEND, ...headers } })).status, 201);
      return (await fetch(url, { method: 'HEAD', headers: BACKEND })).headers.get('stream-ttl');
    };
    t.equal(await ttlOf('plain', {}), expected);
    t.equal(await ttlOf('own', { 'stream-ttl': '90' }), '90');
    t.equal(await ttlOf('dated', { 'stream-expires-at': '2199-01-01T00:00:00Z' }), null);
  }
});
