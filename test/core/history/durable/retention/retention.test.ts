/** Retention of durable channels under wrong clocks, changing rules and many empty channels. */
import t from 'tap';
import { DEFAULTS } from '../../../../../src/core/mesh-options.js';
import { statusOf } from '../../../../../src/sim/durable/durable-cluster.js';
import { quietScenario } from '../../../../../src/sim/durable/scenario.js';
import { DurableStage } from '../../../../sim/stages/durable-stage.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const YEAR_MS = 8760 * HOUR_MS;
/** Long waits are cheap if nodes rarely probe each other. */
const { tuning: FAST } = quietScenario();
const SLOW = { ...FAST, profile: 'wan', watchMs: 1000, canaryEveryMs: 60_000, healMs: 60_000 } as const;

const channel = (fields) => ({ name: 'orders', size: 100, ttlMs: HOUR_MS, isPurged: false, isLarge: false, ...fields });
const stored = (stage) => stage.cluster.sites.map(({ disk }) => disk.logs.get('orders')?.entries.size);

/** Restarts all nodes with this error on their clocks, after a real downtime. */
function restart(stage, errorMs, downtimeMs = 0) {
  const { sites } = stage.cluster;
  stage.crash(...sites).run(downtimeMs);
  for (const site of sites) stage.cluster.setClock(site, errorMs);
  return stage.boot(...sites).settle();
}

function call(stage, act) {
  const results = [];
  const [site] = stage.cluster.sites;
  stage.turn(site, () => act(site.node.mesh, (result) => results.push(result)));
  stage.sim.waitFor(() => (results.length > 0 ? null : 'the request has no result'));
  return results[0];
}

for (const nodes of [1, 3]) {
  for (const errorMs of [3 * YEAR_MS, -3 * YEAR_MS, 2 * HOUR_MS])
    t.test(`Retention: ${nodes} nodes keep their messages if all clocks start ${errorMs} ms wrong`, async (t) => {
      for (const isRestarted of [false, true]) {
        const stage = new DurableStage({ nodes, tuning: SLOW });
        const { sites } = stage.cluster;
        stage.publish(sites[0]);
        restart(stage, errorMs).run(2 * MINUTE_MS);
        stage.publish(sites[0]);
        if (isRestarted) restart(stage, 0);
        else for (const site of sites) stage.cluster.setClock(site, 0);
        t.strictSame(stage.run(nodes === 1 ? 35 * MINUTE_MS : MINUTE_MS).read(sites[0]), [0, 1]);
        if (nodes === 1) t.strictSame(stage.run(26 * MINUTE_MS).read(sites[0]), [], 'they still expire');
      }
    });

  t.test(`Retention: a short outage of ${nodes} nodes counts at once`, async (t) => {
    const stage = new DurableStage({ nodes, channels: [channel({ ttlMs: MINUTE_MS })] });
    const [site] = stage.cluster.sites;
    stage.publish(site);
    t.strictSame(restart(stage, 0, 31_000).read(site), [0]);
    t.strictSame(restart(stage, 0, 31_000).read(site), []);
  });
}

t.test('Retention: a long outage counts after 30 minutes, and only for the messages before it', async (t) => {
  const stage = new DurableStage({ nodes: 1, tuning: SLOW });
  const [site] = stage.cluster.sites;
  stage.publish(site);
  restart(stage, 0, 3 * HOUR_MS).publish(site);
  t.match(statusOf(site.node).warnings, [{ reason: 'downtime', text: /3 hours/ }]);
  t.strictSame(stage.run(29 * MINUTE_MS).read(site), [0, 1]);
  t.strictSame(stored(stage.run(2 * MINUTE_MS)), [1], 'the message is removed without a read');
  t.strictSame(statusOf(site.node).warnings, []);
});

t.test('Retention: the downtime of one node counts as far as the others were running', async (t) => {
  const stage = new DurableStage({ tuning: SLOW, channels: [channel({ ttlMs: 8 * MINUTE_MS })] });
  const [leader, other] = stage.replicas;
  stage.publish(leader);
  stage.crash(leader).run(6 * MINUTE_MS);
  stage.cluster.setClock(leader, 2 * HOUR_MS);
  t.strictSame(stage.boot(leader).settle().read(other), [0]);
  t.strictSame(stage.run(2 * MINUTE_MS).read(other), []);
});

