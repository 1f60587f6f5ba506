/** A condition that passes must not look like a refusal after which clients stop reconnecting. */
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { SignJWT } from 'jose';
import t from 'tap';
import { FakeNode } from '../../adapters/centrifuge/fake-node.js';
import { startNode } from '../../node/cluster.js';
import { openWith } from '../../node/tokens.js';

t.test('Default protocol: an outage of the identity provider is not reported as a bad token', async (t) => {
  const provider = createServer((_request, response) => response.writeHead(500, { connection: 'close' }).end());
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => provider.close());
  const node = await startNode('node-1', {
    clients: { token: { jwksUrl: `http://127.0.0.1:${provider.address().port}/`, audience: 'shop' } },
  });
  t.teardown(() => node.close());
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const token = await new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg: 'ES256', kid: 'k' }).sign(privateKey);
  await t.rejects(openWith(node, token), /503/);
});

t.test('Centrifuge adapter: clients retry if the node has no room for their subscription', async (t) => {
  const node = new FakeNode();
  const [connected, connecting] = [node.connected(), node.open()];
  node.send(connected, { id: 2, subscribe: { channel: 'slow' } });
  node.send(connecting, { id: 1, connect: { subs: { slow: {} } } });
  node.confirmSubscribes({ ok: false, reason: 'node_limit' });
  t.match(connected.takeFrames(), [{ error: { code: 106, temporary: true } }]);
  t.match(connecting.takeFrames(), [{ error: { code: 111, temporary: true } }]);
});
