/** Every API reports the publish calls that it refuses to traces, without their data. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { promisify } from 'node:util';
import { Metadata } from '@grpc/grpc-js';
import t from 'tap';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { Client, startNode } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

const users = [
  { username: 'admin', password: 'secret', roles: ['write'] },
  { username: 'shop', password: 'secret', roles: ['write'], channels: ['shop:*'] },
];
const servers = [
  { port: 0, bind: '127.0.0.1', protocol: 'pusher', apps: [{ id: 'app', key: 'key', secret: 'x'.repeat(32) }] },
];
const node = await startNode('node', { access: { users }, servers } as never);
const grpc = lumeshClient(node.addresses.grpc);
t.teardown(() => {
  grpc.close();
  return node.close();
});

const authorization = 'Bearer shop:secret';
const metadata = Metadata.fromHttp2Headers({ authorization });
const data = 'private';
const bytes = Buffer.from(data);

async function http(path: string, params: object | string, login = authorization) {
  const body = typeof params === 'string' ? params : JSON.stringify(params);
  const response = await fetch(`http://${node.addresses.api}${path}`, {
    method: 'POST',
    headers: { authorization: login },
    body,
  });
  return JSON.parse(await response.text());
}

async function pastEvents(channel: string) {
  const { id, past } = await http('/v2/traces.start', { channel, sinceSeconds: 600 }, 'Bearer admin:secret');
  await http('/v2/traces.stop', { id }, 'Bearer admin:secret');
  return past.events;
}

const publishers: Record<string, (channel: string) => Promise<unknown>> = {
  publish: (channel) => http('/v2/publish', { channel, data }),
  broadcast: (channel) => http('/v2/broadcast', { channels: [channel], data }),
  batch: (channel) => http('/v2/batch', { publishes: [{ channel, data }] }),
  map: (channel) => http('/v2/map.set', { channel, key: 'k', data }),
  version1: (channel) => http('/v1/mesh/publish', { c: channel, d: data }),
  centrifugo: (channel) => http('/api/publish', { channel, data }),
  grpcStream: (channel) => grpc.PublishStream(metadata).end({ channel, data: bytes }).toArray(),
  grpc: (channel) => promisify(grpc.Publish).call(grpc, { channel, data: bytes }, metadata).catch(String),
  async websocket(channel) {
    const client = await Client.open(node.addresses.api, '/ws/v2', { headers: { authorization } });
    await client.request({ jsonrpc: '2.0', id: 1, method: 'publish', params: { channel, data } });
    client.close();
  },
  async redis(channel) {
    const socket = connect(Number(node.addresses.redis!.split(':')[1]), '127.0.0.1');
    socket.resume().write(`AUTH shop secret\r\nPUBLISH ${channel} ${data}\r\nQUIT\r\n`);
    await once(socket, 'close');
  },
};

for (const [name, publish] of Object.entries(publishers))
  t.test(`Timeline: lists a forbidden publish once (${name})`, async (t) => {
    await publish(name);
    t.match(await pastEvents(name), [{ event: 'refusal', channel: name, text: /user shop may not use/ }]);
  });

t.test('Timeline: lists publish calls whose channel is unknown, and quotes neither data nor passwords', async (t) => {
  await http('/v2/publish', { channel: 'a', data }, 'Bearer shop:private');
  await http('/v2/publish', data);
  await http('/v2/history.read', data);
  await promisify(grpc.Publish).call(grpc, { channel: 'a', data: bytes }).catch(String);
  await (await fetch(`http://${node.addresses.clients[0]}/apps/app/events`, { method: 'POST', body: data })).text();
  const events = await pastEvents('any');
  t.strictSame(
    events.map(({ reason }) => reason),
    ['not_authorised', 'invalid_argument', 'not_authorised', 'not_authorised'],
  );
  t.match(events[0].text, /^possibly unrelated .* publish call from 127.0.0.1 refused: /);
  t.notMatch(JSON.stringify(events), /private/);
});

const unattributed: Record<string, () => Promise<unknown>> = {
  'Centrifugo data that is not JSON': () => http('/api/publish', `{"channel":"a","data":${data}}`),
  'Centrifugo broadcast without data': () => http('/api/broadcast', { channels: ['shop:1'] }),
  'wrong key for /api': () => http('/api', { method: 'publish', params: { channel: 'a', data } }, 'apikey private'),
  'WebSocket login': () => Client.open(node.addresses.api, '/ws/v2').catch(String),
  'oversized gRPC call': () =>
    promisify(grpc.Publish)
      .call(grpc, { channel: 'shop:1', data: Buffer.alloc(2 ** 21) }, metadata)
      .catch(String),
};

for (const [name, publish] of Object.entries(unattributed))
  t.test(`Timeline: lists a refused call as possibly unrelated (${name})`, async (t) => {
    const before = (await pastEvents('any')).length;
    await publish();
    await until(async () => (await pastEvents('any')).length > before);
    const added = (await pastEvents('any')).slice(before);
    t.equal(added.length, 1);
    t.match(added[0].text, /^possibly unrelated/);
    t.notMatch(added[0].text, data);
  });

t.test('Timeline: is refused to an API user with limited channels', async (t) => {
  t.match(await http('/v2/traces.start', { channel: 'shop:1', sinceSeconds: 60 }), { error: { code: 'forbidden' } });
});
