import t from 'tap';
import { CutOffDetector } from '../../../src/core/membership/cut-off-detector.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { testClock } from '../test-clock.js';

const side = (fullNodes, servesDurable = false) => ({ fullNodes, servesDurable });
const excluded = (side, wasMember = true) => ({ kind: 'excluded', nodeId: 'b', side, wasMember });

function start(overrides) {
  const { clock, pass } = testClock();
  const world = {
    contact: 'reduced',
    own: side(1),
    nodeIds: ['a'],
    requests: 0,
    changes: [],
    problems: [],
    ...overrides,
  };
  const detector = new CutOffDetector({
    clock,
    random: new SeededRandom(1, 'jitter'),
    ask(done) {
      world.requests++;
      clock.after(1, () => done(world.outcome));
    },
    contact: () => world.contact,
    measureSide: (done) => done(world.own, world.nodeIds),
    cutOffChanged: (witness) => world.changes.push(witness),
    problemChanged: (problem) => world.problems.push(problem),
  });
  detector.start();
  return { world, pass, detector };
}

t.test('CutOffDetector: stops a node only for a ready witness on a strictly stronger side', async (t) => {
  for (const [name, overrides, stops] of [
    ['more nodes', { outcome: excluded(side(2)) }, true],
    ['durable channels', { outcome: excluded(side(3, true)), own: side(4) }, true],
    ['more nodes without durable channels', { outcome: excluded(side(4)), own: side(3, true) }, false],
    ['as many nodes', { outcome: excluded(side(1)) }, false],
    ['still a member', { outcome: { kind: 'member' } }, false],
    ['not ready', { outcome: { kind: 'not_ready' } }, false],
    ['rejoined meanwhile', { outcome: excluded(side(2)), nodeIds: ['a', 'b'] }, false],
    ['restarted without seeds', { outcome: excluded(side(2)), contact: 'complete' }, true],
    ['another cluster', { outcome: excluded(side(2), false), contact: 'complete' }, false],
  ]) {
    const { world, pass } = start(overrides);
    pass(20_000);
    t.strictSame(world.changes, stops ? ['b'] : [], name);
    t.equal(world.problems.length, Number(name === 'another cluster'), name);
  }
});

t.test(
  'CutOffDetector: ignores another cluster when either one loses a node, until the URL is corrected',
  async (t) => {
    const { world, pass } = start({ contact: 'complete', outcome: excluded(side(5), false) });
    for (const change of [{}, { contact: 'failing' }, { contact: 'reduced' }, { outcome: excluded(side(4)) }]) {
      Object.assign(world, change);
      pass(20_000);
    }
    t.strictSame(world.changes, []);
    world.outcome = { kind: 'member' };
    pass(6000);
    world.outcome = excluded(side(2));
    pass(6000);
    t.strictSame(world.changes, ['b']);
  },
);

t.test('CutOffDetector: resumes once no node is missing, unless the other side had known this node', async (t) => {
  for (const wasMember of [false, true]) {
    const { world, pass } = start({ outcome: excluded(side(5), wasMember) });
    pass(3000);
    Object.assign(world, { contact: 'complete', outcome: excluded(side(5), false) });
    pass(20_000);
    t.strictSame(world.changes, wasMember ? ['b'] : ['b', null]);
  }
});

t.test('CutOffDetector: resumes five seconds after the last response of the stronger side', async (t) => {
  const { world, pass } = start({ outcome: excluded(side(2)) });
  pass(3000);
  world.outcome = { kind: 'failed', problem: 'refused' };
  pass(4500);
  t.strictSame(world.changes, ['b']);
  pass(500);
  t.strictSame(world.changes, ['b', null]);
});

t.test('CutOffDetector: asks once a minute in a complete cluster, and still reports a wrong URL', async (t) => {
  const { world, pass } = start({ contact: 'complete', outcome: { kind: 'member' } });
  pass(600_000);
  t.equal(world.requests, 10);
  world.outcome = { kind: 'failed', problem: 'status 404' };
  pass(75_000);
  t.strictSame(world.problems, ['status 404']);
  world.outcome = { kind: 'member' };
  pass(6000);
  t.strictSame(world.problems, ['status 404', null]);
});

t.test('CutOffDetector: ignores a response that arrives after it has stopped', async (t) => {
  const { world, pass, detector } = start({ outcome: excluded(side(2)) });
  detector.stop();
  pass(10_000);
  t.strictSame([world.requests, world.changes], [1, []]);
});
