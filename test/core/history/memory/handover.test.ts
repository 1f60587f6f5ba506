/** Transfers of many logs in the simulator. The tests count frames, so they do not depend on the machine's speed. */
import t from 'tap';
import type { PublishResult } from '../../../../src/core/message/outcome.js';
import { bytes } from '../../../sim/stages/history-stage.js';
import { ACTIVE, JOINER, setup, TUNING } from './handover-helpers.js';

t.test('Handover: idle channels wait for the active ones and are then transferred in small slices', async (t) => {
  const { stage, join, work, workBeforeResume, settle } = setup(t, 500, { tuning: { walkChannels: 160 } });
  join();
  t.ok(workBeforeResume() <= 8 * ACTIVE.length, 'only the active channels are transferred at first');
  let largestStep = 0;
  let before = work();
  stage.until('half of the channels are transferred', () => {
    largestStep = Math.max(largestStep, work() - before);
    before = work();
    return stage.node(JOINER).mesh.history.counts()!.logs > 250;
  });
  t.ok(largestStep <= 30, `${largestStep} logs in one event-loop iteration`);
  settle();
});

t.test('Handover: no publish is reported as failed while a node joins and leaves', async (t) => {
  const { stage, settle } = setup(t, 0);
  const { cluster, time } = stage.sim;
  const results: PublishResult[] = [];
  const ignore = (): void => {};
  for (const channel of ACTIVE) stage.join(1, stage.client(1), channel);
  const publishFor = (ms: number): void => {
    for (let left = ms; left > 0; left--) {
      time.turn(stage.node(0), () => {
        for (const channel of ACTIVE)
          stage.node(0).mesh.publish({ channel, data: bytes('m'), binary: false }, {}, (r) => results.push(r));
      });
      stage.run(1);
    }
  };
  cluster.start(cluster.addSite(), [stage.site(0)]);
  publishFor(100);
  t.ok(stage.node(JOINER).mesh.history.counts()!.leading > 0);
  cluster.leave(stage.site(JOINER), ignore, ignore);
  publishFor(50);
  settle();
  t.equal(results.length, 150 * ACTIVE.length);
  t.strictSame(
    results.filter(({ fail }) => fail > 0),
    [],
  );
});

t.test('Handover: a lost session during the reports does not stop the transfer', async (t) => {
  const { stage, join, workBeforeResume, settle } = setup(t, 500);
  join();
  workBeforeResume();
  stage.sim.cluster.reset(stage.site(1), stage.site(JOINER));
  settle();
});

t.test('Handover: a leaving node extends its step timeout while the transfer makes progress', async (t) => {
  const { stage, join, settle } = setup(t, 500, { tuning: { ...TUNING, leaveStepMs: 600 } });
  join();
  settle();
  const { mesh } = stage.node(JOINER);
  const startedAt = stage.now;
  const drains: number[] = [];
  stage.sim.cluster.leave(
    stage.site(JOINER),
    () => void drains.push(mesh.history.counts()!.logs),
    () => {},
  );
  stage.until('the clients are drained', () => drains.length > 0);
  t.ok(stage.now - startedAt > 2 * 600, `the transfer took ${stage.now - startedAt} ms of virtual time`);
  t.strictSame(drains, [0]);
});

t.test('Handover: delayed appends from before a leader lost and regained its channels cause no reset', async (t) => {
  const { stage, channels, join, leave } = setup(t, 60);
  const { cluster, time } = stage.sim;
  const [leader, replica] = [stage.site(2), stage.site(1)];
  const ignore = () => {};
  time.turn(leader.node, () => {
    for (const channel of channels) leader.node.mesh.publish({ channel, data: bytes('m'), binary: false }, {}, ignore);
    for (const site of [stage.site(0), replica]) cluster.hold(leader, site, ['data']);
  });
  join();
  for (const site of [stage.site(0), replica]) cluster.hold(stage.site(JOINER), site, ['data']);
  stage.run(30);
  leave();
  stage.run(30);
  // The first replica gets the entries of the leader's new epoch, and the second one only those of its old epoch.
  stage.release(2, 0).run(30);
  // After another view change, the second replica refuses the full syncs that are queued behind the delayed appends.
  cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.until('the replica sees the fifth node', () => replica.node.mesh.cluster.members().length === 4).run(5);
  const appends = stage.frames('replicate');
  stage.release(2, 1).until('the appends arrive', () => appends.some(({ from }) => from === 2));
  cluster.hold(leader, replica, ['data']);
  cluster.leave(leader, ignore, ignore);
  stage.run(100).heal().run(5000);
  for (const { counters } of cluster.nodes) t.notOk(counters.has('history_roots_total diverged'));
});
