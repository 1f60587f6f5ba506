/**
 * Tests that scripts, backends and library subscribers are notified of possibly missed messages
 * (docs/reference/lua.md).
 */
import { EventEmitter, once } from 'node:events';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t, { type Test } from 'tap';
import type { DeepPartial } from '../../../../src/config/load.js';
import type { Config } from '../../../../src/config/schema.js';
import type { PublishResult } from '../../../../src/core/message/outcome.js';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { lumeshClient, subscribe } from '../../../api/grpc/lumesh-client.js';
import { embeddedNode } from '../../../library/embedded.js';
import { Client, startNode } from '../../../node/cluster.js';
import { FaultProxy } from '../../../processes/fault-proxy.js';
import { claimPorts } from '../../../support/ports.js';
import { until } from '../../../support/until.js';

const folder = t.testdir({
  'entry.lua': `
local listening = {}

function on_message(msg)
  local conn = mix.websocket()
  local err = conn:subscribe(msg.data)
  listening[conn:client_id()] = true
  conn:send(err or "subscribed")
end

function on_close(client_id)
  listening[client_id] = nil
end

function on_gap(channel)
  for client_id in pairs(listening) do mix.mesh.send(client_id, "gap: " .. tostring(channel)) end
end`,
});
const entry = join(folder, 'entry.lua');

/** Starts two nodes, each behind a fault-injecting proxy, and connects a client to the second node. */
async function twoNodes(t: Test, entry: string, history: DeepPartial<Config['history']> = []) {
  const [front, otherFront, ...ports] = await claimPorts(4);
  const proxies = [new FaultProxy(front, ports[0]), new FaultProxy(otherFront, ports[1])];
  await Promise.all(proxies.map((proxy) => proxy.open()));
  const nodes: RunningNode[] = [];
  for (const [i, { address }] of proxies.entries()) {
    const seeds = i === 0 ? [] : [proxies[0].address];
    const cluster = { port: ports[i], advertise: address, seeds, queueFrames: 256 };
    nodes.push(
      await startNode(`node-${i + 1}`, { cluster, history, servers: [{ port: 0, bind: '127.0.0.1', entry }] }),
    );
  }
  const client = await Client.open(nodes[1].addresses.clients[0]);
  t.teardown(async () => {
    client.close();
    await Promise.all(nodes.map((node) => node.close()));
    await Promise.all(proxies.map((proxy) => proxy.close()));
  });
  return { proxies, nodes, client };
}

/** Starts two nodes with a client that is subscribed to `room`. */
async function setUp(t: Test) {
  const parts = await twoNodes(t, entry);
  parts.client.send('room');
  t.equal(await parts.client.text(), 'subscribed');
  return parts;
}

/**
 * Subscribes a WebSocket backend to `room` and a matching pattern, and a gRPC backend to `room`. Returns readers for
 * their next events.
 */
async function backends(t: Test, node: RunningNode) {
  const webSocket = await Client.open(node.addresses.api, '/ws/v1');
  await webSocket.request({ m: 'mesh.subscribe', p: { c: ['room'] }, i: 1 });
  await webSocket.request({ m: 'mesh.psubscribe', p: { p: ['ro*'] }, i: 2 });
  const client = lumeshClient(node.addresses.grpc);
  const stream = subscribe(client, ['room']);
  stream.on('error', () => {});
  await once(stream, 'metadata');
  t.teardown(() => {
    webSocket.close();
    stream.cancel();
    client.close();
  });
  return {
    webSocket: async () => JSON.parse(await webSocket.text()),
    gRPC: async () => (await once(stream, 'data'))[0],
  };
}

/** Starts an embedded node behind its own proxy and subscribes it to `room`. Returns a promise of its first gap. */
async function ownNode(t: Test, proxies: FaultProxy[], history: DeepPartial<Config['history']>) {
  const [front, port] = await claimPorts(2);
  const proxy = new FaultProxy(front, port);
  await proxy.open();
  proxies.push(proxy);
  const cluster = { port, advertise: proxy.address, seeds: [proxies[0].address] };
  const program = await embeddedNode(t, { cluster, history });
  const gaps = new EventEmitter();
  const notified = once(gaps, 'gap').then(([channel]) => channel);
  await program.subscribe('room', () => {}, { onGap: (channel) => gaps.emit('gap', channel) });
  return { notified, program };
}

