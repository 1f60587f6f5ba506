/** Checks that clients which never retry a subscribe still get their messages after the cluster fails to confirm it. */
import { once } from 'node:events';
import { Redis } from 'ioredis';
import t from 'tap';
import type { MeshComponents } from '../../src/core/mesh/components.js';
import { override } from '../../src/sim/world/override.js';
import { startNode } from '../node/cluster.js';
import { APP, backend, listener, pusherJs } from './pusher/harness.js';

t.test('Adapters: pusher-js and ioredis reconnect and subscribe again after a subscribe times out', async (t) => {
  const node = await startNode('node-1', { servers: [listener(APP)] });
  t.teardown(() => node.close());
  const timedOut = new Set<string>();
  const { subscribers } = (node.mesh as unknown as { parts: MeshComponents }).parts;
  override(subscribers, 'subscribe', (subscribe) => (subscriber, channel, options, done) => {
    if (timedOut.has(channel)) return subscribe(subscriber, channel, options, done);
    timedOut.add(channel);
    done({ ok: false, reason: 'timeout' });
  });

  const redis = new Redis(`redis://${node.addresses.redis}`).on('error', () => undefined);
  t.teardown(() => redis.disconnect());
  const channel = pusherJs(t, node).subscribe('b');
  const next = (event: string) => new Promise((resolve) => channel.bind(event, resolve));
  await Promise.all([redis.subscribe('a'), next('pusher:subscription_succeeded')]);
  t.strictSame([...timedOut].sort(), ['a', 'b']);

  const received = Promise.all([once(redis, 'message'), next('shipped')]);
  await backend(node).trigger(['a', 'b'], 'shipped', { id: 1 });
  t.strictSame(await received, [['a', '{"id":1}'], { id: 1 }]);
});
