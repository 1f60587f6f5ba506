/** The limits and timers of gRPC connections and streams that need many calls or real time. */
import { once } from 'node:events';
import { type ClientHttp2Session, constants } from 'node:http2';
import { connect } from 'node:net';
import grpc from '@grpc/grpc-js';
import t from 'tap';
import { RESET_LIMIT } from '../../../../src/api/grpc/connections.js';
import { lumeshClient } from '../../../api/grpc/lumesh-client.js';
import { closed, openSession, PUBLISH, SUBSCRIBE, startCall } from '../../../api/grpc/raw-calls.js';
import { live } from '../../../api/live.js';
import { startNode } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

/** Opens and cancels subscriptions, 50 at a time, until `count` are canceled or the node sends a GOAWAY. */
async function cancelSubscriptions(session: ClientHttp2Session, count: number): Promise<void> {
  for (let done = 0; done < count && !session.closed && !session.destroyed; done += 50) {
    const streams = Array.from({ length: 50 }, () => startCall(session, SUBSCRIBE));
    const ends = streams.map(closed);
    for (const stream of streams) stream.once('response', () => stream.close(constants.NGHTTP2_CANCEL));
    await Promise.all(ends);
  }
}

t.test('gRPC resets: a connection over the limit is reported and replaced, and keeps its open calls', async (t) => {
  const { api, mesh } = await live(t, { now: () => 0 });
  const session = await openSession(t, api);
  const goaways: number[] = [];
  session.on('goaway', (code) => goaways.push(code));
  const stream = startCall(session, SUBSCRIBE);
  await once(stream, 'response');
  await cancelSubscriptions(session, RESET_LIMIT.burst);
  t.strictSame(goaways, [], `accepts ${RESET_LIMIT.burst} resets`);
  await cancelSubscriptions(session, 500);
  t.equal(goaways[0], constants.NGHTTP2_NO_ERROR);
  t.match(mesh.warnings, [{ fields: { reason: 'grpc_resets', address: '127.0.0.1' } }]);
  t.equal(mesh.counted.get('drops_total/grpc_resets'), 1);
  mesh.publish({ channel: 'a', data: Buffer.from('later'), binary: false });
  t.match(String(await once(stream, 'data')), 'later');
});

t.test('gRPC limits: reports a connection that is full of streams, but not the loss of that connection', async (t) => {
  const { api, mesh } = await live(t);
  const session = await openSession(t, api);
  const subscribe = () => once(startCall(session, SUBSCRIBE), 'response');
  await Promise.all(Array.from({ length: 999 }, subscribe));
  t.strictSame(mesh.warnings, []);
  await subscribe();
  session.destroy();
  await until(() => api.connections().get('grpc') === 0);
  t.match(mesh.warnings, [{ fields: { reason: 'grpc_streams', address: '127.0.0.1' } }]);
});

t.test('gRPC keepalive: reports a silent client, and keeps the calls of a closing connection', async (t) => {
  const { api, mesh } = await live(t, { api: { grpcKeepAliveSeconds: 1, grpcKeepAliveTimeoutSeconds: 1 } });
  const session = await openSession(t, api);
  mesh.held = [];
  const call = startCall(session, PUBLISH);
  const trailers = once(call.resume(), 'trailers');
  await mesh.awaitPublishes(1);
  session.close();
  // This connection is younger, so its timeout follows the first connection's ping.
  const silent = connect(api.grpcPort, '127.0.0.1').on('error', () => {});
  silent.resume().write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0');
  await once(silent, 'close');
  t.match(mesh.warnings, [{ fields: { reason: 'silent_back_end', transport: 'grpc' } }]);
  mesh.held[0]();
  t.match(await trailers, { 0: { 'grpc-status': '0' } });
});

t.test('gRPC streams: an idle stream gets a position and heartbeats if it asks for them', async (t) => {
  const node = await startNode('node-1', { history: [{ channels: ['kept'], presence: true }] });
  const client = lumeshClient(node.addresses.grpc);
  t.teardown(() => {
    client.close();
    return node.close();
  });
  const take = (method: string, request: object, count: number) => client[method](request).take(count).toArray();
  const plain = client.Subscribe({ channels: ['kept'] }).on('error', () => {});
  await once(plain, 'metadata');
  const [messages, events] = await Promise.all([
    take('Subscribe', { channels: ['kept', 'other'], positions: true, heartbeatSeconds: 1 }, 2),
    take('FollowPresence', { channel: 'kept', heartbeatSeconds: 1 }, 2),
  ]);
  t.match(messages, [
    { channel: 'kept', began: { position: /:0$/, recovered: true } },
    { heartbeat: true, began: null },
  ]);
  t.match(events, [{ list: { members: [] }, heartbeat: false }, { heartbeat: true }]);

  await new Promise((resolve) => client.Publish({ channel: 'kept', data: Buffer.from('missed') }, resolve));
  const [resumed] = await take('Subscribe', { channels: ['kept'], since: { kept: messages[0].began.position } }, 1);
  t.equal(String(resumed.data), 'missed');
  t.equal(String((await once(plain, 'data'))[0].data), 'missed', 'other streams get only messages');

  const tooLong = { channel: 'kept', channels: ['kept'], heartbeatSeconds: 3601 };
  for (const method of ['Subscribe', 'FollowPresence'])
    await t.rejects(take(method, tooLong, 1), { code: grpc.status.INVALID_ARGUMENT, details: /at most 3600/ });
});
