import { once } from 'node:events';
import grpc from '@grpc/grpc-js';
import { service } from 'grpc-health-check';
import t, { type Test } from 'tap';
import type { Api } from '../../../src/api/api.js';
import { Arrivals } from '../../support/arrivals.js';
import { live } from '../live.js';
import { openSession } from './raw-calls.js';

const Health = grpc.makeGenericClientConstructor(service as grpc.ServiceDefinition, 'Health');
const PROXY = { 'x-forwarded-for': '192.0.2.1' };

/** Starts a `Watch`, and returns its statuses followed by the code with which it ends. */
function watch(t: Test, api: Api, headers = {}, name = 'lumesh.v1.Lumesh'): Arrivals<string> {
  const client = new Health(`127.0.0.1:${api.grpcPort}`, grpc.credentials.createInsecure());
  const call = client.Watch({ service: name }, grpc.Metadata.fromHttp2Headers(headers));
  t.teardown(() => {
    call.cancel();
    client.close();
  });
  const events = new Arrivals<string>();
  call.on('data', ({ status }) => events.push(status)).on('error', ({ code }) => events.push(grpc.status[code]));
  return events;
}

t.test('gRPC health: open and new Watch calls end while the node drains', async (t) => {
  const { api } = await live(t);
  const open = watch(t, api);
  t.equal(await open.next(), 'SERVING');
  api.drain();
  t.strictSame([await open.next(), await open.next()], ['NOT_SERVING', 'UNAVAILABLE']);
  const late = watch(t, api);
  t.strictSame([await late.next(), await late.next()], ['NOT_SERVING', 'UNAVAILABLE']);
});

t.test('gRPC health: a node that is not ready ends only the Watch calls that come through a proxy', async (t) => {
  const { api, mesh } = await live(t);
  const [direct, forwarded] = [watch(t, api), watch(t, api, PROXY)];
  t.strictSame([await direct.next(), await forwarded.next()], ['SERVING', 'SERVING']);
  mesh.reasons = ['joining'];
  const late = watch(t, api, PROXY);
  t.strictSame([await direct.next(), await forwarded.next()], ['NOT_SERVING', 'UNAVAILABLE']);
  t.strictSame([await late.next(), await late.next()], ['NOT_SERVING', 'UNAVAILABLE']);
  mesh.reasons = [];
  t.equal(await watch(t, api, PROXY).next(), 'SERVING');
  t.equal(await direct.next(), 'SERVING');
});

t.test('gRPC health: serves /readyz and /healthz over HTTP/2, subject to access.health', async (t) => {
  const statusOf = async (api: Api, path: string, headers = {}) => {
    const session = await openSession(t, api);
    const [response] = await once(session.request({ ':path': path, ...headers }), 'response');
    session.close();
    return response[':status'];
  };
  const { api, mesh } = await live(t);
  t.equal(await statusOf(api, '/readyz'), 200);
  mesh.reasons = ['joining'];
  t.equal(await statusOf(api, '/readyz', { ':method': 'HEAD' }), 503);
  t.equal(await statusOf(api, '/healthz'), 200);

  const users = ['metrics', 'publish'].map((role) => ({ username: role, password: 'secret', roles: [role] }));
  const guarded = await live(t, { users, metrics: 'users' });
  t.equal(await statusOf(guarded.api, '/readyz'), 401);
  t.equal(await statusOf(guarded.api, '/readyz', { authorization: 'Bearer publish:secret' }), 403);
  t.equal(await statusOf(guarded.api, '/readyz', { authorization: 'Bearer metrics:secret' }), 200);
});

t.test('gRPC health: Watch reports an unknown service', async (t) => {
  const { api } = await live(t);
  t.equal(await watch(t, api, {}, 'other').next(), 'SERVICE_UNKNOWN');
});