t.test('Retention: idle channels outside the cache expire message by message', async (t) => {
  const tuning = { ...FAST, durableCacheChannels: 0, historyMetaTtlMs: 5000 };
  const stage = new DurableStage({ tuning, channels: [channel({ ttlMs: 20_000 })] });
  const [site] = stage.cluster.sites;
  stage.publish(site);
  stage.run(10_000).publish(site);
  t.strictSame(stored(stage.run(8000)), [2, 2, 2]);
  t.strictSame(stored(stage.run(6000)), [1, 1, 1]);
  t.strictSame(stored(stage.run(15_000)), [undefined, undefined, undefined]);
});

t.test('Retention: a channel that is never quiet keeps messages beyond its size only for retries', async (t) => {
  const stage = new DurableStage({ channels: [channel({ size: 2 })] });
  const [site] = stage.cluster.sites;
  const intervalMs = DEFAULTS.publishTimeoutMs;
  for (let i = 0; i < 30; i++) stage.run(intervalMs).publish(site);
  for (const count of stored(stage)) t.ok(count > 2 && count <= 6, `a replica has ${count} of 30 messages`);
  t.strictSame(stage.end(), []);
});

t.test('Retention: channels that never had a message expire after historyMetaTtlMs, whatever their TTL', async (t) => {
  const tuning = { ...FAST, historyMetaTtlMs: 5000 };
  const stage = new DurableStage({ tuning, channels: [channel({ ttlMs: 168 * HOUR_MS })] });
  t.strictSame(stage.read(stage.cluster.sites[0]), []);
  t.strictSame(stored(stage.run(3000)), [0, 0, 0]);
  t.strictSame(stored(stage.run(6000)), [undefined, undefined, undefined]);
});

t.test('Retention: unused empty channels expire early if there are too many', async (t) => {
  const stage = new DurableStage({ nodes: 1, tuning: { ...FAST, durableEmptyChannels: 20, durableCacheChannels: 4 } });
  const [site] = stage.cluster.sites;
  site.history = [{ channels: ['*'], size: 10, ttlMs: 168 * HOUR_MS, durable: true }];
  restart(stage, 0);
  const subscriber = { id: 'client', onMessage: () => true };
  call(stage, (mesh, done) => mesh.subscriptions.subscribe(subscriber, 'subscribed', done));
  stage.publish(site);
  for (let i = 0; i < 60; i++) call(stage, (mesh, done) => mesh.history.read(`empty.${i}`, {}, done));
  stage.run(30_000);
  t.ok(site.disk.logs.size <= 22, `${site.disk.logs.size} channels remain`);
  t.ok(site.disk.logs.has('subscribed') && site.disk.logs.has('orders'));
});

for (const [cause, bypass] of [
  [
    'ran without its data directory',
    (stage, site) => {
      stage.crash(site);
      site.disk.wasBypassed = true;
    },
  ],
  [
    'ran without the durable rule',
    (stage, site) => {
      site.history = [];
      restart(stage, 0);
      delete site.history;
    },
  ],
])
  t.test(`Recovery: an old position is rejected after a node ${cause}, and the messages stay`, async (t) => {
    const stage = new DurableStage({ nodes: 1 });
    const [site] = stage.cluster.sites;
    const read = (since) => call(stage, (mesh, done) => mesh.history.read('orders', { since }, done));
    stage.publish(site);
    const before = read().position;
    stage.cluster.rosters.mayReset = () => true;
    bypass(stage, site);
    restart(stage, 0);
    t.match(read(before), { recovered: false, reason: 'unknown_epoch' });
    const { position, messages } = read();
    t.equal(messages.length, 1);
    restart(stage, 0);
    t.match(read(position), { recovered: true }, 'a new position is recoverable');
  });

t.test('Retention: a drift of the clock that was not saved before a crash does not count as downtime', async (t) => {
  const stage = new DurableStage({ nodes: 1, channels: [channel({ ttlMs: MINUTE_MS })] });
  const [site] = stage.cluster.sites;
  const { time } = stage.sim;
  const expiresAt = time.now + MINUTE_MS;
  stage.publish(site);
  stage.cluster.setClock(site, 900);
  restart(stage, 900);
  t.strictSame(stage.run(expiresAt - 100 - time.now).read(site), [0]);
});
