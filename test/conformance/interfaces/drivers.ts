/** Translates requests in the terms of API version 2 to each interface. A request that is refused rejects with `Refused`. */
import { once } from 'node:events';
import { promisify } from 'node:util';
import { Centrifuge } from 'centrifuge';
import type { Test } from 'tap';
import { WebSocket } from 'ws';
import { UNARY_METHODS } from '../../../src/api/grpc/unary-methods.js';
import type { LumeshNode } from '../../../src/index.js';
import { lumeshClient } from '../../api/grpc/lumesh-client.js';
import { Client } from '../../node/cluster.js';
import { openWith, tokenOf } from '../../node/tokens.js';

export class Refused extends Error {}

export interface SubscribeOptions {
  readonly since?: string;
  readonly consumer?: string;
  readonly map?: true;
}

export interface Driver {
  call(method: string, params: Record<string, unknown>): Promise<unknown>;
  /** Resolves when the subscription is in effect. `receive` gets the text of everything that arrives. */
  subscribe(channel: string, options: SubscribeOptions, receive: (text: string) => void): Promise<unknown>;
}

type Connect = (t: Test, node: LumeshNode) => Driver;

/** The script of the node's second listener. */
export const SCRIPT = `
  local access = require("access").enforce()
  function on_call(request) return request.method:upper() end
  function on_message(msg)
    local conn, request = mix.connection(), mix.json_decode(msg.data)
    local result, err, code, outcome
    if request.method then
      result, err, code, outcome = access.as_server(mix.api.call, request.method, request.params)
    else
      err = access.refusal(conn, "subscribe", request.channel) or conn:subscribe(request.channel, request.options)
    end
    conn:send(mix.json_encode({ id = request.id, result = result, error = err, code = code, outcome = outcome }))
  end`;

function refuse(reason: unknown): never {
  throw new Refused(reason instanceof Error ? reason.message : JSON.stringify(reason), { cause: reason });
}

/** Sends one JSON request on a new connection, and resolves with its response. */
async function exchange(t: Test, opening: Promise<Client>, request: object, receive?: (text: string) => void) {
  const client = await opening;
  t.teardown(() => client.close());
  client.socket.on('message', (data) => receive?.(String(data)));
  client.send({ ...request, id: 'request' });
  for (;;) {
    const response = JSON.parse(await client.text());
    if (response.id === 'request') return response.error ? refuse(response) : response;
  }
}

const apiSubscription = (channel: string, { since, ...options }: SubscribeOptions) => ({
  channels: [channel],
  since: since && { [channel]: since },
  ...options,
});

const http: Connect = (_, node) => {
  const call: Driver['call'] = async (method, params) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
    const result = await (await fetch(`http://${node.addresses.api}/v2/${method}`, request)).json();
    return result.error ? refuse(result.error) : result;
  };
  return { call, subscribe: (channel, options) => call('subscribe', apiSubscription(channel, options)) };
};

const webSocketApi: Connect = (t, node) => {
  const call = (method: string, params: object, receive?: (text: string) => void) =>
    exchange(t, Client.open(node.addresses.api, '/ws/v2'), { jsonrpc: '2.0', method, params }, receive);
  return {
    call,
    subscribe: (channel, options, receive) => call('subscribe', apiSubscription(channel, options), receive),
  };
};

const grpc: Connect = (t, node) => {
  const client = lumeshClient(node.addresses.grpc);
  t.teardown(() => client.close());
  const names = Object.entries({ ...UNARY_METHODS, Publish: { method: 'publish' } });
  return {
    async call(method, params) {
      const [name] = names.find(([, unary]) => unary.method === method) ?? refuse('no such call');
      const request = { key: params.idempotencyKey, ...params, data: Buffer.from(String(params.data)) };
      if (method === 'scripts.call') request.data = params.data;
      return promisify(client[name]).call(client, request).catch(refuse);
    },
    subscribe(channel, options, receive) {
      const stream = client.Subscribe(apiSubscription(channel, options));
      t.teardown(() => stream.on('error', () => {}).cancel());
      return once(
        stream.on('data', ({ data }) => receive(String(data))),
        'metadata',
      ).catch(refuse);
    },
  };
};

const lua: Connect = (t, node) => {
  const open = async () => Client.open(node.addresses.clients[1], `/?token=${await tokenOf('ann')}`);
  return {
    call: (method, params) => exchange(t, open(), { method, params }),
    subscribe: (channel, options, receive) => exchange(t, open(), { channel, options }, receive),
  };
};

