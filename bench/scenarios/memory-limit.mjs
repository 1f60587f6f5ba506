/** Loads that fill a container's memory. Each node has default settings and starts with a full history. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { RawClient, textFrame } from '../clients/websocket.mjs';
import { higher, lower } from '../lib/measure.mjs';
import { limitMemory } from '../lib/memory-limit.mjs';
import { killAll } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { startLumesh } from '../systems/lumesh.mjs';

const STALLED_CLIENTS = fileURLToPath(new URL('../clients/stalled.py', import.meta.url));
const PAYLOAD = Buffer.alloc(1000, 'x');
const HISTORY = '[{channels: ["kept.*", "user.*"], size: 100, ttlSeconds: 3600}]';
/** This many messages per MiB of the container exceed the default `historyBytes`. */
const MESSAGES_PER_MIB = 275;
const MESSAGES_PER_CHANNEL = 10;
const BATCH = 100;
const LOAD_SECONDS = 25;

async function publishAll(publisher, channels, payload = PAYLOAD) {
  const expected = publisher.answered + channels.length;
  for (const channel of channels) publisher.publish(channel, payload);
  publisher.flush();
  await new Promise((resolve) => {
    publisher.onAnswer = () => publisher.answered === expected && resolve();
  });
}

/** Writes to the channels in turn, so that every page of the history holds messages of many channels. */
async function fillHistory(system, messages) {
  const publisher = await system.publisher();
  const channels = Math.ceil(messages / MESSAGES_PER_CHANNEL);
  for (let sent = 0; sent < messages; sent += BATCH)
    await publishAll(
      publisher,
      Array.from({ length: BATCH }, (_, i) => `kept.${(sent + i) % channels}`),
    );
  publisher.close();
}

class Clients {
  open = new Set();
  attempts = 0;
  /** It stays 0 if another limit, such as that of open files, ends the load. */
  refused = 0;

  constructor(system) {
    this.system = system;
  }

  /** Tries to add a client to `channel`, or to its own channel. */
  async add(node, channel) {
    const number = this.attempts++;
    const client = await RawClient.open(this.system.address(node)).catch((error) => {
      if (error.message.includes('no memory')) this.refused++;
      return null;
    });
    if (client === null) return;
    try {
      await this.system.subscribe(client, channel ?? `user.${number}`);
    } catch {
      return client.close();
    }
    client.onMessage = () => {};
    client.onClose = () => this.open.delete(client);
    this.open.add(client);
  }

  /** Adds clients until there are `count`, or until the nodes have refused all of them for three seconds. */
  async growTo(count, { nodes = 1, channel, batch = BATCH } = {}) {
    for (let refusals = 0; this.open.size < count && refusals < 6;) {
      const before = this.open.size;
      const length = Math.min(batch, count - before);
      await Promise.all(Array.from({ length }, (_, i) => this.add(i % nodes, channel)));
      refusals = this.open.size > before ? 0 : refusals + 1;
      if (refusals > 0) await sleep(500);
    }
  }

  close() {
    for (const client of this.open) client.close();
  }
}

const connect = (_system, clients) => clients.growTo(Number.POSITIVE_INFINITY);

async function reconnect(system, clients) {
  await connect(system, clients);
  const before = clients.open.size;
  clients.close();
  await sleep(2000);
  await clients.growTo(before);
  return { returned: (100 * clients.open.size) / before };
}

async function stall(system, clients) {
  await clients.growTo(2750, { channel: 'room' });
  const stalled = spawn('python3', [STALLED_CLIENTS, system.address().port], { stdio: ['pipe', 'pipe', 'inherit'] });
  process.once('exit', () => stalled.kill());
  stalled.stdin.end('{"op":"subscribe","channel":"room"}\n'.repeat(250));
  await once(stalled.stdout, 'readable');
  const publisher = await system.publisher();
  const payload = Buffer.alloc(10_000, 'x');
  for (let i = 0; i < 5 * LOAD_SECONDS; i++) await Promise.all([publishAll(publisher, ['room'], payload), sleep(200)]);
  publisher.close();
  stalled.kill();
}

