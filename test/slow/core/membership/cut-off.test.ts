/** Partitions of simulated clusters that have `cluster.witnessUrl`. */
import t from 'tap';
import { SeededRandom } from '../../../../src/sim/world/random.js';
import { DurableStage } from '../../../sim/stages/durable-stage.js';
import { Stage } from '../../../sim/stages/stage.js';
import { Witnesses } from './witnesses.js';

const SEEDS = Number(process.env.CUT_OFF_SEEDS ?? 12);
const idsOf = (indexes) => indexes.map((index) => `n${index + 1}`);
const range = (count) => [...Array(count).keys()];

function start(nodes, { gateways = [], seed = 1 } = {}) {
  const stage = new Stage({ nodes, seed, tuning: { profile: 'lan' }, roles: { gateways } }).ready();
  const witnesses = new Witnesses(stage.run(2000).sim.cluster);
  return { stage: stage.run(1000), witnesses };
}

function crash(stage, indexes, isSilent) {
  for (const index of indexes) stage.sim.cluster.crash(stage.site(index), isSilent);
}

for (const [name, weak, strong, gateways] of [
  ['one of three nodes', [2], [0, 1], []],
  ['a zone of two nodes', [4, 5], [0, 1, 2, 3], []],
  ['a side with three gateways against two full nodes', [2, 3, 4], [0, 1], [2, 3, 4]],
])
  t.test(`Witness: ${name} stops serving within 15 seconds, until the network heals`, async (t) => {
    const { stage, witnesses } = start(weak.length + strong.length, { gateways });
    stage.partition(weak, strong).run(15_000);
    t.strictSame(witnesses.serving, idsOf(strong));
    stage.run(60_000).heal().run(25_000);
    t.strictSame(witnesses.serving, idsOf([...strong, ...weak]));
    t.strictSame(witnesses.stops.sort(), idsOf(weak), 'each node stops once');
    const { requests } = witnesses;
    stage.run(60_000);
    t.ok(witnesses.requests - requests <= witnesses.serving.length, 'the requests become rare again');
    t.strictSame(stage.end(), []);
  });

for (const [name, nodes, fault] of [
  ['the last survivor of lost machines', 3, (stage) => crash(stage, [0, 1], true)],
  ['the last survivor of killed nodes', 3, (stage) => crash(stage, [0, 1], false)],
  ['two nodes', 2, (stage) => stage.partition([0], [1])],
  ['an even split', 6, (stage) => stage.partition([0, 1, 2], [3, 4, 5])],
  ['an even split that heals', 4, (stage) => stage.partition([0, 1], [2, 3]).run(25_000).heal()],
  ['nodes that are all cut from each other', 3, (stage) => stage.partition([0], [1, 2]).partition([1], [2])],
  ['one failed link', 3, (stage) => stage.partition([0], [1])],
  ['a cut of 2.5 seconds', 3, (stage) => stage.partition([0], [1, 2]).run(2500).heal()],
  ['a node that was frozen', 3, (stage) => stage.sim.cluster.stall(stage.site(2), 20_000)],
])
  t.test(`Witness: no node stops serving with ${name}`, async (t) => {
    for (let seed = 1; seed <= SEEDS / 6; seed++) {
      const { stage, witnesses } = start(nodes, { seed });
      fault(stage);
      stage.run(40_000);
      t.strictSame([...witnesses.stops, ...stage.violations], [], `seed ${seed}`);
    }
  });

t.test('Witness: an unreachable URL is reported, and stops no node', async (t) => {
  const { stage, witnesses } = start(3);
  witnesses.targets = () => [];
  stage.partition([2], [0, 1]).run(30_000);
  t.strictSame(witnesses.stops, []);
  t.equal(witnesses.problems.get('n3'), 'unreachable');
});

t.test('Witness: a node serves again when the stronger side dies', async (t) => {
  const { stage, witnesses } = start(3);
  stage.partition([2], [0, 1]).run(15_000);
  t.strictSame(witnesses.stops, ['n3']);
  crash(stage, [0, 1], true);
  stage.run(7000);
  t.strictSame(witnesses.serving, ['n3']);
});

t.test('Witness: a node that restarts alone behind a rejecting firewall stops serving', async (t) => {
  const { stage, witnesses } = start(3);
  const { cluster, network } = stage.sim;
  crash(stage, [2], false);
  const [a, b, alone] = cluster.sites.map((site) => cluster.place(site));
  for (const other of [a, b]) {
    network.reject(alone, other);
    network.reject(other, alone);
  }
  const node = cluster.start(stage.site(2), cluster.sites);
  stage.until('the node starts a cluster', () => node.mesh.phase === 'ready');
  witnesses.add(node);
  stage.run(5000);
  t.strictSame(witnesses.serving, ['n1', 'n2']);
});

for (const disks of [3, 2])
  t.test(
    `Witness: ${disks} of three nodes with disks keep serving against all others, with four diskless`,
    async (t) => {
      const stage = new DurableStage({ gateways: 4 });
      const { cluster } = stage;
      for (const site of cluster.gateways) cluster.start(site, cluster.sites);
      stage.run(3000);
      const witnesses = new Witnesses(cluster);
      cluster.split(cluster.sites.slice(0, disks));
      stage.run(20_000);
      t.strictSame(witnesses.serving, idsOf(range(disks)));
      t.strictSame(witnesses.stops.sort(), idsOf(range(7).slice(disks)));
      t.not(stage.publish(cluster.sites[0]), null, 'durable channels work');
    },
  );

t.test('Witness: some node ends up serving after random partitions, one-way cuts and crashes', async (t) => {
  let stops = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed, 'cuts');
    const all = range(2 + random.below(5));
    const { stage, witnesses } = start(all.length, { seed, gateways: all.slice(1).filter(() => random.chance(0.2)) });
    for (let round = 0; round < 3; round++) {
      const groups = all.map(() => random.below(3));
      const share = random.pick([0.5, 0.8, 1]);
      if (random.chance(0.5)) stage.heal();
      for (const a of all) for (const b of all) if (groups[a] !== groups[b] && random.chance(share)) stage.hold(a, b);
      if (stage.sim.cluster.nodes.length > 1 && random.chance(0.3))
        crash(stage, [random.pick(all)], random.chance(0.5));
      stage.run(random.between(1000, 20_000));
    }
    stage.run(20_000);
    const counts = range(40).map(() => stage.run(500) && witnesses.serving.length);
    t.ok(Math.min(...counts) > 0, `seed ${seed}: some node serves`);
    stage.heal().run(60_000);
    t.equal(witnesses.serving.length, stage.sim.cluster.nodes.length, `seed ${seed}: all nodes serve after the repair`);
    t.strictSame(stage.violations, [], `seed ${seed}`);
    stops += witnesses.stops.length;
  }
  t.ok(stops > 0, 'the faults have stopped some nodes');
});
