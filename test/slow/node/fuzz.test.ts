/** Sends random bytes and messages to every port of a node while another node publishes to one of its clients. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import t from 'tap';
import { WebSocket } from 'ws';
import type { PublishResult } from '../../../src/core/message/outcome.js';
import { Client, luaFolder, post, startNode } from '../../node/cluster.js';
import fc from '../../support/property.js';
import { upgrade } from '../../support/raw-web-socket.js';
import { until } from '../../support/until.js';

const HEADS = [
  '',
  'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
  upgrade('/'),
  upgrade('/ws/v1'),
  'POST /v1/mesh/publish HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n',
  'POST /emulation HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n',
  '*2\r\n$10\r\nPSUBSCRIBE\r\n$100\r\n',
];

const portOf = (address: string) => Number(address.slice(address.lastIndexOf(':') + 1));

/** Writes bytes to a port and disconnects while the server is still processing them. */
async function sendRandom(port: number, head: string, rest: Uint8Array): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => {});
  await once(socket, 'connect');
  socket.write(head);
  socket.write(rest);
  for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
  socket.destroy();
}

/** Sends messages over a valid WebSocket connection and disconnects without a close frame. */
async function sendTo(url: string, messages: readonly (string | Uint8Array)[]): Promise<void> {
  const socket = new WebSocket(url);
  socket.on('error', () => {});
  await once(socket, 'open');
  for (const message of messages) socket.send(message);
  await new Promise(setImmediate);
  socket.terminate();
}

