/** Shorthands for the clients and the server API of the nodes that `startMapServers` has started. */
import type { Test } from 'tap';
import { callApi } from './map-copy.js';
import { connect, sign } from './servers.js';

export async function mapCalls(nodes) {
  const token = await sign({ sub: 'ann' });
  const url = (node: number): string => `ws://${nodes[node].clients[0]}/connection/websocket`;
  const client = (t: Test, node: number) => connect(t, url(node), { token });
  const call = (method: string, request: object | string) => callApi(nodes[0].api, method, request);
  const set = async (channel: string, key: string, data: unknown, more = {}) =>
    (await call('map_publish', { channel, key, data, ...more })).result;
  const remove = async (channel: string, key: string) => (await call('map_remove', { channel, key })).result;
  const read = async (channel: string, more = {}) =>
    (await call('map_read_state', { channel, limit: -1, ...more })).result;
  const fill = (channel: string, count: number, data: unknown) =>
    call('batch', {
      commands: Array.from({ length: count }, (_, i) => ({ map_publish: { channel, key: `k${i}`, data } })),
      parallel: true,
    });
  return { token, url, client, call, set, remove, read, fill };
}
