import t from 'tap';
import { DEFAULTS } from '../../../../src/core/mesh-options.js';
import { DurableStage } from '../../../sim/stages/durable-stage.js';

t.test('Durable leader: keeps a channel cached while a publish with a key waits for its counts', async (t) => {
  const stage = new DurableStage({ tuning: { ...DEFAULTS, durableCacheChannels: 1 } });
  const { sites, gateways } = stage.cluster;
  const [gateway] = gateways;
  stage.cluster.start(gateway, sites);
  stage.run(2000).publish(sites[0]);
  const [leader] = stage.replicas;
  const subscriber = { id: 'silent', onMessage: () => true };
  stage.turn(gateway, () => gateway.node.mesh.subscriptions.subscribe(subscriber, 'orders', () => {}));
  stage.run(100);
  const { cache } = leader.node.mesh.components.history.durable.storage.disk;
  const survivesEviction = () =>
    stage.turn(leader, () => {
      for (let i = 0; i < 100; i++) cache.get(`other-${i}`);
      cache.trim();
      return cache.find('orders') !== undefined;
    });

  // The message is committed, but the subscriber's node does not report its count.
  stage.cluster.hold(leader, gateway, ['data']);
  const results = [];
  const message = { channel: 'orders', data: new Uint8Array([0, 0, 0, 1]), binary: true };
  stage.turn(leader, () => leader.node.mesh.publish(message, { key: 'k' }, (result) => results.push(result)));
  stage.run(500);
  t.strictSame([results.length, survivesEviction()], [0, true]);
  stage.run(3000);
  t.strictSame([results.length, survivesEviction()], [1, false]);
});
