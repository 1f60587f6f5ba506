/** A script that was written when SSE refused maps may rely on that refusal. */
import t from 'tap';
import { scripted } from '../../adapters/centrifuge/servers.js';
import { post, startNode } from '../../node/cluster.js';

const SCRIPT = `
function on_sse() return true end
function on_publish(_, message) return (message.data:gsub("SECRET", "hidden")) end`;

const custom = scripted(t, SCRIPT, { protocol: 'websocket' });
const option = (value) => ({ options: [{ name: 'sse_maps', value }] });
const cases = [
  ['a custom script refuses them', custom, 400],
  [
    'a custom script beside a Centrifugo protocol refuses them',
    { ...custom, centrifuge: true, centrifugeEntry: 'lua/entry.centrifuge.lua' },
    400,
  ],
  ['sse_maps allows them', { ...custom, ...option(true) }, 200],
  ['sse_maps can refuse them with the bundled script', { port: 0, bind: '127.0.0.1', ...option(false) }, 400],
];
const servers = cases.map(([, server]) => server);
const node = await startNode('node-1', { servers, history: [{ channels: ['board'], map: {} }] });
t.teardown(() => node.close());
await post(node, '/v2/map.set', { channel: 'board', key: 'a', data: 'SECRET' });

for (const [i, [name, , status]] of cases.entries())
  t.test(`SSE maps: ${name}`, async (t) => {
    const response = await fetch(`http://${node.addresses.clients[i]}/sse?channel=board`);
    t.equal(response.status, status);
    if (response.ok) await response.body.cancel();
    else t.match(await response.text(), /board is a map.*sse_maps/);
  });