function publish(node: RunningNode, text: string): Promise<PublishResult> {
  return new Promise((resolve, reject) => {
    const refusal = node.mesh.publish({ channel: 'room', data: Buffer.from(text), binary: false }, {}, resolve);
    if (refusal !== null) reject(new Error(refusal.text));
  });
}

t.test('Gaps: on_gap receives the channel, in delivery order, when the peer queue overflows', async (t) => {
  const { nodes, client } = await setUp(t);
  const results = await Promise.all(Array.from({ length: 300 }, (_, i) => publish(nodes[0], String(i))));
  const confirmed = results.flatMap(({ unconfirmed }, i) => (unconfirmed.includes('node-2') ? [] : [String(i)]));
  t.equal(confirmed.length, 256);
  const texts: string[] = [];
  while (texts.length < 257) texts.push(await client.text());
  t.strictSame(texts, [...confirmed, 'gap: room']);
  await publish(nodes[0], 'after');
  t.equal(await client.text(), 'after');
  t.strictSame(client.rest(), []);
});

t.test(
  'Gaps: scripts and backends are notified when a partition heals, and on_gap also gets the channel',
  async (t) => {
    const { proxies, nodes, client } = await setUp(t);
    const notified = await backends(t, nodes[1]);
    for (const proxy of proxies) proxy.cut();
    await until(() => nodes.every(({ mesh }) => mesh.cluster.members().length === 0));
    t.strictSame(
      await publish(nodes[0], 'missed'),
      { kind: 'accepted', success: 0, fail: 0, unconfirmed: [] },
      'the result is complete because the peer was declared dead',
    );
    for (const proxy of proxies) proxy.heal();
    t.equal(await client.text(), 'gap: nil');
    t.strictSame(
      [await notified.webSocket(), await notified.webSocket()],
      [
        { e: 'gap', p: {} },
        { e: 'gap', p: { p: 'ro*' } },
      ],
    );
    t.match(await notified.gRPC(), { channel: '', pattern: '', gap: true });
    t.equal(await client.text(), 'gap: room');
    await until(async () => (await publish(nodes[0], 'after')).success > 0);
    t.equal(await client.text(), 'after');
    t.strictSame(client.rest(), []);
  },
);

t.test('Gaps: clients and backends are notified when missed messages are no longer in the history', async (t) => {
  const history = [{ channels: ['room'], size: 1 }];
  const { proxies, nodes, client } = await twoNodes(t, '', history);
  client.send('{"op":"subscribe","channel":"room","positions":true}');
  t.match(JSON.parse(await client.text()), { success: true });
  const notified = await backends(t, nodes[1]);
  const own = await ownNode(t, proxies, history);
  for (const proxy of proxies) proxy.cut();
  await until(() => nodes.every(({ mesh }) => mesh.cluster.members().length === 0));
  await until(() => own.program.members().length === 0);
  // The last 100 messages are retained briefly regardless of the history size.
  for (let left = 101; left > 0; left--) await publish(nodes[0], 'missed');
  await publish(nodes[0], 'kept');
  for (const proxy of proxies) proxy.heal();
  t.strictSame(JSON.parse(await client.text()), { op: 'gap', channel: 'room' });
  t.match(await notified.gRPC(), { channel: 'room', pattern: '', gap: true, began: null });
  t.equal(await own.notified, 'room');
  const gaps = [await notified.webSocket()];
  while (gaps.at(-1).p.p === undefined || gaps.at(-1).p.c === undefined) gaps.push(await notified.webSocket());
  // The pattern also gets a gap for the partition itself, because it may match channels without history.
  const ofAny = { e: 'gap', p: { p: 'ro*' } };
  t.strictSame(
    gaps.filter((gap) => !isDeepStrictEqual(gap, ofAny)),
    [
      { e: 'gap', p: { c: 'room' } },
      { e: 'gap', p: { p: 'ro*', c: 'room' } },
    ],
  );
});
