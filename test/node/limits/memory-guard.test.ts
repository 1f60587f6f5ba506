import { once } from 'node:events';
import { connect } from 'node:net';
import t, { type Test } from 'tap';
import { InboundBudget } from '../../../src/flow-control/inbound-budget.js';
import { OutboundBudget } from '../../../src/flow-control/outbound-budget.js';
import { createNodeFrom } from '../../../src/node/index.js';
import { guardMemory } from '../../../src/node/limits/memory-guard.js';
import { testClock } from '../../core/test-clock.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { Client, loadSettings, luaFolder, post, quietLog } from '../cluster.js';

const LIMIT = 256 * 2 ** 20;

async function start(t: Test, settings: Parameters<typeof loadSettings>[1]) {
  const reading = { limitBytes: LIMIT, usedBytes: LIMIT / 2, foreignBytes: 0 };
  const lines: { level: string; message: string }[] = [];
  const options = { log: quietLog(lines), processes: 1, memory: { read: () => reading } };
  const node = await createNodeFrom(loadSettings('node-1', settings), options);
  t.teardown(() => node.close());
  await node.ready;
  return { node, reading, logged: () => lines.map(({ message }) => message).join('\n') };
}

t.test('A node in a full container shrinks its history, refuses new clients and serves the others', async (t) => {
  const listener = { port: 0, bind: '127.0.0.1' };
  const healthPort = await claimPort();
  const { node, reading, logged } = await start(t, {
    api: { healthPort },
    historyBytes: 300_000,
    history: [{ channels: ['kept'], size: 100 }],
    servers: [
      { ...listener, entry: `${luaFolder}entry.websocket.lua` },
      { ...listener, protocol: 'socket', entry: `${luaFolder}entry.socket.lua` },
      { ...listener, protocol: 'centrifuge' },
    ],
  });
  const [webSocket, tcp, centrifugo] = node.addresses.clients;
  const get = async (url: string): Promise<string> => (await fetch(`http://${url}`)).text();
  const client = await Client.open(webSocket);
  await client.request({ op: 'subscribe', channel: 'live' });
  for (let i = 0; i < 6; i++) await post(node, '/v2/publish', { channel: 'kept', data: 'x'.repeat(45_000) });

  reading.usedBytes = LIMIT - 1000;
  await until(() => node.mesh.history.counts()!.entries === 2);
  await t.rejects(Client.open(webSocket), /503/);
  await t.rejects(Client.open(centrifugo, '/connection/websocket'), /503/);
  t.match(await get(`${webSocket}/sse?channel=live`), /This server is full/);
  await once(connect(Number(tcp.split(':')[1]), '127.0.0.1').resume(), 'close');
  await post(node, '/v2/publish', { channel: 'live', data: 'hello' });
  t.match(await client.text(), /hello/);
  t.strictSame(node.notReadyReasons(), []);
  t.equal(await get(`127.0.0.1:${healthPort}/readyz`), 'ready\n');

  const metrics = await get(`${node.addresses.api}/metrics`);
  t.match(metrics, /^lumesh_memory_pressure\S* 3$/m);
  t.match(metrics, /^lumesh_drops_total\S*connection_limit\S* 4$/m);
  t.match(await post(node, '/v2/nodes.list', {}), /memory is nearly full/);
  t.match(logged(), /memory is nearly full, so this node refuses/);
  t.notMatch(logged(), /does not fit/);

  reading.usedBytes = LIMIT / 2;
  await until(() => Client.open(webSocket).then(Boolean, () => false));
});

t.test('A node warns of a historyBytes that does not fit into its container', async (t) => {
  const { logged } = await start(t, { historyBytes: 200 * 2 ** 20 });
  t.match(logged(), /historyBytes does not fit into this node's memory; lower it to \d+ or less/);
});

for (const direction of ['output', 'input'])
  t.test(`guardMemory: growing ${direction} is checked each time, without waiting for the timer`, async (t) => {
    const { clock, pass } = testClock();
    const [outbound, unfinished] = [new OutboundBudget(LIMIT, clock), new InboundBudget()];
    const reading = { limitBytes: LIMIT, usedBytes: 0, foreignBytes: 0 };
    const components = {
      clock,
      unfinished,
      listeners: { outbound, count: () => 0 },
      mesh: { history: { allocatedBytes: 0, shrinkTo() {} } },
      config: { historyBytes: 0 },
      metrics: { gauge() {} },
      log: quietLog(),
      state: {},
    };
    t.teardown(guardMemory(components, { processes: 1, memory: { read: () => reading } }));
    const stepAfter = (usedShare: number, bytes = 2 ** 18): number => {
      pass(30_000);
      reading.usedBytes = LIMIT * usedShare;
      if (direction === 'output') outbound.recordWrite(bytes);
      else unfinished.update({ rejectPartial() {} }, bytes);
      return components.state.memory.step;
    };
    t.strictSame([stepAfter(0.95), stepAfter(0.5), stepAfter(0.95)], [3, 0, 3]);
    t.equal(stepAfter(0.5, 5000), 3, 'a small growth causes no reading');
  });
