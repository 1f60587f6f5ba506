/** What the schema says of itself: which settings are live, and which of its defaults the core says as well. */
import t from 'tap';
import { applyReloadable, differences, settingsNeedingRestart } from '../../src/config/hot-reload.js';
import { type Config, schema } from '../../src/config/schema.js';
import { DEFAULTS } from '../../src/core/mesh-options.js';
import { memoryBounds } from '../../src/node/memory-limits.js';
import { meshSettings } from '../../src/node/mesh-settings.js';
import { DEFAULT_LIMITS } from '../../src/peer-transport/options.js';

const BEFORE = schema.parse({ lua: { redis: [{ name: 'a', password: 'one' }] } });

function changed(change: (config: Config) => void): string[] {
  const after = structuredClone(BEFORE);
  change(after);
  return settingsNeedingRestart(BEFORE, after);
}

t.test('a restart is needed for what the schema does not call live, and each setting is named', async (t) => {
  t.same(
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
  t.same(
    changed((config) => {
      config.cluster.ring.replicas = 5;
      config.servers[0].onSlow = 'drop';
      config.servers[0].options = [];
      config.lua.redis = [];
      config.cluster.seeds = ['a:1'];
    }),
    ['cluster.seeds', 'cluster.ring.replicas', 'servers.0.options', 'servers.0.slowConsumerPolicy', 'lua.redis'],
  );
});

t.test('a running node takes over exactly what needs no restart', async (t) => {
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
  t.same(applyReloadable(running, after), []);
  t.same(differences(BEFORE, running), ['cluster.secret', 'access.users', 'lua.redis.0.password', 'drainSeconds']);
  const expected = structuredClone(BEFORE);
  expected.drainSeconds = 1;
  expected.cluster.secret = 'new';
  expected.access.users = after.access.users;
  expected.lua.redis[0].password = 'two';
  t.same(running, expected);
  t.equal(running.lua.redis[0], redis, 'scripts hold this very object');
});

t.test('a webhook is signed with its new secret, wherever it stands in the list', async (t) => {
  const hooks = (...webhooks: object[]) => schema.parse({ presence: { webhooks } });
  const [one, two] = [{ url: 'http://one.example/' }, { url: 'http://two.example/', secret: 'old' }];
  const running = hooks(one, two);
  applyReloadable(running, hooks({ ...two, secret: 'new' }, one));
  t.same(running, hooks(one, { ...two, secret: 'new' }));
  t.same(settingsNeedingRestart(running, hooks(one, { ...two, secret: 'newer' })), []);
});

t.test(
  'a group that would break a rule with what waits for a restart stays as it is; the others are taken over',
  async (t) => {
    const running = schema.parse({ cluster: { bind: '0.0.0.0', secret: 'old' } });
    const after = schema.parse({ drainSeconds: 1 });
    t.match(applyReloadable(running, after), [{ path: 'cluster.secret' }]);
    t.equal(running.cluster.secret, 'old');
    t.equal(running.drainSeconds, 1);
  },
);

t.test('what is kept in memory follows from how much there is, unless the configuration says it', (t) => {
  const small = 256 * 2 ** 20;
  t.same(memoryBounds(schema.parse({}), small), { historyBytes: small / 4, waitingBytes: small / 4 });
  t.equal(memoryBounds(schema.parse({}), 2 ** 36).historyBytes, 2 ** 28);
  const given = { historyBytes: 2 ** 29, waitingBytes: 2 ** 30 };
  t.same(memoryBounds(schema.parse(given), small), given);
  t.end();
});

t.test('the core and the schema agree on the defaults that both must say', async (t) => {
  const config = schema.parse({});
  const { history, tuning } = meshSettings(config, memoryBounds(config, 2 ** 30));
  t.same(history, []);
  // What follows from the memory that there is.
  const { subscriptionBytes, ...said } = tuning ?? {};
  t.ok(subscriptionBytes);
  t.match(DEFAULTS, said);
  t.equal(DEFAULT_LIMITS.maxFrameBytes, config.cluster.maxFrameBytes);
});
