/** Tests the checks that the simulator applies to presence, `acks` and compare-and-set on durable channels. */
import t from 'tap';
import { drawDurableScenario } from '../../../../src/sim/durable/scenario.js';
import { DurableSimulation } from '../../../../src/sim/durable/simulation.js';
import { override } from '../../../../src/sim/world/override.js';

const MAX_SEEDS = 20;

/** Runs short scenarios with a defect in every node, and returns the first violation. */
function firstViolation(choice, addDefect) {
  for (let seed = 1; seed <= MAX_SEEDS; seed++) {
    const drawn = drawDurableScenario(seed, { ...choice, profile: 'power', nodes: 2 });
    const maps = drawn.maps && { ...drawn.maps, updateMs: 30, maxPayload: 8 };
    const sim = new DurableSimulation({ ...drawn, maps, hasAcks: true, faults: drawn.faults.slice(0, 1) });
    override(sim.cluster, 'onStart', (onStart) => (node) => {
      onStart(node);
      addDefect(node.mesh);
    });
    const [violation] = sim.run().violations;
    if (violation) return violation;
  }
}

t.test('Durable simulator: detects a member that stays listed after it has left', async (t) => {
  const ignoreLeaves = (mesh) =>
    override(mesh.subscriptions, 'unsubscribeAll', (leave) => (one) => one.presence || leave(one));
  t.match(firstViolation({ presence: true }, ignoreLeaves), { text: /lists the members of/ });
});

t.test('Durable simulator: detects missing acknowledgement notices', async (t) => {
  const dropNotices = (mesh) =>
    override(mesh.subscriptions, 'subscribe', (subscribe) => (subscriber, channel, done, options) => {
      const consumer = options?.consumer && { ...options.consumer, onAdvance: undefined };
      subscribe(subscriber, channel, done, { ...options, consumer });
    });
  t.match(firstViolation({ consumers: true }, dropNotices), { text: /has no notice of the last acknowledgement/ });
});

t.test('Durable simulator: detects a compare-and-set that replaces a newer value', async (t) => {
  const onlyRequireKey = ({ maps }) =>
    override(
      maps,
      'write',
      (write) =>
        (channel, { ifUnchangedSince, ...rest }, done) =>
          write(channel, ifUnchangedSince && rest.op === 'set' ? { ...rest, only: 'exists' } : rest, done),
    );
  t.match(firstViolation({ maps: true }, onlyRequireKey), {
    invariant: 'conditions hold',
    text: / read .* and changed /,
  });
});

t.test(
  'Durable simulator: a map write may have an unknown result only soon after a snapshot or a restart',
  async (t) => {
    const sim = new DurableSimulation(drawDurableScenario(23, { maps: true }));
    const [model] = sim.maps.models;
    const isAllowed = () => {
      model.checkWrite({ op: 'clear' }, model.baseline(), { ok: false, problem: 'the result is unknown' }, false);
      return sim.violations.splice(0).length === 0;
    };
    model.diskRestarted();
    t.equal(isAllowed(), false, 'without a snapshot');
    model.snapshotAt = -60_000;
    model.diskRestarted();
    t.equal(isAllowed(), true, 'after a restart');
    sim.time.skip(60_000);
    t.equal(isAllowed(), false, 'a minute later');
  },
);
