/** Scenarios that ask the same questions about each namespace, so that an option cannot spread from one to another. */
import { sign } from '../../adapters/centrifuge/servers.js';
import { until } from '../../support/until.js';
import { startBackend } from './channel-advice.js';
import type { Server } from './deployment.js';
import { DENIED, OK, OPEN, outcomes, type Scenario, subscribeToMap, withKeys, withNamespaces } from './scenario.js';

const NOT_AVAILABLE = 'error 108';
const UNKNOWN_CHANNEL = 'error 102';
const WRITABLE = { ...OPEN, allow_publish_for_client: true };
const HISTORY = { ...OPEN, history_size: 10, history_ttl: '1m' };
const READABLE = { allow_history_for_subscriber: true, allow_presence_for_subscriber: true };

/** Starts proxies that refuse every request, each with its own error code. */
async function refusingProxies(t) {
  const endpointOf = await startBackend(t, ({ kind }) => `{"error":{"code":${kind},"message":"refused"}}`);
  return (code: number) => ({ endpoint: endpointOf(`${code}`), timeout: '30s' });
}

async function subscribeAndPublish(server: Server, user: string, channels: string[]): Promise<string[][]> {
  const client = await server.login(user);
  return [await outcomes(client, 'subscribe', channels), await outcomes(client, 'publish', channels, { data: {} })];
}

async function rpcOutcomes(server: Server, methods: string[]): Promise<string[]> {
  const client = await server.login('ann');
  const all: string[] = [];
  for (const method of methods) all.push(await client.outcome('rpc', { method, data: {} }));
  return all;
}

