/** A real node in virtual time with `clients.latestOnly`. Channels that start with `kept` have history. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { WebSocket } from 'ws';
import { createHandle } from '../../../../src/library/node-handle.js';
import { createNodeFrom } from '../../../../src/node/index.js';
import { APP, listener } from '../../../adapters/pusher/harness.js';
import { loadSettings, post, quietLog } from '../../../node/cluster.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { VirtualTime } from '../../devices/virtual-time.js';

/** Its `on_publish` skips the messages that are marked as hidden. */
const SCRIPT = `
  function on_message(msg)
    local conn, request = mix.websocket(), mix.json_decode(msg.data)
    local err
    if request.op == "subscribe" then err = conn:subscribe(request.channel, { positions = request.positions })
    elseif request.op == "psubscribe" then err = conn:psubscribe(request.channel)
    else err = conn:unsubscribe(request.channel) end
    conn:send(mix.json_encode({ op = request.op, id = conn:client_id(), error = err }))
  end
  function on_publish(channel, message)
    if not message.data:find('"hidden":true', 1, true) then return '{"formatted":true,' .. message.data:sub(2) end
  end`;

export async function startStage(t, intervalMs: number, { server = {}, ...more } = {}) {
  const entry = join(temporaryDirectory(t), 'entry.lua');
  writeFileSync(entry, SCRIPT);
  const local = { port: 0, bind: '127.0.0.1' };
  const options = [{ name: 'delta', value: true }];
  const settings = {
    history: [{ channels: ['kept*'], size: 1000 }],
    clients: { latestOnly: [{ channels: ['*'], intervalMs }] },
    servers: [
      listener(APP),
      { ...local, centrifuge: true, options },
      { ...local, entry, ...server },
      { ...local, protocol: 'tcp' },
    ],
    ...more,
  };
  const time = new VirtualTime();
  const log = [];
  const node = await createNodeFrom(loadSettings('node-1', settings), { log: quietLog(log) });
  t.teardown(() => time.end(node.close()));
  await time.wait(node.ready, Number.POSITIVE_INFINITY);
  const [, bundled, scripted, tcp] = node.addresses.clients;
  const library = createHandle(node, 1_000_000);

  /** Opens a WebSocket. `frames` receives each message as JSON, with the time of its arrival in `at`. */
  async function open(address: string, options = {}) {
    const socket = new WebSocket(`ws://${address}/`, options).on('error', () => {});
    t.teardown(() => socket.terminate());
    const frames = [];
    socket.on('message', (text) => frames.push({ ...JSON.parse(String(text)), at: time.now }));
    await time.wait(once(socket, 'open'));
    async function ask(request) {
      const from = frames.length;
      const response = () => frames.slice(from).find(({ op, error }) => op === request.op || error);
      socket.send(JSON.stringify(request));
      await time.until(response);
      return response();
    }
    return { socket, frames, ask, numbers: () => frames.flatMap(({ n }) => n ?? []) };
  }

  return {
    time,
    node,
    log,
    library,
    settings,
    addresses: { bundled, scripted, tcp },
    open,
    metrics: () => time.wait(fetch(`http://${node.addresses.api}/metrics`).then((response) => response.text())),
    /** Publishes `{ n }` for each number, within one interval. */
    publish: (channel: string, numbers: number[], fields = {}) =>
      time.wait(Promise.all(numbers.map((n) => library.publish(channel, JSON.stringify({ n, ...fields }))))),
    publishTagged: (channel: string, data: object, tags: object) =>
      time.wait(post(node, '/api/publish', { channel, data, tags })),
  };
}
