import t from 'tap';
import { bytes, HistoryStage } from '../../sim/stages/history-stage.js';

t.test(
  'Retry keys: a publish without recipients waits behind an earlier publish that is reserving its key',
  async (t) => {
    const stage = new HistoryStage({ tuning: { replicas: 3, replicateAllUpTo: 8 } }).ready();
    const node = stage.node(0);
    const keys = ['order-1', 'lumesh-retry:1'];
    const client = stage.client(0);
    stage.sim.time.turn(node, () => {
      for (const key of keys)
        node.mesh.publish({ channel: 'plain', data: bytes(key), binary: false }, { key }, () => {});
      // If the second message overtook the first, this client would receive the first one and miss the second.
      node.mesh.subscriptions.subscribe(client, 'plain', () => {});
    });
    stage.run(1000);
    t.strictSame(client.got, keys);
  },
);