export const NAMESPACES = {
  'an RPC proxy that only namespaces use': {
    async config(t) {
      const proxy = await refusingProxies(t);
      const namespaces = [
        { name: 'shop', proxy_enabled: true },
        { name: 'pay', proxy_enabled: true, proxy_name: 'payments' },
        { name: 'off' },
      ];
      return withKeys({
        proxies: [{ name: 'payments', ...proxy(402) }],
        rpc: { proxy: proxy(401), namespace_boundary: '.', namespaces },
      });
    },
    run: (server) => rpcOutcomes(server, ['shop.buy', 'pay.now', 'off.a', 'plain', 'shop:buy']),
    expected: ['error 401', 'error 402', NOT_AVAILABLE, NOT_AVAILABLE, NOT_AVAILABLE],
  },
  'an RPC proxy that no namespace uses': {
    async config(t) {
      const proxy = (await refusingProxies(t))(401);
      return withKeys({ rpc: { proxy, without_namespace: { proxy_enabled: true }, namespaces: [{ name: 'off' }] } });
    },
    run: (server) => rpcOutcomes(server, ['plain', 'off:a', 'undefined:a']),
    expected: ['error 401', NOT_AVAILABLE, NOT_AVAILABLE],
    onCentrifugo: ['error 401', NOT_AVAILABLE, 'error 104'],
  },
  'the subscribe and publish proxies of each namespace': {
    async config(t) {
      const proxy = await refusingProxies(t);
      const asks = { subscribe_proxy_enabled: true, publish_proxy_enabled: true };
      return withKeys({
        proxies: [{ name: 'other', ...proxy(403) }],
        channel: {
          proxy: { subscribe: proxy(401), publish: proxy(402) },
          without_namespace: asks,
          namespaces: [
            { name: 'open', ...WRITABLE },
            { name: 'asks', ...WRITABLE, ...asks },
            { name: 'named', ...asks, subscribe_proxy_name: 'other', publish_proxy_name: 'other' },
            { name: 'closed' },
          ],
        },
      });
    },
    async run(server) {
      const channels = ['open:a', 'asks:a', 'named:a', 'closed:a', 'plain'];
      return [
        ...(await subscribeAndPublish(server, 'ann', channels)),
        ...(await subscribeAndPublish(server, '', channels)),
      ];
    },
    expected: [
      [OK, 'error 401', 'error 403', DENIED, 'error 401'],
      [OK, 'error 402', 'error 403', DENIED, 'error 402'],
      [DENIED, 'error 401', 'error 403', DENIED, 'error 401'],
      [DENIED, 'error 402', 'error 403', DENIED, 'error 402'],
    ],
  },
  'the meaning of "#" in each namespace': {
    async config(t) {
      const limited = { allow_user_limited_channels: true };
      const namespaces = [
        { name: 'asks', subscribe_proxy_enabled: true },
        { name: 'both', subscribe_proxy_enabled: true, ...limited },
        { name: 'me', ...limited },
      ];
      const subscribe = (await refusingProxies(t))(401);
      return withKeys({ channel: { proxy: { subscribe }, without_namespace: OPEN, namespaces } });
    },
    run: async (server) =>
      outcomes(await server.login('ann'), 'subscribe', [
        ...['asks:#ann', 'both:#ann', 'both:#bob'],
        ...['me:#bob,ann', 'me:#bob', 'me:a', '#general'],
      ]),
    expected: ['error 401', OK, DENIED, OK, DENIED, DENIED, OK],
  },
  'channels for several users, without other permissions': {
    config: withKeys({
      channel: {
        without_namespace: { allow_user_limited_channels: true },
        namespaces: [{ name: 'me', allow_user_limited_channels: true }, { name: 'closed' }],
      },
    }),
    async run(server) {
      const client = await server.login('7');
      return [
        await outcomes(client, 'subscribe', ['dialog#7', 'dialog#7,8', 'dialog#8,7', 'me:#6,7,8']),
        await outcomes(client, 'subscribe', ['dialog#77,8', 'dialog#8,77', 'dialog#7,8#9', 'closed:#7,8', 'dialog']),
      ];
    },
    expected: [Array(4).fill(OK), Array(5).fill(DENIED)],
  },
  'the subscription tokens of a namespace without the refresh proxy': {
    async config(t) {
      const sub_refresh = (await refusingProxies(t))(401);
      const namespaces = [{ name: 'server', sub_refresh_proxy_enabled: true }, { name: 'client' }];
      return withKeys({ channel: { proxy: { sub_refresh }, namespaces } });
    },
    async run(server) {
      const all: string[] = [];
      for (const channel of ['client:a', 'server:a']) {
        const client = await server.login('ann');
        const token = await sign({ sub: 'ann', channel, exp: Math.floor(Date.now() / 1000) + 600 });
        await client.call('subscribe', { channel, token });
        all.push(await client.outcome('sub_refresh', { channel, token }));
      }
      return all;
    },
    expected: [OK, 'close 3501'],
  },
  'open channels without a namespace beside closed and undefined namespaces': {
    config: withKeys({ channel: { without_namespace: WRITABLE, namespaces: [{ name: 'staff' }] } }),
    run: (server) => subscribeAndPublish(server, 'ann', ['news', 'staff:a', 'undefined:a']),
    expected: Array(2).fill([OK, DENIED, DENIED]),
    onCentrifugo: Array(2).fill([OK, DENIED, UNKNOWN_CHANNEL]),
  },
  'the refusal of undefined namespaces in a file without namespaces': {
    config: withKeys({ channel: { without_namespace: WRITABLE } }),
    run: (server) => subscribeAndPublish(server, 'ann', ['undefined:a']),
    expected: [[DENIED], [DENIED]],
    onCentrifugo: [[UNKNOWN_CHANNEL], [UNKNOWN_CHANNEL]],
  },
  'the refusal of a namespace that needs a subscription stream': {
    async config(t) {
      const subscribe_stream = (await refusingProxies(t))(401);
      subscribe_stream.endpoint = subscribe_stream.endpoint.replace(/^http:(.*)\/401$/, 'grpc:$1');
      const namespaces = [{ name: 'feed', ...WRITABLE, subscribe_stream_proxy_enabled: true }];
      return withKeys({ channel: { proxy: { subscribe_stream }, namespaces } });
    },
    run: async (server) => (await server.login('ann')).outcome('publish', { channel: 'feed:a', data: {} }),
    expected: DENIED,
    onCentrifugo: NOT_AVAILABLE,
  },
  'the namespaces that allow anonymous clients': {
    config: withKeys({
      client: { allow_anonymous_connect_without_token: true },
      channel: {
        namespaces: [
          { name: 'room', ...WRITABLE },
          { name: 'lobby', ...WRITABLE, allow_subscribe_for_anonymous: true, allow_publish_for_anonymous: true },
        ],
      },
    }),
    run: async (server) => [
      ...(await subscribeAndPublish(server, 'ann', ['room:a', 'lobby:a'])),
      ...(await subscribeAndPublish(server, '', ['room:a', 'lobby:a'])),
    ],
    expected: [...Array(2).fill([OK, OK]), ...Array(2).fill([DENIED, OK])],
  },
  'a map that anonymous clients cannot write beside a namespace in which they publish': {
    config: withNamespaces(
      { name: 'lobby', ...WRITABLE, allow_publish_for_anonymous: true },
      {
        name: 'board',
        ...OPEN,
        allow_subscribe_for_anonymous: true,
        subscription_type: 'map',
        map: { mode: 'recoverable', key_ttl: '1m', allow_publish_for_client: true },
      },
    ),
    async run(server) {
      for (const user of ['', 'ann']) {
        const map = await subscribeToMap(server, 'board:a', user);
        await map.publish(`by ${user}`, {}).catch(() => undefined);
      }
      const { result } = await server.call('map_read_state', { channel: 'board:a', limit: -1 });
      return result.entries.map(({ key }) => key);
    },
    expected: ['by ann'],
  },
  'the namespaces in which only subscribers publish': {
    config: withNamespaces(
      { name: 'chat', ...OPEN, allow_publish_for_subscriber: true },
      { name: 'wall', ...WRITABLE, allow_publish_for_subscriber: true },
      { name: 'news', ...OPEN },
    ),
    async run(server) {
      const client = await server.login('ann', { channels: ['chat:a', '$chat:a', 'news:a'] });
      return outcomes(client, 'publish', ['chat:a', 'chat:b', '$chat:a', '$chat:b', 'wall:a', 'news:a'], { data: {} });
    },
    expected: [OK, DENIED, OK, DENIED, OK, DENIED],
  },
  'a namespace without the history and presence of other channels': {
    config: withKeys({
      channel: {
        without_namespace: { ...HISTORY, ...READABLE, presence: true },
        namespaces: [{ name: 'courier', ...OPEN, ...READABLE, history_size: 0 }],
      },
    }),
    async run(server) {
      const channels = ['news', 'courier:1'];
      await server.call('broadcast', { channels, data: 'position' });
      const client = await server.login('ann', { channels });
      return [await outcomes(client, 'history', channels), await outcomes(client, 'presence', channels)];
    },
    expected: Array(2).fill([OK, NOT_AVAILABLE]),
  },
  'the namespaces whose subscribers read history and presence': {
    config: withNamespaces(
      { name: 'reads', ...HISTORY, presence: true, ...READABLE },
      { name: 'hidden', ...HISTORY, presence: true },
      { name: 'events', ...HISTORY, join_leave: true, allow_history_for_client: true, allow_presence_for_client: true },
    ),
    async run(server) {
      const channels = ['reads:a', 'hidden:a', '$events:a'];
      const [user, guest] = [await server.login('ann', { channels }), await server.login('', { channels })];
      return [
        await outcomes(user, 'history', channels),
        await outcomes(user, 'presence', channels),
        await outcomes(guest, 'history', channels),
      ];
    },
    expected: [
      [OK, DENIED, OK],
      [OK, DENIED, NOT_AVAILABLE],
      [DENIED, DENIED, DENIED],
    ],
  },
  'the recovery of each namespace': {
    config: withNamespaces(
      { name: 'forced', ...HISTORY, force_recovery: true },
      { name: 'allowed', ...HISTORY, allow_recovery: true },
      { name: 'reads', ...HISTORY, ...READABLE },
      { name: 'hidden', ...HISTORY },
    ),
    async run(server) {
      const channels = ['forced:a', 'allowed:a', 'reads:a', 'hidden:a'];
      await server.call('broadcast', { channels, data: 'earlier' });
      const all: number[][] = [];
      for (const recoverable of [false, true]) {
        const [client, counts] = [await server.login('ann'), [] as number[]];
        for (const channel of channels) {
          const { epoch } = (await server.call('history', { channel })).result;
          const reply = await client.call('subscribe', { channel, recoverable, recover: true, epoch });
          counts.push(JSON.parse(reply).subscribe.publications?.length ?? 0);
        }
        all.push(counts);
      }
      return all;
    },
    expected: [
      [1, 0, 0, 0],
      [1, 1, 1, 0],
    ],
  },
  'the hidden history of a namespace on /sse': {
    config: withNamespaces({ name: 'forced', ...HISTORY, force_recovery: true }, { name: 'hidden', ...HISTORY }),
    async run(server) {
      const token = await sign({ sub: 'ann' });
      await server.call('broadcast', { channels: ['forced:a', 'hidden:a'], data: 'earlier' });
      /** Returns the replayed messages and the resets that precede the `ready` event, or the status of an error. */
      const startOf = async (query: string, headers = {}) => {
        const response = await fetch(`http://${server.address}/sse?token=${token}&channel=${query}`, { headers });
        let text = '';
        for await (const chunk of response.body!) {
          text += Buffer.from(chunk);
          if (/event: ?ready/.test(text)) break;
        }
        return response.ok ? [...(text.match(/earlier|no_history/g) ?? [])].sort().join() : response.status;
      };
      return Promise.all([
        ...['forced:a&lastEventId=-5', 'hidden:a', 'hidden:a&lastEventId=-5', 'hidden:a&since=-5'].map((query) =>
          startOf(query),
        ),
        startOf('hidden:a', { 'last-event-id': '-5' }),
        startOf('hidden:a&since=-5', { 'last-event-id': 'malformed' }),
        startOf('hidden:a&channel=forced:a', { 'last-event-id': '-5,-5' }),
      ]);
    },
    expected: ['earlier', '', ...Array(4).fill('no_history'), 'earlier,no_history'],
    onCentrifugo: Array(7).fill(404),
  },
  'the namespace of a channel with a custom private prefix': {
    config: withKeys({
      channel: { private_prefix: 'private-', namespaces: [{ name: 'chat', ...WRITABLE, ...HISTORY, ...READABLE }] },
    }),
    async run(server) {
      const client = await server.login('ann', { channels: ['private-chat:a'] });
      return [
        await client.outcome('history', { channel: 'private-chat:a' }),
        ...(await outcomes(client, 'publish', ['private-chat:a', '$chat:a'], { data: {} })),
      ];
    },
    expected: [OK, OK, DENIED],
    onCentrifugo: [OK, OK, UNKNOWN_CHANNEL],
  },
  'the join events of each namespace': {
    config: withNamespaces(
      { name: 'silent', ...OPEN, ...READABLE, presence: true, force_push_join_leave: true },
      { name: 'hidden', ...OPEN, join_leave: true },
      { name: 'asked', ...OPEN, ...READABLE, join_leave: true },
      { name: 'forced', ...OPEN, join_leave: true, force_push_join_leave: true },
    ),
    async run(server) {
      const channels = ['silent:a', 'hidden:a', 'asked:a', 'forced:a'];
      const client = await server.login('ann');
      await outcomes(client, 'subscribe', channels, { join_leave: true });
      await outcomes(await server.login('bob'), 'subscribe', channels);
      const joins = () =>
        client.lines
          .filter((line) => line.includes('"join"') && line.includes('"bob"'))
          .map((line) => JSON.parse(line).push.channel);
      await until(() => joins().includes('asked:a') && joins().includes('forced:a'));
      return joins().sort();
    },
    expected: ['asked:a', 'forced:a'],
  },
  'maps on only the channels without a namespace': {
    config: withKeys({
      channel: {
        without_namespace: { ...OPEN, subscription_type: 'map', map: { mode: 'recoverable', key_ttl: '1m' } },
        namespaces: [{ name: 'chat', ...OPEN }],
      },
    }),
    run: async (server) => [
      (await subscribeToMap(server, 'board')).state,
      await (await server.login('ann')).outcome('subscribe', { channel: 'chat:a' }),
    ],
    expected: ['subscribed', OK],
  },
  'deltas on only the channels without a namespace': {
    config: withKeys({
      channel: {
        without_namespace: { ...OPEN, allowed_delta_types: ['fossil'] },
        namespaces: [{ name: 'chat', ...OPEN }],
      },
    }),
    async run(server) {
      const client = await server.login('ann');
      const hasDelta = async (channel: string) =>
        JSON.parse(await client.call('subscribe', { channel, delta: 'fossil' })).subscribe?.delta === true;
      return [await hasDelta('doc'), await hasDelta('chat:a')];
    },
    expected: [true, false],
  },
  'a file with the log level "warning"': {
    config: withKeys({ log: { level: 'warning' } }),
    run: async (server) => (await server.login('ann')).outcome('subscribe', { channel: 'a' }),
    expected: OK,
  },
} satisfies Record<string, Scenario>;
