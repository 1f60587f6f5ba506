/** The loads of limits/small-heap.test.ts that target the limits of maps. */
import { equal, match, ok } from 'node:assert';
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { repeatUntil, until } from '../../support/until.js';
import type { Target } from './loads.js';

export const MAP_RULES = [
  { channels: ['map.*'], map: { maxBytes: 4 * 2 ** 20 } },
  { channels: ['stored.*'], durable: true, map: {} },
];

const json = JSON.stringify;
const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));

/** Returns a function that pipelines calls on the WebSocket API, and resolves to their results or errors. */
async function connect(target: Target) {
  const socket = new WebSocket(`ws://${target.addresses.api}/ws/v2`);
  target.cleanups.push(() => socket.terminate());
  await once(socket, 'open');
  return (method: string, all: readonly object[]) =>
    new Promise<{ code?: string; message?: string; keys?: number }[]>((resolve, reject) => {
      const outcomes = [];
      let left = all.length;
      socket.removeAllListeners('close').on('close', (code) => reject(new Error(`closed during ${method}: ${code}`)));
      socket.removeAllListeners('message').on('message', (bytes) => {
        const { id, result, error } = JSON.parse(String(bytes));
        outcomes[id] = result ?? error.data;
        if (--left === 0) resolve(outcomes);
      });
      for (const [id, params] of all.entries()) socket.send(json({ jsonrpc: '2.0', method, params, id }));
    });
}

/** Returns the response to a subscribe on a new connection. The caller may retry if the node closes the connection. */
function subscribeToMap(
  target: Target,
  channel: string,
): Promise<{ success?: boolean; retry?: boolean; error?: string }> {
  const socket = new WebSocket(`ws://${target.addresses.clients[0]}`).on('error', () => {});
  target.cleanups.push(() => socket.terminate());
  socket.on('open', () => socket.send(json({ op: 'subscribe', channel, map: true })));
  return new Promise((resolve) => {
    socket.on('close', () => resolve({ retry: true }));
    socket.on('message', (bytes) => {
      const frame = JSON.parse(String(bytes));
      if (frame.op !== 'state') resolve(frame);
    });
  });
}

type Call = Awaited<ReturnType<typeof connect>>;

/** Sends batches of writes until one exceeds a limit, and returns that error's message. */
async function fill(call: Call, batch: (round: number) => object[]): Promise<string> {
  for (let round = 0; ; round++) {
    const full = (await call('map.set', batch(round))).find(({ code }) => code === 'map_full');
    if (full) return full.message!;
  }
}

/** Maps are never evicted, so a load clears those that it has filled. */
async function clear(call: Call, channels: readonly string[]): Promise<void> {
  for (let i = 0; i < channels.length; i += 1000)
    await call(
      'map.clear',
      channels.slice(i, i + 1000).map((channel) => ({ channel })),
    );
}

const fillMemory = (size: number, perBatch: number) => async (target: Target) => {
  const call = await connect(target);
  const channels: string[] = [];
  const message = await fill(call, () =>
    target.names(perBatch, 0, 'map.').map((channel) => {
      channels.push(channel);
      return { channel, key: 'k', data: 'x'.repeat(size) };
    }),
  );
  match(message, /historyBytes/);
  await clear(call, channels);
  await until(async () => (await call('map.set', [{ channel: channels[0], key: 'k', data: 1 }]))[0].code === undefined);
};

export const MAP_LOADS: Readonly<Record<string, (target: Target) => Promise<unknown>>> = {
  async 'a map with the most and the longest keys'(target) {
    const call = await connect(target);
    const [channel] = target.names(1, 0, 'map.');
    const write = (i: number, bytes: number) => ({ channel, key: `€${i}`.padEnd(bytes - 2, 'x'), data: '' });
    for (const { message } of await call('map.set', [write(0, 256), write(0, 500_000)])) match(message!, /255 bytes/);
    match(await fill(call, (round) => times(1000, (i) => write(1000 * round + i, 255))), /map\.maxKeys/);
    await clear(call, [channel]);
  },
  async 'a large map whose subscribers and readers never read'(target) {
    const call = await connect(target);
    const [channel] = target.names(1, 0, 'map.');
    const data = json('x'.repeat(4000));
    match(await fill(call, (round) => times(100, (i) => ({ channel, key: `${round}.${i}`, data }))), /map\.maxBytes/);
    /** Connects, and returns a function that sends the frames. */
    const stall = async (url: string, frames: readonly object[]) => {
      const socket = new WebSocket(`ws://${url}`).on('error', () => {});
      target.cleanups.push(() => socket.terminate());
      await once(socket, 'open');
      socket.pause();
      return () => {
        for (const frame of frames) socket.send(json(frame));
      };
    };
    const { clients, api } = target.addresses;
    const read = (id: number) => ({ jsonrpc: '2.0', method: 'map.get', params: { channel }, id });
    const commands = [
      { id: 1, connect: {} },
      { id: 2, subscribe: { channel, type: 1, phase: 2 } },
    ];
    // All clients connect first, because the node refuses handshakes while it is overloaded with subscribes.
    const senders = await Promise.all([
      ...times(100, () => stall(clients[0], Array(3).fill({ op: 'subscribe', channel, map: true }))),
      ...times(150, () => stall(`${clients[2]}/connection/websocket`, commands)),
      ...times(4, () => stall(`${api}/ws/v2`, times(50, read))),
    ]);
    await target.expectDrop('waiting_bytes', async () => {
      for (const send of senders) send();
    });
    // The subscribe waits behind those of the stalled clients, so it can time out on a slow machine.
    await repeatUntil(async () => {
      const { success, retry, error } = await subscribeToMap(target, channel);
      ok(success || retry, error);
      return success === true;
    });
    await clear(await connect(target), [channel]);
  },
  'large maps that fill the memory for maps': fillMemory(500_000, 4),
  'small maps that fill the memory for maps': fillMemory(1, 1000),
  async 'more durable maps than the cache of indexes holds'(target) {
    const call = await connect(target);
    const channels = target.names(200, 0, 'stored.');
    await until(async () => (await call('map.get', [{ channel: channels[0] }]))[0].keys === 0);
    // Together, the maps are larger than the heap.
    for (const channel of channels) {
      const [{ message }] = await call('map.set', [{ channel, key: 'k', data: 'x'.repeat(900_000) }]);
      equal(message, undefined);
    }
    const counts = await call(
      'map.get',
      channels.map((channel) => ({ channel, limit: 0 })),
    );
    ok(counts.every(({ keys, code }) => keys === 1 || code === 'not_ready'));
    ok(counts.some(({ keys }) => keys === 1));
  },
};
