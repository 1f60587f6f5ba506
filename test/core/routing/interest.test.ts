/** Tests interest registration and the sync barrier (rule 2). The simulator's oracle checks each barrier. */
import t from 'tap';
import { patternName } from '../../../src/core/channels/pattern.js';
import { quietSwarm } from '../../../src/sim/scenario/baseline.js';
import { Stage } from '../../sim/stages/stage.js';
import { setup } from './interest-helpers.js';

const QUIET = quietSwarm().load;

t.test('Interests: a session that opens during a registration pass gets SYNC after its own pass', async (t) => {
  // The pass takes 30 ms. Each run resets the session at a different point in it.
  for (let lostAt = 0; lostAt < 30; lostAt += 3) {
    const tuning = { replicateAllUpTo: 0, replicas: 1, walkChannels: 1, redialMinMs: 1 };
    const stage = new Stage({ nodes: 2, tuning, load: { ...QUIET, channels: 30 } }).ready();
    for (const channel of stage.sim.workload.channels) stage.subscribed(0, channel);
    stage.sim.cluster.start(stage.sim.cluster.addSite(), [stage.site(1)]);
    const syncs = stage.frames('sync');
    stage.until('the walk begins', () => stage.node(0).mesh.cluster.members().length === 2);
    stage.run(lostAt).sim.cluster.reset(stage.site(0), stage.site(1));
    stage.run(2000);
    t.ok(syncs.length > 0);
    t.strictSame(stage.end(), [], `lost after ${lostAt} ms`);
  }
});

t.test('Interests: interest lingers after the last unsubscribe and is reused by a resubscribe', async (t) => {
  const stage = new Stage({ nodes: 2, tuning: { replicateAllUpTo: 0, replicas: 1, lingerMs: 1000 } }).ready();
  const theirs = Array.from({ length: 50 }, (_, i) => `c${i}`).filter((name) => stage.owners(name)[0] === 1);
  const [a, b, c] = theirs;
  const registers = stage.frames('register');
  const counts = () => [stage.node(0).mesh.counts().interest, stage.node(1).mesh.counts().directory];
  for (const name of [a, b, c]) stage.subscribed(0, name);
  t.equal(registers.length, 3);
  stage.unsubscribe(0, a);
  stage.run(500);
  stage.unsubscribe(0, b);
  stage.unsubscribe(0, c);
  stage.run(400);
  stage.subscribed(0, b);
  t.equal(registers.length, 3, 'no new registration is sent');
  t.strictSame(counts(), [3, 3]);
  stage.run(110);
  t.strictSame(counts(), [2, 2]);
  stage.run(450);
  t.strictSame(counts(), [2, 2]);
  stage.run(50);
  t.strictSame(counts(), [1, 1]);
  stage.run(5000);
  t.strictSame(counts(), [1, 1]);
  t.strictSame(stage.published(1, b), { success: 1, fail: 0, unconfirmed: [] });
  t.strictSame(stage.end(), []);
});

t.test('Interests: batches registrations and confirms a channel when all owners acknowledge', async (t) => {
  const { interests, x, y, copies, waiting, progressed, run, want, isKnown } = setup();
  want('xy-1', 'x-2', 'mx-3');
  t.strictSame([run(9), run(1)], [[], ['x 1: +xy-1 +x-2 +mx-3', 'y 1: +xy-1']]);
  interests.onRegisterAck(x, [1, 3]);
  t.strictSame(progressed, ['xy-1', 'x-2', 'mx-3']);
  t.strictSame(['xy-1', 'x-2', 'mx-3'].map(isKnown), [false, true, false]);
  t.notOk(interests.quiet());
  interests.onRegisterAck(y, [1, 1]);
  t.ok(isKnown('xy-1'));
  t.ok(interests.quiet());
  t.strictSame([copies, waiting.length], [['+mx-3'], 1], 'a locally owned channel waits for its lease holders');
  waiting[0]();
  t.ok(isKnown('mx-3'));
  t.equal(progressed.at(-1), 'mx-3');
});

