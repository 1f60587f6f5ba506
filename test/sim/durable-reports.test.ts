/** The comparison of many durable channels, which sends full reports only where replicas differ. */
import t from 'tap';
import { TermLink } from '../../src/core/history/durable/replication/term-link.js';
import { quietScenario } from '../../src/sim/durable/scenario.js';
import { DurableStage } from './durable-stage.js';

const NAMES = Array.from({ length: 300 }, (_, i) => `user.${i}`);
const tuning = { ...quietScenario().tuning, walkChannels: 70 };

function publish(stage, names) {
  const [site] = stage.cluster.sites;
  const positions = [];
  stage.turn(site, () => {
    for (const name of names) site.node.mesh.publish(name, new Uint8Array(4), true, (r) => positions.push(r.position));
  });
  stage.sim.waitFor(() => (positions.filter(Boolean).length === names.length ? null : 'a publish has not succeeded'));
}

function manyChannels(nodes) {
  const stage = new DurableStage({ nodes, tuning });
  const { sites } = stage.cluster;
  for (const site of sites) site.history = [{ channels: ['*'], size: 10, ttlMs: 3_600_000, durable: true }];
  stage.crash(...sites);
  publish(stage.boot(...sites).settle(), NAMES);
  return stage;
}

/** Returns the number of messages that each replica of each channel has. */
const copiesOf = ({ cluster }, names) =>
  names.map((name) => cluster.sites.flatMap(({ disk }) => disk.logs.get(name)?.entries.size ?? []));

for (const nodes of [3, 4])
  t.test(`Reports: ${nodes} nodes with equal replicas send no reports after a restart`, async (t) => {
    const stage = manyChannels(nodes);
    const { sites } = stage.cluster;
    const reports = t.capture(TermLink.prototype, 'report', TermLink.prototype.report);
    stage.run(1000).crash(...sites);
    stage.boot(...sites).settle();
    t.equal(reports.calls.length, 0);
  });

t.test('Reports: a returning node reports only the groups that have changed, and catches up', async (t) => {
  const stage = manyChannels(3);
  const site = stage.cluster.sites[2];
  const changed = [NAMES[7], NAMES[299]];
  publish(stage.crash(site).run().settle(), changed);
  const reports = t.capture(TermLink.prototype, 'report', TermLink.prototype.report);
  stage.boot(site).run().settle();
  t.ok(reports.calls.length <= 2 * 16 * changed.length, `${reports.calls.length} reports`);
  t.strictSame(
    copiesOf(stage, NAMES),
    NAMES.map((name) => Array(3).fill(changed.includes(name) ? 2 : 1)),
  );
});

t.test('Reports: the comparison ends although one digest spans many pages of the leader', async (t) => {
  const stage = manyChannels(3);
  const site = stage.cluster.sites[2];
  const added = NAMES.flatMap((name) => [1, 2, 3, 4, 5].map((i) => `${name}.${i}`));
  publish(stage.crash(site).run().settle(), added);
  stage.boot(site).run().settle();
  t.strictSame(copiesOf(stage, added), Array(added.length).fill([1, 1, 1]));
});
