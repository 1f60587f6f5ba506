/** Applies `groupLimit` to the library, and checks the work that it must not delay or overwrite. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { MAX_RECORDED_CHANNELS } from '../../../../src/core/monitoring/publish-observer.js';
import { embeddedNode, failure } from '../../../library/embedded.js';
import { Client, startNode } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

const settings = { channelGroups: ['{group}:*'], groupLimit: { perSecond: 1 } };

t.test('groupLimit: the library rejects with group_limited', async (t) => {
  const history = [{ channels: ['*:map'], map: {} }, { channels: ['*:log'] }];
  const node = await embeddedNode(t, { ...settings, history });
  const calls = {
    publish: () => node.publish('publish:log', 'x'),
    history: () => node.history('history:log'),
    set: () => node.map.set('set:map', 'a', 'x'),
    get: () => node.map.get('get:map'),
  };
  for (const [group, call] of Object.entries(calls)) {
    const errors = await Promise.all(Array.from({ length: 20 }, () => failure(call())));
    t.equal(errors[0], null);
    t.match(errors.find(Boolean), { kind: 'group_limited', group, executed: false, retryAfter: Number });
  }
});

const SCRIPT = `
local deadlines = require("deadlines")("acme:deadlines", function() has_run = true end)
function on_message(msg)
  local is_set = msg.data == "set" and deadlines.set("due", 0) ~= nil
  mix.connection():send(mix.json_encode { is_set = is_set, has_run = has_run })
end`;

const entry = join(temporaryDirectory(t), 'app.lua');
writeFileSync(entry, SCRIPT);
const node = await startNode('node-1', {
  ...settings,
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [{ channels: ['acme:deadlines'], durable: true, map: {} }],
  servers: [{ port: 0, bind: '127.0.0.1', entry }],
});
t.teardown(() => node.close());
/** The time of the limits, which is paused unless a test advances it. */
let limitTime = 0;
const { groupLimit } = node.mesh;
groupLimit.deps = { ...groupLimit.deps, clock: { now: () => limitTime } };

t.test('groupLimit: limits setting a deadline, but not running it', async (t) => {
  const client = await Client.open(node.addresses.clients[0]);
  t.teardown(() => client.close());
  await until(
    () => new Promise((resolve) => node.mesh.unlimitedMaps.read('acme:deadlines', {}, ({ ok }) => resolve(ok))),
    'the map is available',
  );
  t.equal((await client.request('set')).is_set, true);
  t.equal((await client.request('set')).is_set, false);
  await until(async () => (await client.request('ask')).has_run, 'the deadline runs');
});

t.test('groupLimit: a large batch gets an error for each item, but few timeline records', async (t) => {
  const addFailure = t.capture(node.mesh.publishObserver.targets.records, 'addFailure');
  const publishes = Array.from({ length: 1000 }, (_, i) => ({ channel: `flood:${i}`, data: 1 }));
  const body = JSON.stringify({ publishes });
  const { results } = await (await fetch(`http://${node.addresses.api}/v2/batch`, { method: 'POST', body })).json();
  t.equal(results.filter(({ error }) => error?.group === 'flood').length, 999);
  t.strictSame(
    addFailure().map(({ args }) => args[1].channel),
    [...publishes.slice(1, MAX_RECORDED_CHANNELS + 1).map(({ channel }) => channel), ''],
  );
});

t.test(
  'groupLimit: operations share a refusal only within one pause, and its retry time is never too early',
  async (t) => {
    const refusalAfter = (ms: number) => {
      limitTime += ms;
      return groupLimit.take('shared:a') ?? groupLimit.take('shared:a');
    };
    const first = refusalAfter(0);
    t.equal(refusalAfter(49), first);
    t.not(refusalAfter(1000), first);
    t.equal(refusalAfter(999).limited.retryAfterSeconds, 0.05);
  },
);

t.test('groupLimit: new groups do not end the pause of another one', async (t) => {
  limitTime += 5000;
  for (const group of ['paused', 'x', 'y', 'z']) t.equal(groupLimit.take(`${group}:a`), null);
  t.match(groupLimit.take('paused:a'), { limited: { group: 'paused' } });
});
