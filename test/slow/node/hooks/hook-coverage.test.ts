/** A node warns if its presence or occupancy hooks miss events. */
import t from 'tap';
import { createNodeFrom } from '../../../../src/node/index.js';
import { scripted } from '../../../adapters/centrifuge/servers.js';
import { APP, listener } from '../../../adapters/pusher/harness.js';
import { loadSettings, post, quietLog } from '../../../node/cluster.js';
import { currentTuning, extendDeadlines } from '../../../support/long-timeouts.js';
import { claimPort } from '../../../support/ports.js';
import { until } from '../../../support/until.js';

t.after(extendDeadlines());

const webhooks = [{ url: `http://127.0.0.1:${await claimPort()}/` }];
const HOOKS = {
  servers: [scripted(t, 'function on_presence() end function on_occupancy() end'), listener({ ...APP, webhooks })],
  presence: { webhooks },
  occupancy: { channels: ['prices.*'], webhooks },
};
const LIBRARY = { onOccupancy: () => undefined };

async function start(t, id: string, settings, options = {}) {
  const lines: { level: string; message: string }[] = [];
  const log = quietLog(lines);
  const node = await createNodeFrom(loadSettings(id, settings), { ...options, log, tuning: currentTuning() });
  t.teardown(() => node.close());
  await node.ready;
  const logged = () => lines.map(({ message }) => message).filter((text) => /misses events|never runs/.test(text));
  const warnings = () => until(() => logged().length > 0).then(logged);
  return { node, warnings, gateway: { node: { role: 'gateway' }, cluster: { seeds: [node.addresses.peers] } } };
}

t.test('Hooks: a gateway names each hook that a full node lacks', async (t) => {
  const full = await start(t, 'full', { servers: [] });
  const warnings = await (await start(t, 'gateway', { ...HOOKS, ...full.gateway })).warnings();
  const pusher = ['channel_occupied', 'channel_vacated', 'member_added', 'member_removed'];
  const hooks = ['presence.webhooks', 'on_presence', 'occupancy.webhooks', 'on_occupancy', ...pusher];
  t.match(
    warnings,
    hooks.map((name) => new RegExp(`^(the )?${name} .*not configured on full;`)),
  );
  t.strictSame(JSON.parse(await post(full.node, '/v2/nodes.list', {})).nodes[1].warnings, warnings);
});

t.test('Hooks: an embedded gateway warns only about onOccupancy if the full nodes have its other hooks', async (t) => {
  const full = await start(t, 'full', HOOKS);
  await start(t, 'plain', { servers: [], ...full.gateway });
  const { warnings } = await start(t, 'embedded', { ...HOOKS, ...full.gateway }, LIBRARY);
  t.match(await warnings(), [/^onOccupancy misses events.* on full; set occupancy.webhooks/]);
});

t.test('Hooks: a node warns about an occupancy callback without channels', async (t) => {
  const { warnings } = await start(t, 'full', { servers: [] }, LIBRARY);
  t.match(await warnings(), [/^onOccupancy never runs, because occupancy.channels is empty/]);
});
