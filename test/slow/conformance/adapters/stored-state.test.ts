/** The promises of docs/guarantees.md about erasure, consumers, maps and presence, as the subscribers of each interface observe them. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createHandle } from '../../../../src/library/node-handle.js';
import { DRIVERS, SCRIPT, type SubscribeOptions } from '../../../conformance/interfaces/drivers.js';
import { startSubjects } from '../../../conformance/topology.js';
import { failure } from '../../../library/embedded.js';
import { TOKEN_SECRET } from '../../../node/tokens.js';
import { Arrivals } from '../../../support/arrivals.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { until } from '../../../support/until.js';

const [running] = await startSubjects(t, 1, {
  servers: [
    { port: 0, bind: '127.0.0.1', centrifuge: true },
    { port: 0, bind: '127.0.0.1', entry: join(t.testdir({ 'entry.lua': SCRIPT }), 'entry.lua') },
  ],
  clients: { token: { hmacSecret: TOKEN_SECRET }, subscribe: ['*'] },
  storage: { directory: temporaryDirectory(t), bootstrap: 1 },
  history: [
    { channels: ['log:*'], durable: true, size: 100, ttlSeconds: 3600, presence: true },
    { channels: ['map:*'], map: {} },
  ],
});
const node = createHandle(running, 1_000_000);
await until(async () => (await failure(node.publish('log:ready', 'x'))) === null);

const BACKENDS = ['WebSocket API', 'gRPC', 'Library'];
const CLIENTS = ['Lua', 'centrifuge-js', 'WebSocket', 'SSE'];
const SUBSCRIBERS = [...BACKENDS, ...CLIENTS];
const payload = (number: number): string => `{"text":"message-${number}-"}`;
const publish = async (channel: string, number: number, options = {}): Promise<string> =>
  (await node.publish(channel, payload(number), options)).position!;

/** Resolves once subscribed. The events are the number of each message, and `gap` for the notice of a client's protocol. */
async function observe(t: Test, name: string, channel: string, options: SubscribeOptions = {}) {
  const events = new Arrivals<number | 'gap'>();
  await DRIVERS[name](t, node).subscribe(channel, options, (text) => {
    for (const [, number] of text.matchAll(/message-(\d+)-|"gap"|"recovered":false/g))
      events.push(number === undefined ? 'gap' : Number(number));
  });
  return events;
}

/** Runs the check for each interface, on a separate channel. */
function test(
  title: string,
  prefix: string,
  names: string[],
  check: (t: Test, name: string, channel: string) => Promise<void>,
) {
  t.test(title, async (t) => {
    await Promise.all(names.map((name, i) => check(t, name, `${prefix}-${i}`)));
  });
}

test('Erasure: a replay skips an erased message without a gap', 'log:erase', SUBSCRIBERS, async (t, name, channel) => {
  const since = await publish(channel, 0);
  await publish(channel, 1);
  await publish(channel, 3, { erases: [await publish(channel, 2)] });
  const events = await observe(t, name, channel, { since });
  await publish(channel, 4);
  t.strictSame(await events.first(3), [1, 3, 4], name);
});

test(
  'Consumers: a subscription receives exactly the messages that are neither acknowledged nor erased, in order',
  'log:consumer',
  SUBSCRIBERS.filter((name) => name !== 'SSE'),
  async (t, name, channel) => {
    const consumer = { channel, consumer: 'phone', user: BACKENDS.includes(name) ? undefined : 'ann' };
    const { call } = DRIVERS.HTTP(t, node);
    const position = await publish(channel, 0);
    await publish(channel, 1);
    await t.test(`${name}, first connection`, async (t) => {
      const events = await observe(t, name, channel, { consumer: 'phone' });
      t.strictSame(await events.first(2), [0, 1]);
    });
    await call('consumers.ack', { ...consumer, position });
    await publish(channel, 3, { erases: [await publish(channel, 2)] });
    const events = await observe(t, name, channel, { consumer: 'phone' });
    await publish(channel, 4);
    t.strictSame(await events.first(3), [1, 3, 4], name);
  },
);

test(
  'Maps: a subscriber receives the whole map, and then every change once and in order',
  'map:changes',
  ['Library', ...CLIENTS],
  async (t, name, map) => {
    const numbers = Array.from({ length: 40 }, (_, i) => i);
    const set = (number: number) => node.map.set(map, `key-${String(number).padStart(2, '0')}`, payload(number));
    await node.map.set(map, 'key-00', payload(99));
    for (const number of numbers.slice(0, 10)) await set(number);
    // The subscribe overlaps with these writes, so each must arrive either in the map or as a change.
    const subscribing = observe(t, name, map, { map: true });
    for (const number of numbers.slice(10, -1)) await set(number);
    const events = await subscribing;
    await set(numbers.at(-1)!);
    t.strictSame(await events.first(numbers.length), numbers, name);
  },
);

test(
  'Presence: a client is a member once its subscribe is confirmed, and a backend is not',
  'log:presence',
  SUBSCRIBERS,
  async (t, name, channel) => {
    await observe(t, name, channel);
    const { members } = await node.presence(channel);
    t.strictSame(
      members.map(({ user }) => user),
      BACKENDS.includes(name) ? [] : ['ann'],
      name,
    );
  },
);
