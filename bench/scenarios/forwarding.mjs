/** The cost of a forwarding rule, and the time until a restarted cluster finds a waiting message. */
import { publishWhile, retrying, smallPayload, untilAvailable } from '../lib/durable-load.mjs';
import { lower } from '../lib/measure.mjs';
import { cpuOf } from '../lib/process.mjs';
import { waitFor } from '../lib/wait.mjs';
import { LUMESH } from '../systems/index.mjs';
import { equalChannels, scaled, startStored } from '../systems/stored.mjs';

const WINDOW = 256;
const TURNS = 5;
const TIMEOUT_MS = 20 * 60_000;
const RULE = { size: 1_000_000, ttlSeconds: 86_400, durable: true };
const history = JSON.stringify([
  { ...RULE, channels: ['orders.plain.*', 'archive', 'push'] },
  { ...RULE, channels: ['orders.waiting.*'], forward: [{ to: 'push', unacknowledgedSeconds: 3600 }] },
  { ...RULE, channels: ['orders.*'], forward: [{ to: 'archive' }] },
]);
const systems = [
  { ...LUMESH, start: () => startStored({ ...RULE, settings: { history, 'clients.subscribe': '[orders.*]' } }) },
];

const withSystem = (measure) => async (start) => {
  const system = await start();
  return measure(system).finally(() => system.stop());
};

async function untilForwarded(system, count) {
  const total = async () =>
    (await Promise.all([0, 1, 2].map((node) => system.metric(node, 'forwarded_total')))).reduce((a, b) => a + b);
  await waitFor('the copies', async () => (await total()) >= count, 500, TIMEOUT_MS);
}

async function costs(system) {
  const channels = scaled(10_000);
  const writer = await system.writer();
  await untilAvailable(writer, 12);
  const publisher = retrying(writer);
  const cpu = { plain: 0, waiting: 0, copied: 0 };
  // The first turn warms up.
  for (let turn = 0; turn <= TURNS; turn++)
    for (const kind of Object.keys(cpu)) {
      const named = { ...publisher, send: (i, ...rest) => publisher.send(`${kind}.${turn}.${i}`, ...rest) };
      publisher.onResult = (...result) => named.onResult(...result);
      const before = cpuOf(system.servers);
      await publishWhile(named, WINDOW, (sent) => sent < channels, smallPayload, channels);
      if (kind === 'copied') await untilForwarded(system, 12 + (turn + 1) * channels);
      if (turn > 0) cpu[kind] += (cpuOf(system.servers) - before) / (TURNS * channels);
    }
  writer.close();
  return cpu;
}

async function restart(system) {
  const json = (value) => Buffer.from(JSON.stringify(value));
  const record = json({ kind: 'subscription', offset: 1, epoch: '', start: 0, resetAt: 0, usedAt: 0, pending: [] });
  const cursor = json([{ to: 'archive', offset: 0, since: 0 }]);
  const attachmentOf = (channel) =>
    channel === 'orders.last'
      ? { name: 'forward', value: cursor }
      : { name: `consumer/phone/${channel}`, value: record };
  await system.fill([...equalChannels(scaled(1_000_000), 1), ['last', 1]], { attachmentOf });
  await system.startAll();
  const startedAt = performance.now();
  await untilForwarded(system, 1);
  return {
    seconds: (performance.now() - startedAt) / 1000,
    cpu: cpuOf(system.servers) / 1e6,
    memory: system.peakMemory(),
  };
}

export const FORWARDING = {
  forwarding: {
    title: 'The cost of a forwarding rule',
    description:
      'Three nodes receive one message for each of 50,000 new channels of three kinds, in turns: without a rule, with a rule whose delay has not passed, and with a rule that copies at once. No two copies share a read or a cursor, which is the worst case. CPU time is the total of the nodes.',
    systems,
    metrics: {
      plain: lower('CPU µs per publish, no rule'),
      waiting: lower('CPU µs per publish, waiting'),
      copied: lower('CPU µs per publish, copied'),
    },
    run: withSystem(costs),
  },
  'forwarding-restart': {
    title: 'Forwarding after a restart',
    description:
      'Three nodes start with 1 million inboxes, each with a consumer. The channel that the scan reaches last has a due message.',
    systems,
    metrics: {
      seconds: lower('Seconds until the copy'),
      cpu: lower('CPU seconds of all nodes'),
      memory: lower('Most anonymous memory of a node, MB'),
    },
    run: withSystem(restart),
  },
};
