/** Tests the response to uncaught exceptions in a simulated cluster. */
import t from 'tap';
import { CrashGuard } from '../../../src/node/lifecycle/crash-guard.js';
import { Stage } from '../../sim/stages/stage.js';

const MINUTE = 60_000;

function cluster(overrides = {}) {
  const stage = new Stage({ nodes: 3, ...overrides }).ready();
  const [exits, stopped, logged] = [[], new Set(), []];
  const guards = new Map();
  const guard = (index) => {
    const { mesh } = stage.node(index);
    const { clock, random, meter } = mesh.components.ports;
    // The guard's own clock can jump, which is faster than simulating minutes of gossip.
    const ports = {
      clock: { now: () => clock.now() + stage.skipped, after: (ms, fn) => clock.after(ms / 30, fn) },
      random,
      meter,
      log: { error: (text) => logged.push(text) },
    };
    guards.set(index, new CrashGuard(mesh, ports, () => stopped.add(index)));
  };
  stage.skipped = 0;
  for (const index of [0, 1, 2]) guard(index);
  const fail = (...indexes) => {
    for (const index of indexes)
      stage.sim.time.turn(stage.node(index), () => guards.get(index).failed(new Error('bug'), () => exits.push(index)));
    stage.run(100);
  };
  const pass = (minutes) => {
    stage.skipped += minutes * MINUTE;
    stage.run(5000);
  };
  return { stage, guard, fail, pass, exits, stopped, logged };
}

t.test('Crash guard: a second node exits only after the first is back and ten minutes have passed', async (t) => {
  const { stage, guard, fail, pass, exits, stopped, logged } = cluster();
  fail(0);
  t.strictSame(exits, [0]);
  stage.sim.cluster.crash(stage.site(0), false);
  fail(1);
  t.strictSame([exits, [...stopped]], [[0], [0, 1]], 'the second node stops writing and keeps running');
  t.match(logged.at(-1), /keeps running/);
  stage.run(20_000);
  pass(60);
  t.strictSame(exits, [0], 'the first node is still down');
  stage.sim.cluster.start(stage.site(0), [stage.site(2)]);
  guard(0);
  pass(0);
  t.strictSame(exits, [0, 1]);
});

t.test('Crash guard: if all nodes fail at once, one of them exits ten minutes later', async (t) => {
  const { fail, pass, exits } = cluster();
  fail(0, 1, 2);
  pass(9);
  t.strictSame(exits, []);
  pass(1);
  t.equal(exits.length, 1);
});

t.test('Crash guard: an exception that repeats is counted each time and logged once', async (t) => {
  const { stage, fail, logged } = cluster();
  fail(0, 0, 0);
  t.equal(stage.node(0).counters.get('internal_errors_total'), 3);
  t.equal(logged.filter((text) => text.startsWith('internal error')).length, 1);
});
