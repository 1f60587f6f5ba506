/** A node that leaves politely (rule 18): what it still does, what it waits for, and for how long. */
import t from 'tap';
import type { SubscribeOutcome } from '../../../src/core/message.js';
import { patternName } from '../../../src/core/pattern.js';
import { bytes, KeptStage } from '../../sim/kept-stage.js';
import { Stage } from '../../sim/stage.js';

const complete = (success: number) => ({ success, fail: 0, unconfirmed: [] });

/** Asks a node to leave. Its clients are closed when `drain` is called; `leftAt` is when it had gone. */
function leaving(stage: Stage, index: number) {
  const node = stage.node(index);
  const state = { drain: () => {}, leftAt: Number.POSITIVE_INFINITY };
  stage.sim.time.turn(node, () =>
    node.mesh.leave(
      (drained) => {
        state.drain = () => stage.sim.time.turn(node, drained);
      },
      () => {
        state.leftAt = stage.now;
      },
    ),
  );
  return state;
}

t.test('a node alone leaves in the moment in which its clients are closed', async (t) => {
  const stage = new Stage({ nodes: 1 }).ready();
  const began = stage.now;
  const state = leaving(stage, 0);
  t.equal(stage.node(0).mesh.phase, 'leaving');
  state.drain();
  t.equal(state.leftAt, began);
});

t.test('what a node publishes last still arrives, and then it is gone at once', async (t) => {
  const stage = new Stage({ nodes: 12 }).ready();
  const owners = stage.owners('c');
  const [leaver, other] = [0, 1, 2, 3, 4].filter((node) => !owners.includes(node));
  stage.subscribed(other, 'c');
  const state = leaving(stage, leaver);
  stage.run(1000);
  const node = stage.node(leaver);
  stage.sim.time.turn(node, () => {
    stage.sim.workload.publish(node, 'c');
    state.drain();
  });
  const drainedAt = stage.now;
  stage.run(1000);
  t.same(stage.sim.ledger.publications.at(-1)!.result, complete(1));
  t.ok(state.leftAt - drainedAt < 20, `${state.leftAt - drainedAt} ms`);
});

t.test('a node that said goodbye waits for what was sent to it before, and opens no link any more', async (t) => {
  const stage = new Stage({ nodes: 3 }).ready();
  stage.subscribed(0, 'c');
  const state = leaving(stage, 0);
  stage.run(1000);
  stage.sim.cluster.hold(stage.site(1), stage.site(0), ['data']);
  const publication = stage.publish(1, 'c');
  stage.unsubscribe(0, 'c');
  state.drain();
  stage.until('its interest is forgotten', () => stage.node(1).mesh.counts().directory === 0);
  t.equal(stage.node(1).mesh.members().length, 2, 'it is still a member');
  const { cluster } = stage.sim;
  const joining = cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.run(100).sim.cluster.reset(stage.site(0), stage.site(2));
  stage.run(1000);
  const { mesh } = stage.node(0);
  t.same([mesh.phase, mesh.self().state], ['leaving', 'left']);
  t.same(
    mesh.members().map(({ connected }) => connected),
    [true, false],
  );
  t.same(joining.mesh.members(), []);
  const sent = stage.frames('publish');
  stage.published(1, 'c');
  t.same(sent, [], 'nobody sends to it any more');
  stage.release(1, 0).run(300);
  t.equal(mesh.phase, 'left');
  t.same(publication.result, complete(0));
});

