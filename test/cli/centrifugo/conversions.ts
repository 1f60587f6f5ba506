/** Scenarios for settings that are converted without advice. */
import { sign } from '../../adapters/centrifuge/servers.js';
import { startBackend } from './channel-advice.js';
import { DENIED, OK, OPEN, outcomes, type Scenario, withKeys, withNamespaces } from './scenario.js';

const STORED = { history_size: 10, history_ttl: '1m', presence: true };

export const CONVERSIONS = {
  'a broadcast to 1,001 channels': {
    config: withKeys(),
    async run(server) {
      const client = await server.login('ann', { channels: ['user-1000'] });
      const channels = Array.from({ length: 1001 }, (_, i) => `user-${i}`);
      const { error } = await server.call('broadcast', { channels, data: 'hello' });
      return error ?? JSON.parse(await client.line('"push"')).push.pub.data;
    },
    expected: 'hello',
  },
  'a request of 2 MB': {
    config: withKeys(),
    run: (server) => server.call('publish', { channel: 'a', data: 'x'.repeat(2_000_000) }),
    expected: { result: {} },
  },
  'a member with 20 KB of info': {
    config: withNamespaces({ name: 'room', ...OPEN, presence: true }),
    run: async (server) =>
      (await server.login('ann', { info: 'x'.repeat(20_000) })).outcome('subscribe', { channel: 'room:a' }),
    expected: OK,
  },
  'history and presence without a subscription': {
    config: withNamespaces(
      { name: 'all', ...OPEN, ...STORED, allow_history_for_client: true, allow_presence_for_client: true },
      { name: 'past', ...OPEN, ...STORED, allow_history_for_client: true },
      { name: 'none', ...OPEN, ...STORED, allow_history_for_anonymous: true, allow_presence_for_subscriber: true },
    ),
    async run(server) {
      const [client, channels] = [await server.login('ann'), ['all:a', 'past:a', 'none:a']];
      return [await outcomes(client, 'history', channels), await outcomes(client, 'presence', channels)];
    },
    expected: [
      [OK, OK, DENIED],
      [OK, DENIED, DENIED],
    ],
  },
  'permissions of anonymous clients': {
    config: withNamespaces(
      ...[true, false].map((allow_history_for_anonymous, i) => ({
        name: `room${i}`,
        ...OPEN,
        ...STORED,
        allow_subscribe_for_anonymous: true,
        allow_history_for_client: true,
        allow_history_for_anonymous,
      })),
    ),
    async run(server) {
      const [client, channels] = [await server.login(''), ['room0:a', 'room1:a']];
      return [await outcomes(client, 'history', channels), await outcomes(client, 'subscribe', channels)];
    },
    expected: [
      [OK, DENIED],
      [OK, OK],
    ],
  },
  'guests watch and users comment': {
    config: withKeys({
      client: { allow_anonymous_connect_without_token: true },
      channel: { without_namespace: { ...OPEN, allow_subscribe_for_anonymous: true, allow_publish_for_client: true } },
    }),
    async run(server) {
      const guest = await server.open();
      await guest.call('connect');
      return Promise.all(
        [guest, await server.login('ann')].map(async (client) => [
          await client.outcome('subscribe', { channel: 'room' }),
          await client.outcome('publish', { channel: 'room', data: {} }),
        ]),
      );
    },
    expected: [
      [OK, DENIED],
      [OK, OK],
    ],
  },
  'the settings of a namespace on its private channels': {
    config: withNamespaces({ name: 'doc', allow_publish_for_client: true, allowed_delta_types: ['fossil'] }),
    async run(server) {
      const [client, channel] = [await server.login('ann'), '$doc:a'];
      const token = await sign({ sub: 'ann', channel });
      const { subscribe } = JSON.parse(await client.call('subscribe', { channel, token, delta: 'fossil' }));
      return [subscribe.delta, await client.outcome('publish', { channel, data: {} })];
    },
    expected: [true, OK],
  },
  'the headers of each proxy': {
    async config(t) {
      const endpointOf = await startBackend(t, ({ headers }) => {
        const data = ['authorization', 'x-shop', 'content-type'].map((name) => headers[name] ?? null);
        return JSON.stringify({ result: { user: 'ann', data } });
      });
      const proxy = (kind: string, static_headers: object) => ({
        endpoint: endpointOf(kind),
        timeout: '30s',
        http: { static_headers },
      });
      const connect = proxy('connect', { Authorization: 'Bearer none', 'X-Shop': 'a: b, c', 'Content-Type': 'a/b' });
      return withKeys({
        client: { proxy: { connect: { ...connect, enabled: true, http_headers: ['Authorization'] } } },
        rpc: {
          proxy: proxy('rpc', [{ key: 'Authorization', value: 'Bearer internal' }]),
          without_namespace: { proxy_enabled: true },
        },
      });
    },
    async run(server) {
      const client = await server.open(server.url, { authorization: 'Bearer of ann' });
      const { connect } = JSON.parse(await client.call('connect'));
      return [connect.data, JSON.parse(await client.call('rpc', { method: 'a', data: {} })).rpc.data];
    },
    expected: [
      ['Bearer of ann', 'a: b, c', 'application/json'],
      ['Bearer internal', null, 'application/json'],
    ],
  },
} satisfies Record<string, Scenario>;
