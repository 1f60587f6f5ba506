/** How a node joins, and what it takes to be ready. What the gate weighs: membership/join-gate.test.ts; stories: test/sim/meeting.test.ts. */
import t from 'tap';
import type { SubscribeOutcome } from '../../../src/core/message.js';
import { quietSwarm } from '../../../src/sim/scenario/baseline.js';
import { bytes, KeptStage } from '../../sim/kept-stage.js';

t.test('a node that joins takes neither publishes nor subscribers, and says why', async (t) => {
  const stage = new KeptStage({ nodes: 2 }).ready();
  const { cluster } = stage.sim;
  const { mesh } = cluster.start(cluster.addSite(), [stage.site(0)]);
  t.match(mesh.publish('c', bytes('x'), false, null), /^not ready: .*n1:6788/);
  const outcomes: SubscribeOutcome[] = [];
  mesh.subscribe(stage.client(2), 'c', (outcome) => outcomes.push(outcome));
  t.same(outcomes, [{ ok: false, reason: 'not_ready' }]);
  stage.until('it has joined', () => mesh.phase === 'ready');
  t.equal(mesh.publish('c', bytes('x'), false, null), null);
});

t.test('who is ready is known to all as an owner, and knows where each has its HTTP API', async (t) => {
  const stage = new KeptStage({ nodes: 1 }).ready();
  const { cluster } = stage.sim;
  stage.node(0).mesh.setApiAddress('n1:80');
  const { mesh } = cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.until('it has joined', () => mesh.phase === 'ready');
  t.match(mesh.members(), [{ api: 'n1:80' }]);
  t.match(stage.node(0).mesh.members(), [{ role: 'full' }]);
});

t.test('who has not reached every member owns no channels yet', async (t) => {
  const stage = new KeptStage({ nodes: 2 }).ready();
  const { cluster } = stage.sim;
  const site = cluster.addSite();
  stage.part([2], [0]);
  const { mesh } = cluster.start(site, [stage.site(1)]);
  const role = () => stage.node(1).mesh.members().at(-1)?.role;
  stage.until('it is known', () => stage.node(1).mesh.members().length === 2).run(500);
  t.same([mesh.phase, role()], ['joining', 'leaving']);
  stage
    .heal()
    .until('it has joined', () => mesh.phase === 'ready')
    .run(100);
  t.equal(role(), 'full');
});

t.test('a node whose seed refuses it for two seconds begins alone', async (t) => {
  const stage = new KeptStage({ nodes: 1 }).ready();
  const { cluster } = stage.sim;
  cluster.crash(stage.site(0), false);
  const began = stage.now;
  const { mesh } = cluster.start(cluster.addSite(), [stage.site(0)]);
  stage.until('it is ready', () => mesh.phase === 'ready');
  t.ok(stage.now - began >= 2000 && stage.now - began < 3000, `after ${stage.now - began} ms`);
  t.same(mesh.members(), []);
});

t.test('a joining node looks for its seed again when all whom it had met are gone', async (t) => {
  const stage = new KeptStage({ nodes: 1, tuning: { seedsRefusedMs: 20_000, healMs: 1e9 } }).ready();
  const { cluster } = stage.sim;
  const seed = stage.site(0);
  cluster.crash(seed, false);
  const [other, late] = [cluster.addSite(), cluster.addSite()];
  cluster.start(other, [seed]);
  const { mesh } = cluster.start(late, [seed, other]);
  stage.until('two that join have met', () => mesh.members().length === 1).run(500);
  cluster.crash(other, false);
  stage.until('it is alone', () => mesh.members().length === 0).run(1000);
  t.equal(mesh.phase, 'joining');
  cluster.start(seed, []);
  stage.until('it has found its seed', () => mesh.phase === 'ready', 10_000);
});

t.test('a subscribe waits until all know the view of its node, and not a moment longer', async (t) => {
  const stage = new KeptStage({ nodes: 3, tuning: { replicateAllUpTo: 0, replicas: 1 } }).ready();
  const channel = stage.channelOwnedBy(1);
  stage.hold(2, 0);
  const { cluster } = stage.sim;
  cluster.start(cluster.addSite(), [stage.site(1)]);
  stage.until('there is a new view', () => !stage.node(0).mesh.isViewAcked()).run(500);
  const outcomes: SubscribeOutcome[] = [];
  const { mesh } = stage.node(0);
  stage.sim.time.turn(stage.node(0), () => mesh.subscribe(stage.client(0), channel, (one) => outcomes.push(one)));
  stage.run(500);
  t.same(outcomes, []);
  stage.release(2, 0).until('all know it', () => mesh.isViewAcked());
  t.same(outcomes, [{ ok: true, degraded: false }]);
});

t.test('a name is looked up every second while a node joins, every five alone, and seldom in a mesh', async (t) => {
  const stage = new KeptStage({ nodes: 1, faults: { ...quietSwarm().faults, names: 1 }, tuning: { lookUpMs: 60_000 } });
  const { cluster, names } = stage.ready().sim;
  const site = cluster.addSite();
  let asked = 0;
  let known = ['nobody:1'];
  names.story = (asker) => {
    if (asker !== site.address) return { ok: true, addresses: [asker] };
    asked++;
    return { ok: true, addresses: known };
  };
  const lookUps = (ms: number): number => {
    asked = 0;
    stage.run(ms);
    return asked;
  };
  const { mesh } = cluster.start(site, [stage.site(0)]);
  const joining = lookUps(20_000);
  t.equal(mesh.phase, 'joining');
  known = [site.address];
  stage.until('it has begun alone', () => mesh.phase === 'ready');
  const alone = lookUps(20_000);
  known = [site.address, stage.site(0).address];
  stage.until('they have met', () => mesh.members().length === 1);
  stage.run(10_000);
  const together = lookUps(180_000);
  // Each pause is up to a quarter longer or shorter.
  for (const [count, least, most] of [
    [joining, 16, 27],
    [alone, 3, 6],
    [together, 2, 4],
  ])
    t.ok(count >= least && count <= most, `${count} times`);
});