t.test(
  'a leaving node takes publishes until its clients are closed, and subscribes until it closes them',
  async (t) => {
    const stage = new KeptStage({ nodes: 2 }).ready();
    const { mesh } = stage.node(0);
    const client = stage.client(0);
    const said = (): unknown[] => {
      const outcomes: SubscribeOutcome[] = [];
      mesh.subscribe(client, 'c', (outcome) => outcomes.push(outcome));
      const [outcome] = outcomes;
      return [
        outcome === undefined ? 'waits' : outcome.ok || outcome.reason,
        mesh.publish('c', bytes('x'), false, null),
        mesh.phase,
        mesh.notReadyReasons(),
      ];
    };
    stage.join(0, client, 'c');
    t.same(said(), [true, null, 'ready', []]);
    const state = leaving(stage, 0);
    t.same(said(), ['waits', null, 'leaving', ['this node is leaving']]);
    const again = (): void => void t.fail('it is leaving already');
    stage.sim.time.turn(stage.node(0), () => mesh.leave(again, again));
    stage.run(1000);
    t.same(said(), ['leaving', null, 'leaving', ['this node is leaving']]);
    t.match(stage.node(1).mesh.members(), [{ role: 'leaving' }]);
    state.drain();
    t.same(said(), ['leaving', 'not ready: this node is leaving', 'leaving', ['this node is leaving']]);
    t.equal(state.leftAt, Number.POSITIVE_INFINITY);
    stage.run(1000);
    t.ok(state.leftAt < stage.now);
    t.same(said(), ['leaving', 'not ready: this node has left the cluster', 'left', ['this node has left the cluster']]);
  },
);

t.test('a leaving node takes a lost link up again as long as it has clients', async (t) => {
  const stage = new KeptStage({ nodes: 2 }).ready();
  const { mesh } = stage.node(0);
  const isLinked = (): boolean => mesh.members()[0].connected;
  leaving(stage, 0);
  stage.run(1000).sim.cluster.reset(stage.site(0), stage.site(1));
  stage.until('the link is lost', () => !isLinked()).until('there is another one', isLinked);
  t.equal(mesh.phase, 'leaving');
});

t.test('a member that answers nothing holds a leaving node for the time of each step, and no longer', async (t) => {
  const stage = new KeptStage({ nodes: 2, tuning: { leaveStepMs: 300, profile: 'wan' } }).ready();
  const { mesh } = stage.node(0);
  stage.join(0, stage.client(0), 'c');
  stage.hold(1, 0);
  const leftAt: number[] = [];
  stage.sim.time.turn(stage.node(0), () =>
    mesh.leave(
      (drained) => drained(),
      () => void leftAt.push(stage.now),
    ),
  );
  const began = stage.now;
  stage.run(5000);
  t.equal(leftAt.length, 1);
  t.ok(leftAt[0] - began >= 600 && leftAt[0] - began <= 1500, `${leftAt[0] - began} ms`);
});

t.test(
  'an owner that leaves does not wait for the end of its leases, also of a holder that had lost its link',
  async (t) => {
    for (const isLost of [false, true]) {
      const stage = new Stage({ nodes: 12, tuning: { leaseMs: 60_000, leaveStepMs: 10_000 } }).ready();
      const [publisher] = stage.leased('hot');
      const owner = stage.owners('hot').find((i) => stage.node(i).mesh.counts().leasesGranted > 0)!;
      let isGone = false;
      stage.sim.cluster.leave(
        stage.site(owner),
        () => {},
        () => {
          isGone = true;
        },
      );
      if (isLost) stage.sim.cluster.reset(stage.site(owner), stage.site(publisher));
      stage.until('it has left', () => isGone, 2000);
      t.same(stage.end(), []);
    }
  },
);

t.test('a back end that is still subscribed when its node has left goes without breaking anything', async (t) => {
  const stage = new Stage({ nodes: 2 }).ready();
  const leaving = stage.node(1);
  const backEnd = { id: 'back end', onMessage: () => true };
  let left = false;
  stage.sim.time.turn(leaving, () => {
    for (const name of ['served until the end', patternName('served.*')])
      leaving.mesh.subscribe(backEnd, name, () => {});
    leaving.mesh.leave(
      (drained) => drained(),
      () => {
        left = true;
      },
    );
  });
  stage.until('it has left', () => left);
  leaving.mesh.unsubscribeAll(backEnd);
  t.same(leaving.mesh.channelsOf(backEnd), []);
});
