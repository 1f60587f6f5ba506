/** Tests which settings can be reloaded, and that the schema's defaults match the core's. */

import t from 'tap';
import { applyReloadable, differences, settingsNeedingRestart } from '../../src/config/reload/hot-reload.js';
import { type Config, schema } from '../../src/config/schema.js';
import { HEAP_SHARES } from '../../src/core/heap-shares.js';
import { DEFAULTS } from '../../src/core/mesh-options.js';
import { memoryLimits, meshSettings } from '../../src/node/settings/mesh-settings.js';
import { DEFAULT_LIMITS } from '../../src/peer-transport/options.js';

const BEFORE = schema.parse({ lua: { redis: [{ name: 'a', password: 'one' }] } });

function changed(change: (config: Config) => void): string[] {
  const after = structuredClone(BEFORE);
  change(after);
  return settingsNeedingRestart(BEFORE, after);
}

t.test('settingsNeedingRestart: lists each changed setting that is not live', async (t) => {
  t.strictSame(
    changed((config) => {
      config.drainSeconds = 1;
      config.logging.level = 'debug';
      config.cluster.secret = 'new';
      config.access.metrics = 'users';
      config.access.users = schema.parse({ access: { users: [{ username: 'u' }] } }).access.users;
      config.lua.redis[0].password = 'two';
    }),
    [],
  );
  t.strictSame(
    changed((config) => {
      config.cluster.ring.replicas = 5;
      config.servers[0].slowConsumerPolicy = 'drop';
      config.servers[0].options = [];
      config.lua.redis = [];
      config.cluster.seeds = ['a:1'];
    }),
    ['cluster.seeds', 'cluster.ring.replicas', 'servers.0.options', 'servers.0.slowConsumerPolicy', 'lua.redis'],
  );
});

t.test(
  'differences: names an optional group that was added or removed, and the settings of one that changed',
  async (t) => {
    const [without, withMap, changedMap] = [undefined, {}, { maxKeys: 5 }].map((map) =>
      schema.parse({ history: [{ channels: ['a'], map }] }),
    );
    t.strictSame(differences(without, without), []);
    t.strictSame(differences(without, withMap), ['history.0.map']);
    t.strictSame(differences(withMap, without), ['history.0.map']);
    t.strictSame(differences(withMap, changedMap), ['history.0.map.maxKeys']);
  },
);

t.test('applyReloadable: applies only the live settings', async (t) => {
  const settings = {
    drainSeconds: 1,
    cluster: { secret: 'new', seeds: ['a:1'] },
    access: { users: [{ username: 'u', password: 'p' }] },
    lua: {
      cpuLimitMs: 5,
      redis: [
        { name: 'b', password: 'of b' },
        { name: 'a', password: 'two', db: 3 },
      ],
    },
  };
  const running = structuredClone(BEFORE);
  const [redis] = running.lua.redis;
  const after = schema.parse(settings);
  t.strictSame(applyReloadable(running, after), []);
  t.strictSame(differences(BEFORE, running), [
    'cluster.secret',
    'access.users',
    'lua.redis.0.password',
    'drainSeconds',
  ]);
  const expected = structuredClone(BEFORE);
  expected.drainSeconds = 1;
  expected.cluster.secret = 'new';
  expected.access.users = after.access.users;
  expected.lua.redis[0].password = 'two';
  t.strictSame(running, expected);
  t.equal(running.lua.redis[0], redis, 'the object that scripts reference is updated in place');
});

t.test("applyReloadable: updates a webhook's secret even if the list is reordered", async (t) => {
  const hooks = (...webhooks: object[]) => schema.parse({ presence: { webhooks } });
  const [one, two] = [{ url: 'http://one.example/' }, { url: 'http://two.example/', secret: 'old' }];
  const running = hooks(one, two);
  applyReloadable(running, hooks({ ...two, secret: 'new' }, one));
  t.strictSame(running, hooks(one, { ...two, secret: 'new' }));
  t.strictSame(settingsNeedingRestart(running, hooks(one, { ...two, secret: 'newer' })), []);
});

t.test('applyReloadable: skips a section that would become invalid and applies the others', async (t) => {
  const running = schema.parse({ cluster: { bind: '0.0.0.0', secret: 'old' } });
  const after = schema.parse({ drainSeconds: 1 });
  t.match(applyReloadable(running, after), [{ path: 'cluster.secret' }]);
  t.equal(running.cluster.secret, 'old');
  t.equal(running.drainSeconds, 1);
});

t.test('memoryBounds: derives limits from available memory unless they are configured', (t) => {
  const small = 256 * 2 ** 20;
  t.has(memoryLimits(schema.parse({}), small), { historyBytes: small / 4, maxBufferedBytes: small / 4 });
  t.equal(memoryLimits(schema.parse({}), 2 ** 36).historyBytes, 2 ** 28);
  const given = { historyBytes: 2 ** 29, maxBufferedBytes: 2 ** 30, webhookBytes: 2 ** 20 };
  t.strictSame(memoryLimits(schema.parse(given), small), given);
  t.end();
});

t.test('Heap budgets: their shares fit into the heap together', async (t) => {
  t.ok(Object.values(HEAP_SHARES).reduce((sum, share) => sum + share) <= 1);
});

t.test('schema: has the same defaults as the core', async (t) => {
  const config = schema.parse({});
  const { history, tuning } = meshSettings(config, memoryLimits(config, 2 ** 30));
  t.equal(history, undefined);
  // This limit is derived from available memory.
  const { subscriptionBytes, ...said } = tuning ?? {};
  t.ok(subscriptionBytes);
  t.match(DEFAULTS, said);
  t.equal(DEFAULT_LIMITS.maxFrameBytes, config.cluster.maxFrameBytes);
});

t.test('applyReloadable: validates only the sections that have changed', async (t) => {
  // Each validation reports the second rule once.
  const running = schema.parse({ history: [{ channels: ['*'] }, { channels: ['hidden'] }] });
  const after = structuredClone(running);
  t.strictSame(applyReloadable(running, after), []);
  after.logging.level = 'debug';
  t.match(applyReloadable(running, after), [{ path: 'history.1.channels.0' }]);
});