t.test(
  'Interests: registers and unregisters patterns with all peers immediately, and again in each new session',
  async (t) => {
    const { interests, channels, nodes, x, y, z, copies, run, want, unwant, isKnown } = setup();
    const name = patternName('n.*');
    nodes[2].session = null;
    want(name, 'x-1');
    t.strictSame(run(0), [`x 1: +${name}`, `y 1: +${name}`]);
    t.equal(interests.size, 2);
    interests.onRegisterAck(x, [1, 1]);
    interests.onRegisterAck(y, [1, 1]);
    t.notOk(isKnown(name));
    nodes[2].session = {};
    interests.registerPatterns(z);
    t.strictSame(run(0), [`z 1: +${name}`]);
    t.notOk(isKnown(name));
    interests.onRegisterAck(z, [1, 1]);
    t.ok(isKnown(name));
    nodes[0].session = {};
    interests.sessionLost(x);
    t.notOk(isKnown(name), 'a new session invalidates the acknowledgement of x');
    interests.registerPatterns(x);
    interests.onRegisterAck(x, [1, 1]);
    t.ok(isKnown(name));
    run(0);
    unwant(name);
    t.strictSame(run(0).sort(), [`x 2: -${name}`, `y 2: -${name}`, `z 2: -${name}`]);
    t.strictSame([interests.size, channels.size, copies], [1, 1, [`-${name}`]]);
  },
);

t.test('Interests: registers with the new owners before sending SYNC', async (t) => {
  const { interests, moved, run, want, isKnown } = setup(2);
  want('x-1', 'x-2', 'x-3');
  run(10);
  moved.set('x-1', 'y');
  moved.set('x-3', 'm');
  interests.registerAll();
  t.strictSame(run(0), ['x 4: -x-1', 'y 1: +x-1'], 'the pass runs in steps');
  interests.viewChanged();
  t.strictSame(run(10), [], 'a view change cancels the pass');
  interests.registerAll();
  interests.registerAll();
  t.strictSame(run(10), ['x 5: -x-3', 'x sync', 'y sync', 'z sync']);
  t.notOk(isKnown('x-3'));
});

t.test("Interests: a new session gets only that peer's channels and one SYNC", async (t) => {
  const { interests, nodes, x, run, want } = setup();
  want('xy-1', 'y-2', 'x-3');
  run(10);
  interests.registerAll();
  nodes[0].session = {};
  interests.sessionLost(x);
  interests.sessionBegan(x);
  t.strictSame(run(10), ['x 1: +xy-1', 'x 2: +x-3', 'y sync', 'z sync', 'x sync']);
  interests.sessionBegan(x);
  interests.sessionLost(x);
  t.strictSame(run(10), []);
});

t.test('Interests: a new session leaves a channel with its former owner until the view is announced', async (t) => {
  const { interests, y, moved, run, want } = setup();
  want('x-1');
  run(10);
  moved.set('x-1', 'y');
  interests.viewChanged();
  interests.sessionBegan(y);
  t.strictSame(run(10), ['y 1: +x-1', 'y sync']);
  interests.registerAll();
  t.strictSame(run(10), ['x 2: -x-1', 'x sync', 'y sync', 'z sync']);
});

t.test('Interests: channels that expire in quick succession are unregistered together', async (t) => {
  const { run, want, unwant } = setup();
  const names = ['x-1', 'x-2', 'x-3', 'x-4'];
  want(...names);
  run(10);
  for (const name of names) {
    unwant(name);
    run(1);
  }
  t.strictSame(run(100), ['x 5: -x-1', 'x 6: -x-2 -x-3 -x-4']);
});

t.test('Interests: pauses registration while the control lane is full', async (t) => {
  const { interests, nodes, x, run, want } = setup();
  want('x-1', 'x-2', 'x-3', 'x-4');
  run(10);
  nodes[0].session = {};
  interests.sessionLost(x);
  interests.sessionBegan(x);
  nodes[0].sendQueue.takesControl = false;
  t.strictSame([run(0), run(1000)], [['x 1: +x-1 +x-2'], []]);
  nodes[0].sendQueue.takesControl = true;
  t.strictSame(run(20), ['x 3: +x-3 +x-4', 'x sync']);
});

t.test('Interests: lingering interest expires in order, and withdrawAll ends it immediately', async (t) => {
  const { interests, channels, copies, run, want, unwant } = setup();
  want('x-1', 'x-2', 'y-3', 'y-4');
  run(10);
  unwant('x-1');
  run(50);
  unwant('x-2');
  t.strictSame([run(49), run(1), run(49), run(1)], [[], ['x 3: -x-1'], [], ['x 4: -x-2']]);
  unwant('y-3');
  t.strictSame([run(99), run(1)], [[], ['y 3: -y-3']]);
  interests.withdrawAll();
  t.strictSame([run(0), interests.size, channels.size], [['y 4: -y-4'], 0, 0]);
  unwant('y-4');
  t.strictSame([run(200), copies], [[], ['-x-1', '-x-2', '-y-3', '-y-4']]);
});
