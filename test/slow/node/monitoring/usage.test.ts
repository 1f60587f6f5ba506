/** Counts usage by channel group on two real nodes and a gateway. */
import t from 'tap';
import { createNodeFrom } from '../../../../src/node/index.js';
import { ZERO_MS } from '../../../../src/node/monitoring/usage/group-series.js';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { mergeMetrics } from '../../../../src/observability/merge-metrics.js';
import { createClock } from '../../../../src/runtime/clock.js';
import { Client, loadSettings, post, quietLog } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { currentTuning } from '../../../support/long-timeouts.js';
import { startNodeWithClock } from '../../../support/manual-clock.js';
import { until } from '../../../support/until.js';

const textOf = async (node: RunningNode) => (await fetch(`http://${node.addresses.api}/metrics`)).text();

/** Returns the publishes, bytes and deliveries of each group that has any, by its escaped label. */
function usageIn(text: string): Record<string, number[]> {
  const usage: Record<string, number[]> = {};
  const series =
    /^lumesh_channel_group_(publishes|published_bytes|deliveries)_total\{(?:node="[^"]*",)?group="(.*)"\} ([1-9]\d*)$/gm;
  for (const [, figure, group, value] of text.matchAll(series)) {
    usage[group] ??= [0, 0, 0];
    usage[group][['publishes', 'published_bytes', 'deliveries'].indexOf(figure)] += Number(value);
  }
  return usage;
}

t.test('Usage: each kind of write is counted once in the cluster', async (t) => {
  let skippedMs = 0;
  const nodes: RunningNode[] = [];
  t.teardown(() => Promise.all(nodes.map((node) => node.close())));
  for (const id of ['node-1', 'node-2', 'gateway']) {
    const real = createClock();
    // The clock skips the time during which new series are exported as 0.
    const clock = Object.assign(Object.create(real), { now: () => real.now() + skippedMs });
    const settings = loadSettings(id, {
      channelGroups: ['{group}:*', '{group}/*'],
      cluster: { seeds: nodes.slice(0, 1).map(({ addresses }) => addresses.peers) },
      ...(id === 'gateway'
        ? { node: { role: 'gateway' } }
        : { storage: { directory: temporaryDirectory(t), bootstrap: 2 } }),
      clients: { subscribe: ['plain:*', 'memory:*', 'durable:*'] },
      servers: [{ port: 0, bind: '127.0.0.1' }],
      history: [
        { channels: ['memory:*'], presence: true },
        { channels: ['durable:*'], durable: true, forward: [{ to: 'copies:jobs' }] },
        { channels: ['copies:*'], durable: true },
        { channels: ['map:*'], map: {} },
      ],
    });
    nodes.push(await createNodeFrom(settings, { log: quietLog(), clock, tuning: currentTuning() }));
  }
  await Promise.all(nodes.map(({ ready }) => ready));
  const gateway = nodes[2];
  const call = async (node: RunningNode, method: string, params: object) =>
    JSON.parse(await post(node, `/v2/${method}`, params));
  for (const node of nodes) {
    const client = await Client.open(node.addresses.clients[0]);
    t.teardown(() => client.close());
    for (const channel of ['plain:a', 'memory:a', 'durable:a']) {
      client.send({ op: 'subscribe', channel });
      t.match(await client.text(), /"success":true/);
    }
  }

  const data = 12345;
  for (const node of nodes.toReversed()) {
    for (const channel of ['plain:a', 'memory:a', 'durable:a'])
      t.notOk((await call(node, 'publish', { channel, data, idempotencyKey: 'once' })).error);
    await call(node, 'map.set', { channel: 'map:a', key: 'k', data, idempotencyKey: 'once' });
    await call(node, 'map.set', { channel: 'map:a', key: 'k', data, only: 'new' });
    t.ok((await call(node, 'publish', { channel: 'map:a', data })).error);
    const producer = { id: 'writer', epoch: 0, seq: 0 };
    const settings = { contentType: 'text/plain', format: 'text/plain', ttlSeconds: null, expiresAt: null };
    const write = (action, text: string) =>
      new Promise((resolve) => node.mesh.streams.write('stream/a', action, Buffer.from(text), resolve));
    await write({ op: 'create', settings, close: false }, '');
    await write({ op: 'append', format: 'text/plain', close: false, seq: null, producer }, 'abc');
  }
  await call(gateway, 'broadcast', { channels: ['many:a', 'many:b', 'lobby', 'a"\\{}:x'], data });
  await call(gateway, 'batch', { publishes: ['a', 'b', 'c'].map((name) => ({ channel: `batch:${name}`, data })) });
  await until(async () => (await call(gateway, 'history', { channel: 'copies:jobs' })).messages?.length === 1);

  await Promise.all(nodes.map(textOf));
  skippedMs = ZERO_MS;
  const merged = mergeMetrics(await Promise.all(nodes.map(async (node, i) => [`n${i}`, await textOf(node)] as const)));
  t.strictSame(usageIn(merged), {
    plain: [1, 5, 3],
    memory: [1, 5, 3],
    durable: [1, 5, 3],
    map: [1, 5, 0],
    stream: [1, 3, 0],
    many: [2, 10, 0],
    batch: [3, 15, 0],
    '(no group)': [1, 5, 0],
    'a\\"\\\\{}': [1, 5, 0],
  });
});

t.test('Usage: is off by default, and follows a reloaded setting', async (t) => {
  const { node, clock } = await startNodeWithClock(t);
  const publish = () => node.mesh.publish({ channel: 'acme:chat', data: Buffer.from('hi'), binary: false });
  const reload = (settings: object) => node.reload(loadSettings('node-1', settings));
  publish();
  t.notMatch(await textOf(node), /^lumesh_channel_group/m);
  reload({ channelGroups: ['{group}:*'] });
  publish();
  reload({ channelGroups: ['{group}:*'], drainSeconds: 0.001 });
  await textOf(node);
  await clock.advance(ZERO_MS);
  t.strictSame(usageIn(await textOf(node)), { acme: [1, 2, 0] });
  reload({});
  t.notMatch(await textOf(node), /^lumesh_channel_group/m);
});
