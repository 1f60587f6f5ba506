import t from 'tap';
import { HistoryStage } from '../../../sim/stages/history-stage.js';

for (const wasDeclaredDead of [false, true])
  t.test(
    `Rule H1: waits for an owner that leaves before it is ready (declared dead: ${wasDeclaredDead})`,
    async (t) => {
      const stage = new HistoryStage({ nodes: 2 }).ready();
      const { cluster, time } = stage.sim;
      // Return the first node to the state of an owner that has not passed its join gate, and let it begin to leave.
      const { gate, membership } = stage.node(0).mesh.components;
      time.turn(stage.node(0), () => {
        gate.open = false;
        stage.node(0).mesh.leave(
          () => {},
          () => {},
        );
        if (wasDeclaredDead) membership.merge([{ ...membership.self(), state: 'dead' }]);
      });
      const joiner = cluster.start(cluster.addSite(), [stage.site(1)]);
      stage.until('the new node is ready', () => joiner.mesh.phase === 'ready').run(100);
      const { peers } = joiner.mesh.components;
      t.ok(peers.find(stage.site(0).nodeId).isJoining, 'the new node has never seen the first one as an owner');
      t.ok(peers.isViewSynced());

      stage.hold(0, 2);
      cluster.start(cluster.addSite(), [stage.site(1)]);
      stage.run(200);
      t.equal(peers.inView.length, 3);
      t.notOk(peers.isViewSynced(), 'a takeover waits for the reports of the first node');
    },
  );