const library: Connect = (_, node) => ({
  async call(method, { channel, stream, key, consumer, data, items, ...options }) {
    if (method === 'scripts.call') return node.callScript(options.method, data).catch(refuse);
    const [name, group] = method.replace('history.purge', 'purgeHistory').split('.').reverse();
    const owner = group === undefined ? node : node[group];
    if (owner?.[name] === undefined) refuse('no such function');
    return owner[name](...[channel, stream, key, consumer, data, items].filter(Boolean), options).catch(refuse);
  },
  subscribe: (channel, { map, ...options }, receive) =>
    map
      ? node.map.subscribe(channel, {
          onState: ({ entries }) => receive([...entries.values()].map((value) => value.text()).join()),
          onChange: ({ value }) => receive(value!.text()),
        })
      : node.subscribe(channel, (message) => receive(message.text()), options),
});

export function centrifuge(t: Test, node: LumeshNode, Library = Centrifuge): Driver {
  const url = `ws://${node.addresses.clients[0]}/connection/websocket`;
  const client = new Library(url, { getToken: () => tokenOf('ann'), websocket: WebSocket, timeout: 60_000 });
  t.teardown(() => client.disconnect());
  client.connect();
  const subscribe: Driver['subscribe'] = (channel, { since, consumer, map }, receive) => {
    const [epoch, offset] = since?.split(':') ?? [];
    const options = { since: since ? { epoch, offset: Number(offset) } : null, data: { 'lumesh.consumer': consumer } };
    const subscription = map ? client.newMapSubscription(channel) : client.newSubscription(channel, options);
    // A map subscription emits each change both as `publication` and as `update`.
    for (const event of map ? ['sync', 'update'] : ['publication'])
      subscription.on(event, (context) => receive(JSON.stringify(context)));
    subscription.subscribe();
    return subscription.ready().catch(refuse);
  };
  return {
    subscribe,
    async call(method, { channel, key, data, ...options }) {
      const send = {
        publish: () => client.publish(channel, JSON.parse(data)),
        history: () => client.history(channel, { limit: 10 }),
        presence: () => client.presence(channel),
        'map.set': () => client.mapPublish(channel, key, JSON.parse(data)),
      }[method];
      if (send === undefined || Object.keys(options).length > 0) refuse('the library cannot send this request');
      await subscribe(channel, method === 'map.set' ? { map: true } : {}, () => {});
      return send().catch(refuse);
    },
  };
}

const webSocket: Connect = (t, node) => {
  const open = async (map?: unknown) => {
    const client = await openWith(node, await tokenOf('ann'));
    if (map) client.send({ op: 'subscribe', channel: map, map: true });
    return client;
  };
  return {
    call: (method, params) =>
      exchange(t, open(method === 'map.set' && params.channel), { op: method.replace('map.', ''), ...params }),
    subscribe: (channel, options, receive) => exchange(t, open(), { op: 'subscribe', channel, ...options }, receive),
  };
};

const sse: Connect = (t, node) => ({
  async call(method, { stream }) {
    if (method !== 'streams.read') refuse('the protocol has no such request');
    const query = new URLSearchParams({ stream, token: await tokenOf('ann') });
    return (await fetch(`http://${node.addresses.clients[0]}/sse?${query}`)).text();
  },
  // SSE detects maps, so it has no option for them.
  async subscribe(channel, { map: _, ...options }, receive) {
    const query = new URLSearchParams({ channel, token: await tokenOf('ann'), ...options });
    const response = await fetch(`http://${node.addresses.clients[0]}/sse?${query}`);
    if (!response.ok) refuse(await response.text());
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    t.teardown(() => reader.cancel());
    const readUntil = async (isEnd: (text: string) => boolean): Promise<void> => {
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        receive(next.value);
        if (isEnd(next.value)) return;
      }
    };
    await readUntil((text) => text.includes('event: ready'));
    void readUntil(() => false);
  },
});

/** The keys are the column titles of docs/reference/interfaces.md. */
export const DRIVERS: Readonly<Record<string, Connect>> = {
  HTTP: http,
  'WebSocket API': webSocketApi,
  gRPC: grpc,
  Lua: lua,
  Library: library,
  'centrifuge-js': centrifuge,
  WebSocket: webSocket,
  SSE: sse,
};
