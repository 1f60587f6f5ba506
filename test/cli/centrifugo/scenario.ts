/** The form of a migration scenario, and the steps that several of them share. */
import type { Test } from 'tap';
import type { RawClient } from '../../adapters/centrifuge/proxy-backend.js';
import { connect, next, SECRET, sign } from '../../adapters/centrifuge/servers.js';
import { API_KEY, type Server } from './deployment.js';
import type { Migration } from './migration.js';

export interface Scenario {
  /** The Centrifugo configuration. A function can start the servers that it refers to. */
  readonly config: object | ((t: Test) => Promise<object>);
  /** Changes the converted settings as the advice says. */
  follow?(migration: Migration): void;
  /** For advice about the original file: returns the corrected file, which is converted instead. */
  correct?(config): object;
  readonly nodes?: number;
  run(...servers: Server[]): Promise<unknown>;
  /** The result of `run` on lumesh, and on Centrifugo 6.9.1 with the original file. */
  readonly expected: unknown;
  /** The result on Centrifugo, if it differs. */
  readonly onCentrifugo?: unknown;
}

export const configOf = async (t: Test, { config }: Scenario): Promise<object> =>
  typeof config === 'function' ? config(t) : config;

export const [OK, DENIED, INVALID] = ['ok', 'error 103', 'error 107'];
export const OPEN = { allow_subscribe_for_client: true };

/** Returns a configuration with keys. Clients may subscribe to channels without a namespace, unless `channel` is given. */
export const withKeys = ({ client = {}, ...rest }: Record<string, object> = {}) => ({
  http_api: { key: API_KEY },
  client: { token: { hmac_secret_key: SECRET }, ...client },
  channel: { without_namespace: OPEN },
  ...rest,
});

export const withNamespaces = (...namespaces: object[]) => withKeys({ channel: { namespaces } });

/** Sends the same command for each channel, one after another, and returns the outcomes. */
export async function outcomes(client: RawClient, method: string, channels: string[], more = {}): Promise<string[]> {
  const all: string[] = [];
  for (const channel of channels) all.push(await client.outcome(method, { channel, ...more }));
  return all;
}

/** Publishes through the API of one server, and returns the data that a subscriber on the other one receives. */
export async function delivery(subscribing: Server, publishing = subscribing): Promise<unknown> {
  const client = await subscribing.login('ann');
  await client.call('subscribe', { channel: 'news' });
  await publishing.call('publish', { channel: 'news', data: 'hello' });
  return JSON.parse(await client.line('"push"')).push.pub.data;
}

/** Returns the channels that a connect command subscribes the client to. */
export async function serverSideChannels(server: Server, request: object): Promise<string[]> {
  const { connect } = JSON.parse(await (await server.open()).call('connect', request));
  return Object.keys(connect.subs ?? {}).sort();
}

export async function subscribeToMap(server: Server, channel: string, user = 'ann') {
  const map = connect(server.t, server.url, { token: await sign({ sub: user }) }).newMapSubscription(channel);
  const settled = Promise.race([next(map, 'subscribed'), next(map, 'unsubscribed')]);
  map.subscribe();
  await settled;
  return map;
}