async function flood(_system, clients) {
  await clients.growTo(3000);
  const frame = textFrame(JSON.stringify({ op: 'publish', channel: 'kept.0', data: PAYLOAD.toString() }));
  const frames = Buffer.concat(Array(10).fill(frame));
  for (let i = 0; i < LOAD_SECONDS; i++) {
    for (const client of clients.open) client.write(frames);
    await sleep(500);
  }
  await sleep(10_000);
}

async function failOver(system, clients) {
  await clients.growTo(15_000, { nodes: 3 });
  await system.servers[2].stop('SIGKILL');
  await sleep(1000);
  await Promise.all([clients.growTo(15_000, { nodes: 2, batch: 5000 }), sleep(1000 * LOAD_SECONDS)]);
}

async function measure(start, { mebibytes = 256, nodes = 1, workers = 1, load }) {
  const limits = Array.from({ length: nodes }, () => limitMemory(mebibytes));
  const settingsOf = (node) => ({
    history: HISTORY,
    'clients.subscribe': '["*"]',
    'clients.publish': '["*"]',
    'cluster.profile': 'lan',
    // Each worker takes the next port for its peers.
    ...(workers > 1 && { 'cluster.port': 11_000 }),
    wrapper: limits[node].wrapper,
    workers,
  });
  const system = await start(nodes, settingsOf, { maxBackpressureBytes: undefined });
  const clients = new Clients(system);
  // The failover stops the third node itself.
  const killed = () => limits.slice(0, 2).filter((limit) => limit.kills() > 0 || limit.isEmpty()).length;
  let peak = 0;
  let timer;
  const died = new Promise((resolve) => {
    timer = setInterval(() => {
      peak = Math.max(peak, ...limits.map((limit) => limit.percent()));
      if (killed() > 0) resolve();
    }, 50);
  });
  try {
    const loaded = fillHistory(system, (MESSAGES_PER_MIB * mebibytes) / workers).then(() => load(system, clients));
    const more = await Promise.race([loaded, died]);
    return { killed: killed(), clients: killed() > 0 ? 0 : clients.open.size, refused: clients.refused, peak, ...more };
  } finally {
    clearInterval(timer);
    clients.close();
    await killAll(system.servers);
    await waitFor('the nodes to exit', () => limits.every((limit) => limit.isEmpty()));
    for (const limit of limits) limit.remove();
  }
}

const scenario = (title, description, options) => ({
  title,
  description,
  systems: [{ name: 'lumesh', start: startLumesh }],
  rounds: 1,
  metrics: {
    killed: lower('Nodes that ran out of memory'),
    clients: higher('Clients connected at the end'),
    refused: lower('Attempts refused for lack of memory'),
    peak: lower('Highest memory use, % of the limit'),
    returned: higher('Clients that could reconnect, %'),
  },
  run: (start) => measure(start, options),
});

const UNTIL_REFUSED =
  'Idle WebSocket clients that each have a channel with history connect until the node refuses them.';

export const MEMORY_LIMIT = {
  ...Object.fromEntries(
    [256, 512, 1024].map((mebibytes) => [
      `memory-${mebibytes}`,
      scenario(`Clients in ${mebibytes} MiB`, UNTIL_REFUSED, { mebibytes, load: connect }),
    ]),
  ),
  'memory-workers': scenario('Two workers in 384 MiB', UNTIL_REFUSED, { mebibytes: 384, workers: 2, load: connect }),
  'memory-reconnect': scenario('Reconnects in 192 MiB', `${UNTIL_REFUSED} All of them then reconnect.`, {
    mebibytes: 192,
    load: reconnect,
  }),
  'memory-stalled': scenario(
    'Stalled clients in 256 MiB',
    '250 of 3,000 clients stop reading in a room of 50 KB per second.',
    { load: stall },
  ),
  'memory-flood': scenario(
    'Publishing clients in 256 MiB',
    '3,000 clients each publish 20 messages of 1 KB per second.',
    { load: flood },
  ),
  'memory-failover': scenario(
    'A failover in 256 MiB',
    'One of three nodes with 15,000 clients in all is killed, and its clients reconnect at once.',
    { nodes: 3, load: failOver },
  ),
};
