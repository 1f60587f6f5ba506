import t from 'tap';
import { DURABLE_PROFILES } from '../../src/sim/durable/scenario.js';
import { drawMix } from '../../src/sim/mix.js';
import { PROFILES } from '../../src/sim/scenario/fault-plan.js';

const mixes = Array.from({ length: 3000 }, (_, i) => drawMix(i + 1));
const swarms = mixes.flatMap((mix) => (mix.kind === 'memory' ? mix.swarm : []));
const scenarios = mixes.flatMap((mix) => (mix.kind === 'durable' ? mix.scenario : []));

/** Returns the pairs of features that no run combines. */
function missingPairs<Run>(runs: Run[], features: Record<string, (run: Run) => unknown>): string[] {
  const all = Object.entries(features);
  return all.flatMap(([one, hasOne], i) =>
    all
      .slice(i)
      .flatMap(([other, hasOther]) => (runs.some((run) => hasOne(run) && hasOther(run)) ? [] : `${one} with ${other}`)),
  );
}

t.test('mixes: the seeds draw every profile except large', async (t) => {
  t.strictSame(new Set(swarms.map(({ profile }) => profile)), new Set(PROFILES.filter((name) => name !== 'large')));
  t.strictSame(new Set(scenarios.map(({ profile }) => profile)), new Set(DURABLE_PROFILES));
});

t.test('mixes: the seeds combine every two workloads and faults in memory', async (t) => {
  const missing = missingPairs(swarms, {
    patterns: ({ load }) => load.patterns.length,
    presence: ({ presence }) => presence,
    maps: ({ maps }) => maps,
    keys: ({ keys }) => keys,
    zones: ({ zones }) => zones,
    gateways: ({ roles }) => roles,
    erasure: ({ history }) => history?.hasErasure,
    purges: ({ history }) => history?.removeMs,
    restarts: ({ faults }) => faults.restart,
    stalls: ({ faults }) => faults.stall,
    partitions: ({ faults }) => faults.partition,
  });
  t.strictSame(missing, []);
});

t.test('mixes: the seeds combine every two durable workloads', async (t) => {
  const missing = missingPairs(scenarios, {
    consumers: ({ hasConsumers }) => hasConsumers,
    streams: ({ hasStreams }) => hasStreams,
    presence: ({ hasPresence }) => hasPresence,
    forwarding: ({ hasForwarding }) => hasForwarding,
    erasure: ({ hasErasure }) => hasErasure,
    patterns: ({ hasPatterns }) => hasPatterns,
    maps: ({ maps }) => maps,
    gateways: ({ roles }) => roles,
  });
  t.strictSame(missing, []);
});
