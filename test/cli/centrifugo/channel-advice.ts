/** Scenarios for the advice about channels, permissions and maps. */
import { ProxyBackend } from '../../adapters/centrifuge/proxy-backend.js';
import { sign } from '../../adapters/centrifuge/servers.js';
import type { Server } from './deployment.js';
import {
  DENIED,
  INVALID,
  OK,
  OPEN,
  outcomes,
  type Scenario,
  serverSideChannels,
  subscribeToMap,
  withKeys,
  withNamespaces,
} from './scenario.js';

const WRITABLE = { ...OPEN, allow_publish_for_client: true };
const MAP = { ...OPEN, subscription_type: 'map', map: { mode: 'recoverable', key_ttl: '1m' } };

async function subscribeWithToken(server: Server, user: string, channel: string): Promise<string> {
  return (await server.login(user)).outcome('subscribe', { channel, token: await sign({ sub: user, channel }) });
}

export async function startBackend(t, respond: ProxyBackend['respond']): Promise<(kind: string) => string> {
  const backend = await new ProxyBackend().listen();
  t.teardown(() => backend.close());
  backend.respond = respond;
  return (kind) => backend.options(kind)[`${kind}_proxy`];
}

const personalChannel = {
  config: withKeys({
    client: { subscribe_to_user_personal_channel: { enabled: true } },
    channel: { without_namespace: { ...OPEN, allow_user_limited_channels: true } },
  }),
  follow(m) {
    const [code] = m.quoted;
    m.editScript((source) => `${source}\n${code}\n`);
  },
  run: async (server) => [
    await serverSideChannels(server, { token: await sign({ sub: 'ann', channels: ['news'] }) }),
    await serverSideChannels(server, { token: await sign({ sub: '' }) }),
    await outcomes(await server.login('bob'), 'subscribe', ['#ann', 'dialog#ann,cy', '$staff', 'dialog#ann,bob', 'a']),
  ],
  expected: [['#ann', 'news'], [], [DENIED, DENIED, DENIED, OK, OK]],
} satisfies Scenario;

export const CHANNEL_ADVICE = {
  personalChannel,
  'personalChannel, in a script without other callbacks': {
    ...personalChannel,
    follow(m) {
      const [code] = m.quoted;
      m.editScript(() => code);
    },
  },
  personalChannelWithProxy: {
    async config(t) {
      const endpointOf = await startBackend(t, () => '{"result":{"user":"bob","channels":["me:#bob"]}}');
      const subscribe_to_user_personal_channel = { enabled: true, personal_channel_namespace: 'me' };
      const connect = { enabled: true, endpoint: endpointOf('connect'), timeout: '30s' };
      return withKeys({
        client: { subscribe_to_user_personal_channel, proxy: { connect } },
        channel: { namespaces: [{ name: 'me', allow_user_limited_channels: true }] },
      });
    },
    follow: (m) => m.requireMention('`me:#`'),
    run: async (server) => [
      await serverSideChannels(server, {}),
      await serverSideChannels(server, { token: await sign({ sub: 'ann', channels: ['me:#ann'] }) }),
    ],
    expected: [['me:#bob'], ['me:#ann']],
  },
  channelRegex: {
    config: withNamespaces({ name: 'room', ...WRITABLE, channel_regex: '^\\d+$' }, { name: 'news', ...WRITABLE }),
    follow(m) {
      const code = m.quoted[0].replace('PATTERN', '":%d+$"');
      for (const callback of ['on_subscribe', 'on_publish']) m.begin(callback, code);
    },
    async run(server) {
      const [client, channels] = [await server.login('ann'), ['room:1', 'room:x', 'news:x']];
      return [await outcomes(client, 'subscribe', channels), await outcomes(client, 'publish', channels, { data: 1 })];
    },
    expected: Array(2).fill([OK, INVALID, OK]),
  },
  dataFormat: {
    config: withKeys({
      channel: {
        publication_data_format: 'json_object',
        without_namespace: WRITABLE,
        namespaces: [{ name: 'raw', ...WRITABLE, publication_data_format: 'binary' }],
      },
    }),
    follow: (m) => m.begin('on_publish', m.quoted[0]),
    async run(server) {
      const [client, channels] = [await server.login('ann'), ['a', 'raw:a']];
      return [
        await outcomes(client, 'publish', channels, { data: { a: 1 } }),
        await outcomes(client, 'publish', channels, { data: [1] }),
      ];
    },
    expected: [
      [OK, OK],
      [INVALID, OK],
    ],
  },
  privatePrefix: {
    config: withKeys({ channel: { private_prefix: 'private-', without_namespace: OPEN } }),
    follow: (m) => m.begin('on_subscribe', m.quoted[0]),
    run: async (server) => [
      ...(await outcomes(await server.login('ann'), 'subscribe', ['private-a', 'privat'])),
      await subscribeWithToken(server, 'ann', 'private-a'),
    ],
    expected: [DENIED, OK, OK],
  },
  script: {
    config: withKeys({ channel: { private_prefix: '!', without_namespace: OPEN } }),
    follow: (m) => m.editScript((source) => source),
    run: async (server) => (await server.login('ann')).outcome('subscribe', { channel: 'a' }),
    expected: OK,
  },
  mapPresence: {
    config: withNamespaces(
      { name: 'board', ...MAP, map_clients_presence_channel_prefix: 'clients:' },
      { name: 'clients', ...MAP, subscription_type: 'map_clients' },
    ),
    follow(m) {
      m.requireMention('presence: true');
      m.settings.history[0].presence = true;
    },
    async run(server) {
      await subscribeToMap(server, 'board:a');
      const { result, error } = await server.call('presence_stats', { channel: 'board:a' });
      return result?.num_clients ?? `error ${error.code}`;
    },
    expected: 1,
    // Centrifugo lists the members in the other channel instead.
    onCentrifugo: 'error 108',
  },
  mapProxy: {
    async config(t) {
      const endpointOf = await startBackend(t, ({ body }) =>
        body.key === 'title' ? '{"error":{"code":103,"message":"permission denied"}}' : '{"result":{}}',
      );
      const board = { name: 'board', ...MAP, map: { ...MAP.map, publish_proxy_enabled: true } };
      const map_publish = { endpoint: endpointOf('map_publish'), timeout: '30s' };
      return withKeys({ channel: { proxy: { map_publish }, namespaces: [board] } });
    },
    follow(m) {
      m.requireMention('map.clients');
      m.settings.history[0].map.clients = ['set'];
      m.begin('on_publish', 'if request.key == "title" then return false, 103 end');
    },
    async run(server) {
      const map = await subscribeToMap(server, 'board:a');
      // Centrifugo 6.9.1 reports an error even for a write that its proxy has approved, so only the stored keys are compared.
      for (const key of ['note', 'title']) await map.publish(key, {}).catch(() => undefined);
      const { result } = await server.call('map_read_state', { channel: 'board:a', limit: -1 });
      return result.entries.map(({ key }) => key);
    },
    expected: ['note'],
  },
} satisfies Record<string, Scenario>;
