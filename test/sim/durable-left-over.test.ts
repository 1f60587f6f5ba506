/** A node returns with a channel that the cluster no longer has. It erases deleted data, and saves lost data. */
import t from 'tap';
import { quietScenario } from '../../src/sim/durable/scenario.js';
import { DurableStage } from './durable-stage.js';

const tuning = { ...quietScenario().tuning, historyMetaTtlMs: 10_000 };

function write(stage, site, action) {
  const results = [];
  stage.turn(site, () => site.node.mesh.streams.write('chat', action, new Uint8Array(10), (one) => results.push(one)));
  stage.run(1000);
  return results[0].outcome;
}

for (const [name, ttlSeconds] of [
  ['deleted', 3600],
  ['expired', 5],
] as const)
  t.test(`A returning node erases a stream that was ${name} while it was away`, async (t) => {
    const stage = new DurableStage({ tuning });
    const [first, second, away] = stage.cluster.sites;
    const settings = { contentType: '', format: '', ttlSeconds, expiresAt: null };
    t.equal(write(stage, first, { op: 'create', settings, close: false }), 'written');
    stage.crash(away).run().settle();
    if (name === 'deleted') t.equal(write(stage, first, { op: 'delete' }), 'written');
    stage.crash(first, second).boot(first, second).run(60_000);
    t.notOk(first.disk.logs.has('stream chat'));
    t.ok(away.disk.logs.get('stream chat')!.entries.size > 0);
    stage.boot(away).settle();
    t.equal(away.disk.logs.get('stream chat')?.entries.size ?? 0, 0);
    t.strictSame(away.disk.setAside, []);
  });

t.test('A returning node saves a channel that the cluster lost because the other disks were reverted', async (t) => {
  const stage = new DurableStage({ tuning });
  const [first, second, away] = stage.cluster.sites;
  const snapshots = [first.disk.snapshot(), second.disk.snapshot()];
  t.equal(stage.publish(first), 0);
  stage.crash(first, second, away);
  for (const [i, { disk }] of [first, second].entries()) disk.restore(snapshots[i]);
  stage.boot(first, second).run().settle();
  stage.boot(away).run().settle();
  t.equal(away.disk.setAside.length, 1);
});
