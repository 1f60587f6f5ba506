/** Tests expiring connections that are refreshed with new tokens or through the backend's proxy endpoints. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Centrifuge } from 'centrifuge';
import t from 'tap';
import { WebSocket } from 'ws';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { stopWallClock } from '../wall-clock.js';
import { connect, connectBinary, next, SECRET, shipped, sign, subscribe, urlOf } from './servers.js';

t.test('Refresh: a client stays connected and subscribed by sending new tokens', async (t) => {
  const servers = [shipped({ token_hmac_secret: SECRET, client_publish: true })];
  const node = await startNode('node-1', { servers });
  t.teardown(() => node.close());
  const signed: string[] = [];
  // The client refreshes each token after its lifetime, which it measures with a timer.
  stopWallClock(t);
  const short = (channel?: string) => {
    signed.push(channel ?? 'connection');
    return sign({ sub: 'ann', channel, exp: Math.ceil(Date.now() / 1000) + 2 });
  };
  const client = connect(t, urlOf(node), { getToken: () => short() });
  const [subscription, got] = await subscribe(client, '$own', { getToken: () => short('$own') });
  let losses = 0;
  const lost = (): void => void losses++;
  client.on('connecting', lost).on('disconnected', lost).on('error', lost);
  subscription.on('subscribing', lost).on('unsubscribed', lost).on('error', lost);
  const times = (what: string) => signed.filter((one) => one === what).length;
  await until(() => times('connection') > 1 && times('$own') > 1);
  await client.publish('$own', 'still here');
  await until(() => got.length === 1);
  t.equal(losses, 0);
});

/** Sends a custom header, as a browser sends cookies. */
class WithHeader extends WebSocket {
  constructor(url: string, protocols?: string[]) {
    super(url, protocols, { headers: { 'x-shop': 'a' } });
  }
}

type ProxyRequest = Readonly<Record<string, string>> & { readonly data: unknown };

t.test('Proxy endpoints: a backend written for Centrifugo works unchanged', async (t) => {
  const advance = stopWallClock(t);
  const soon = () => Math.ceil(Date.now() / 1000) + 1;
  const endpoints: string[] = [];
  const proxyRequests: ProxyRequest[] = [];
  const handlers: Readonly<Record<string, (proxyRequest: ProxyRequest) => object>> = {
    connect: ({ data }) => ({
      result: { user: data, info: { name: 'Ann' }, data: { hi: [] }, expire_at: soon(), channels: ['all'] },
    }),
    refresh: () => ({
      result: { expired: endpoints.filter((what) => what === 'refresh').length > 1, expire_at: soon() },
    }),
    subscribe: ({ channel }) =>
      channel === 'no' ? { error: { code: 1000, message: 'not you' } } : { result: { expire_at: soon() } },
    sub_refresh: () => ({ result: {} }),
    publish: ({ data, user }) => ({ result: { data: { data, user } } }),
    rpc: ({ data }) => ({ result: { b64data: btoa(`{"got":${data}}`) } }),
  };
  const backend = createServer(async (request, response) => {
    const what = request.url?.slice(1) ?? '';
    let body = '';
    for await (const part of request) body += part;
    const proxyRequest = JSON.parse(body);
    endpoints.push(what);
    proxyRequests.push(proxyRequest);
    if (proxyRequest.method === 'fail') response.statusCode = 500;
    const isKnown = request.headers['x-shop'] === 'a' && typeof proxyRequest.client === 'string';
    response.end(JSON.stringify(isKnown ? handlers[what](proxyRequest) : {}));
  });
  await new Promise<void>((resolve) => backend.listen(0, '127.0.0.1', resolve));
  t.teardown(() => backend.close());
  const { port } = backend.address() as AddressInfo;
  const urls = Object.keys(handlers).map((what) => [`${what}_proxy`, `http://127.0.0.1:${port}/${what}`]);
  const options = { ...Object.fromEntries(urls), proxy_http_headers: 'Cookie, X-Shop', proxy_timeout: '30' };
  const servers = [shipped(options, { origins: ['https://shop.test'] })];
  const node = await startNode('node-1', { servers });
  t.teardown(() => node.close());

  const client = new Centrifuge(urlOf(node), { websocket: WithHeader, data: 'ann' });
  t.teardown(() => client.disconnect());
  client.connect();
  t.match(await next(client, 'connected'), { data: { hi: [] } });
  const ended = next(client, 'connecting');
  const [subscription, got] = await subscribe(client, 'yes');
  await subscription.publish('hello');
  await until(() => got.length === 1);
  t.strictSame(got, [{ data: 'hello', user: 'ann' }]);
  const refused = client.newSubscription('no');
  refused.subscribe();
  t.strictSame(await next(refused, 'unsubscribed'), { channel: 'no', code: 1000, reason: 'not you' });
  t.strictSame((await client.rpc('count', 1)).data, { got: 1 });
  await t.rejects(client.rpc('fail', 1), { code: 100 });
  advance(1);
  await until(() => endpoints.includes('refresh') && endpoints.includes('sub_refresh'), 'both have expired');
  t.match(proxyRequests[endpoints.indexOf('sub_refresh')], { user: 'ann', channel: 'yes' });
  t.strictSame((await client.rpc('count', 2)).data, { got: 2 }, 'the first refresh extends the connection');
  advance(1);
  t.match(await ended, { code: 3005 }, 'the connection expires after one refresh');
  // A reconnect would add requests between those of the next client.
  client.disconnect();

  const inProtobuf = connectBinary(t, urlOf(node), { websocket: WithHeader, data: Buffer.from('"bob"') });
  await inProtobuf.rpc('count', Buffer.from('{"a":1}'));
  t.match(proxyRequests.at(-1), { user: 'bob', data: { a: 1 } });
  const forged = '1,"user":"ann"';
  await inProtobuf.rpc('count', Buffer.from(forged));
  t.match(
    proxyRequests.at(-1),
    { user: 'bob', b64data: btoa(forged) },
    'a non-JSON payload cannot inject request fields',
  );
});
