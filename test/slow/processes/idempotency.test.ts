/** Idempotency keys on two real processes, in the cases where the history cannot recognize a repeated publish. */
import { Lumesh } from 'lumesh-client';
import t from 'tap';
import { Raw, words } from '../../adapters/redis/raw.js';
import { Cluster } from '../../processes/cluster.js';
import { withHistory } from '../../processes/history/workload.js';
import type { NodeProcess } from '../../processes/process.js';

const HISTORY_SIZE = 2;
/** A stream internally retains up to 100 messages beyond its size. */
const FILLERS = HISTORY_SIZE + 110;

const cluster = await Cluster.start(2, withHistory(HISTORY_SIZE), { direct: true });
t.teardown(() => cluster.stop());
const { nodes } = cluster;

async function post<Reply>(node: NodeProcess, path: string, body: object): Promise<Reply> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://${node.addresses.api}${path}`, request);
  const text = await response.text();
  if (!response.ok || text.includes('"error"')) throw new Error(`${path} failed: ${text}`);
  return JSON.parse(text);
}

/** Publishes a number and returns its position, or null. */
type Publish = (
  node: NodeProcess,
  channel: string,
  data: number,
  key: string,
  skipHistory: boolean,
) => Promise<string | null>;

const http: Publish = async (node, channel, data, idempotencyKey) =>
  (await post<{ position: string | null }>(node, '/v1/publish', { channel, data, idempotencyKey })).position;

const centrifugo: Publish = async (node, channel, data, idempotency_key, skip_history) => {
  const request = { channel, data, idempotency_key, skip_history };
  const { result } = await post<{ result: { epoch?: string; offset?: number } }>(node, '/api/publish', request);
  return result.offset === undefined ? null : `${result.epoch}:${result.offset}`;
};

const CASES = [
  { api: 'HTTP API', publish: http, when: 'without history', channel: 'plain1' },
  { api: 'HTTP API', publish: http, when: 'after the history has moved on', channel: 'h1', fillers: FILLERS },
  { api: 'Centrifugo API', publish: centrifugo, when: 'without history', channel: 'plain2' },
  {
    api: 'Centrifugo API',
    publish: centrifugo,
    when: 'after the history has moved on',
    channel: 'h2',
    fillers: FILLERS,
  },
  // Only Centrifugo's API can skip the history.
  { api: 'Centrifugo API', publish: centrifugo, when: 'with skip_history', channel: 'h3', skipHistory: true },
];

for (const { api, publish, when, channel, fillers = 0, skipHistory = false } of CASES) {
  t.test(`Idempotency: the ${api} delivers a key once across nodes ${when}`, async (t) => {
    const subscribers = await Promise.all(nodes.map((node) => Raw.open(t, node.addresses.redis)));
    for (const subscriber of subscribers) await subscriber.subscribe(channel);
    const expectDelivered = (...numbers: number[]) =>
      Promise.all(subscribers.map((one) => one.expect(numbers.map((n) => words('message', channel, `${n}`)).join(''))));

    const position = await publish(nodes[0], channel, 1, 'first', skipHistory);
    t.equal(position !== null, fillers > 0, 'only a stored message has a position');
    const filler = { publish: { channel, data: 0 } };
    if (fillers > 0) await post(nodes[0], '/api/batch', { commands: Array(fillers).fill(filler), parallel: true });
    await expectDelivered(1, ...Array(fillers).fill(0));
    for (const node of nodes)
      t.equal(await publish(node, channel, 2, 'first', skipHistory), position, `a retry on ${node.id}`);

    const [one, two] = await Promise.all(nodes.map((node) => publish(node, channel, 3, 'concurrent', skipHistory)));
    t.equal(one, two, 'concurrent publishes on both nodes');
    await expectDelivered(3);
    // Each node's messages stay in order, so a duplicate would arrive before these.
    for (const node of nodes) await publish(node, channel, 4, node.id, skipHistory);
    await expectDelivered(4, 4);
  });
}

t.test('Idempotency: an application’s key is still a duplicate after a broadcast to 200,000 users', async (t) => {
  const [first, second] = nodes.map((node) => new Lumesh({ url: `http://${node.addresses.api}`, timeoutSeconds: 200 }));
  const device = await Raw.open(t, nodes[1].addresses.redis);
  await device.subscribe('user:7');
  await first.publish('user:7', 1, { idempotencyKey: 'order-7' });
  for (let from = 0; from < 200_000; from += 1000) {
    const channels = Array.from({ length: 1000 }, (_, i) => `user:${from + i}`);
    await first.broadcast(channels, 2);
  }
  t.equal((await second.publish('user:7', 1, { idempotencyKey: 'order-7' })).duplicate, true);
  await second.publish('user:7', 3);
  await device.expect([1, 2, 3].map((n) => words('message', 'user:7', `${n}`)).join(''));
});
