/** Checks the delivery counts of a message that a node backfills before the leader's copy of it arrives. */
import t from 'tap';
import type { PublishResult } from '../../../../src/core/message/outcome.js';
import { bytes, HistoryStage } from '../../../sim/stages/history-stage.js';

const CHANNEL = 'h';

for (const afterwards of ['stays', 'leaves', 'is replaced by another', 'leaves during a long failover']) {
  t.test(`History: a backfilled message is counted if its subscriber ${afterwards}`, async (t) => {
    const stage = new HistoryStage({ nodes: 2, tuning: { profile: 'local', replicas: 1, lingerMs: 1 } }).ready();
    const leaderIndex = stage.owners(CHANNEL)[0];
    const [leader, node] = [stage.node(leaderIndex), stage.node(1 - leaderIndex)];
    const client = stage.client(node.site.index);
    stage.join(node.site.index, client, CHANNEL);

    // The leader commits the message, but routes it late, as it does when it has to wait for a lookup.
    const { router } = leader.mesh.components;
    const route = router.publish.bind(router);
    let routeNow = (): unknown => undefined;
    router.publish = (...args) => {
      routeNow = () => route(...args);
      return null;
    };
    const results: PublishResult[] = [];
    stage.sim.time.turn(leader, () =>
      leader.mesh.publish({ channel: CHANNEL, data: bytes('one'), binary: false }, {}, (one) => results.push(one)),
    );
    stage.sim.time.turn(node, () => node.mesh.components.history!.receivers.find(CHANNEL)!.backfill());
    stage.until('the message is backfilled', () => client.got.length === 1);

    if (afterwards !== 'stays') stage.sim.time.turn(node, () => node.mesh.subscriptions.unsubscribeAll(client));
    stage.run(100);
    for (let second = 0; afterwards.endsWith('failover') && second < 7; second++) {
      leader.mesh.components.history.extendPublishTimeouts();
      stage.run(1000);
    }
    if (afterwards === 'is replaced by another') stage.join(node.site.index, stage.client(node.site.index), CHANNEL);
    stage.sim.time.turn(leader, routeNow);
    stage.until('the publish completes', () => results.length > 0);
    t.match(results, [{ success: 1, fail: 0, unconfirmed: { length: 0 } }]);
  });
}