t.test(
  'Fuzzing: a node delivers every message under random input and retains no state of closed connections',
  async (t) => {
    const websocket = { port: 0, bind: '127.0.0.1', entry: `${luaFolder}entry.websocket.lua` };
    const socket = { port: 0, bind: '127.0.0.1', protocol: 'socket' as const, entry: `${luaFolder}entry.socket.lua` };
    const centrifuge = { port: 0, bind: '127.0.0.1', protocol: 'centrifuge' as const };
    const node = await startNode('fuzzed', { servers: [websocket, socket, centrifuge] });
    t.teardown(() => node.close());
    const other = await startNode('other', { servers: [], cluster: { seeds: [node.addresses.peers] } });
    t.teardown(() => other.close());
    const { clients, api, grpc, redis, peers } = node.addresses;
    const ports = [...clients, api, grpc, redis, peers].map(portOf);
    const client = await Client.open(clients[0]);
    await client.request({ op: 'subscribe', channel: 'steady' });

    const message = fc.oneof(
      fc.json({ maxDepth: 3 }),
      fc.string({ unit: 'binary', maxLength: 60 }),
      fc.uint8Array({ maxLength: 60 }),
      fc
        .record({
          op: fc.constantFrom('subscribe', 'unsubscribe', 'publish'),
          channel: fc.jsonValue(),
          data: fc.jsonValue(),
        })
        .map((request) => JSON.stringify(request)),
      fc
        .record({
          of: fc.constantFrom('subscribe', 'publish', 'history', 'rpc'),
          channel: fc.jsonValue(),
          data: fc.jsonValue(),
        })
        .map(({ of, ...request }) => JSON.stringify({ id: 2, [of]: request })),
      fc
        .record({
          m: fc.constantFrom('mesh.subscribe', 'mesh.psubscribe', 'queue.pop', 'mesh.publish'),
          p: fc.jsonValue(),
          i: fc.jsonValue(),
        })
        .map((request) => JSON.stringify(request)),
    );
    let published = 0;
    await fc.assert(
      fc.property(
        fc.constantFrom(...HEADS),
        fc.uint8Array({ minLength: 1, maxLength: 400 }),
        fc.array(message, { maxLength: 5 }),
        async (head, bytes, messages) => {
          const attack = [
            ...ports.map((port) => sendRandom(port, head, bytes)),
            sendTo(`ws://${clients[0]}/`, messages),
            sendTo(`ws://${clients[2]}/connection/websocket`, ['{"id":1,"connect":{}}', ...messages]),
            sendTo(`ws://${api}/ws/v1`, messages),
          ];
          const text = `steady ${published++}`;
          const result = await new Promise<PublishResult>((resolve) => {
            other.mesh.publish({ channel: 'steady', data: new TextEncoder().encode(text), binary: false }, {}, resolve);
          });
          await Promise.all(attack);
          return result.success === 1 && result.fail === 0 && (await client.text()) === text;
        },
      ),
      { numRuns: 60 },
    );

    const storedCount = async () => {
      const metrics = await (await fetch(`http://${api}/metrics`)).text();
      const sum = (name: string) =>
        [...metrics.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\d+)$`, 'gm'))].reduce(
          (all, [, n]) => all + Number(n),
          0,
        );
      return [
        sum('lumesh_connections'),
        sum('lumesh_api_connections'),
        sum('lumesh_subscriptions'),
        sum('lumesh_publishes_waiting'),
      ];
    };
    await until(async () => (await storedCount()).join() === '1,0,1,0', 'the node releases the closed connections');
    t.equal(node.mesh.notReadyReasons().length, 0);
    await until(() => other.mesh.counts().publishesWaiting === 0);
    client.close();
  },
);

const HALF = Buffer.alloc(60_000, 'x');
const MASKED = Buffer.from([0x82, 0xff, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
const HTTP2 = 'HTTP/2';

/** For each protocol, the port and the first bytes of a request larger than 60,000 bytes. */
const PREFIXES: readonly (readonly [port: string, ...bytes: (string | Uint8Array)[]])[] = [
  ['api', 'POST /v1/mesh/publish HTTP/1.1\r\nHost: localhost\r\nContent-Length: 65000\r\n\r\n'],
  ['api', HEADS[3], MASKED],
  ['redis', '*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$65000\r\n'],
  ['socket', 'publish c '],
  ['centrifuge', 'POST /emulation HTTP/1.1\r\nHost: localhost\r\nContent-Length: 65000\r\n\r\n'],
  ['grpc', HTTP2, 'Publish'],
  ['grpc', HTTP2, 'PublishStream'],
];

t.test('Inbound budget: evicts a partial request on any protocol when other requests need the memory', async (t) => {
  const client = { port: 0, bind: '127.0.0.1' };
  const socket = { ...client, protocol: 'socket' as const, entry: `${luaFolder}entry.socket.lua` };
  const servers = [socket, { ...client, protocol: 'centrifuge' as const }];
  const node = await startNode('full', { servers, maxBufferedBytes: 100_000 });
  t.teardown(() => node.close());
  const { clients, ...others } = node.addresses;
  const ports: Record<string, string> = { ...others, socket: clients[0], centrifuge: clients[1] };
  /** Sends a partial request. The returned `refused` promise resolves when the node rejects it. */
  const begin = async ([port, first, second]: (typeof PREFIXES)[number]): Promise<{ refused: Promise<unknown> }> => {
    if (first === HTTP2) {
      const session = connectHttp2(`http://${ports[port]}`).on('error', () => {});
      t.teardown(() => session.destroy());
      const headers = { ':method': 'POST', ':path': `/lumesh.v1.Lumesh/${second}`, 'content-type': 'application/grpc' };
      const stream = session.request(headers).on('error', () => {});
      stream.write(Buffer.concat([Buffer.from([0, 0, 1, 0, 0]), HALF]));
      return { refused: new Promise((resolve) => stream.resume().once('close', resolve)) };
    }
    const socket = connect(portOf(ports[port]), '127.0.0.1').on('error', () => {});
    t.teardown(() => socket.destroy());
    socket.write(first);
    if (second !== undefined) {
      await once(socket, 'data');
      socket.write(second);
    }
    socket.write(HALF);
    return { refused: new Promise((resolve) => socket.once('data', resolve).once('close', resolve)) };
  };
  let last = await begin(PREFIXES[0]);
  for (const prefix of [...PREFIXES.slice(1), PREFIXES[0]]) {
    const next = await begin(prefix);
    await last.refused;
    last = next;
  }
  t.match(
    await post(node, '/v1/mesh/publish', { c: 'c', d: String(HALF) }),
    '"E":null',
    'a complete request is served',
  );
  const metrics = await (await fetch(`http://${node.addresses.api}/metrics`)).text();
  t.match(metrics, `drops_total{reason="unfinished"} ${PREFIXES.length}\n`);
});
