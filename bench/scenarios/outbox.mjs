/** Draining a PostgreSQL outbox table with `lumesh outbox` and with Centrifugo's built-in consumer. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { startPostgres } from '../../examples/payments/postgres.mjs';
import { RawClient } from '../clients/websocket.mjs';
import { higher, lower, percentile, quick } from '../lib/measure.mjs';
import { IMAGE_ENV, NODE_ARGS } from '../lib/node-options.mjs';
import { accepts, cpuOf, freePort, startProgram, temporaryFolder } from '../lib/process.mjs';
import { CENTRIFUGO_SERVER, programVersion } from '../lib/programs.mjs';
import { waitFor } from '../lib/wait.mjs';
import { startLumesh } from '../systems/lumesh.mjs';
import { selectedMain } from '../systems/release.mjs';

const CHANNELS = 200;
const ROWS = quick ? 2000 : 40_000;
const ONE_CHANNEL_ROWS = quick ? 2000 : 20_000;
const HISTORY_SIZE = 100;
const TIMEOUT_MS = 600_000;

/** Has the columns that either system needs. */
const TABLE = `CREATE TABLE outbox (
  id bigserial PRIMARY KEY, method text NOT NULL DEFAULT 'publish', payload jsonb NOT NULL,
  partition integer NOT NULL DEFAULT 0, created_at timestamptz NOT NULL DEFAULT now(), error text)`;

const IN_MEMORY = JSON.stringify([{ channels: ['*'], size: HISTORY_SIZE, ttlSeconds: 3600 }]);
const ON_DISK = JSON.stringify([
  { channels: ['map*'], durable: true, map: { maxKeys: 100_000, maxBytes: 4_000_000 } },
  { channels: ['*'], size: 1000, ttlSeconds: 3600, durable: true },
]);
const DATA = "'data', jsonb_build_object('n', n, 'text', repeat('x', 64))";

/** Starts a relay with one node that has its histories in memory, or with three nodes that have them on disk. */
async function startRelay(database, { isDurable = false, format = 'lumesh' } = {}) {
  const lumesh = isDurable
    ? await startLumesh(3, () => ({ history: ON_DISK, 'storage.directory': temporaryFolder() }))
    : await startLumesh(1, { history: IN_MEMORY });
  const [port] = lumesh.apis;
  const args = [
    'outbox',
    '--database',
    database,
    '--table',
    'outbox',
    '--api',
    `127.0.0.1:${port}`,
    '--format',
    format,
  ];
  const relay = await startProgram(process.execPath, [...NODE_ARGS, selectedMain(), ...args], null, {
    env: { ...process.env, ...IMAGE_ENV },
  });
  return { servers: [relay, ...lumesh.servers], port, lumesh };
}

async function startConsumer(dsn) {
  const [cwd, port] = [temporaryFolder(), await freePort()];
  const config = {
    http_server: { address: '127.0.0.1', port },
    http_api: { insecure: true },
    channel: { without_namespace: { history_size: HISTORY_SIZE, history_ttl: '1h' } },
    consumers: [
      { name: 'outbox', enabled: true, type: 'postgresql', postgresql: { dsn, outbox_table_name: 'outbox' } },
    ],
    usage_stats: { disabled: true },
    log: { level: 'warn' },
  };
  writeFileSync(join(cwd, 'config.json'), JSON.stringify(config));
  const server = await startProgram(CENTRIFUGO_SERVER, [], null, { cwd });
  await accepts(port);
  return { servers: [server], port };
}

/**
 * Commits a backlog, and measures from the first deletion to the last, which leaves out the poll interval. `fields` are the
 * arguments of `jsonb_build_object` for row `n`.
 */
async function drain({ client, servers }, rows, method, fields) {
  const cpuBefore = cpuOf(servers);
  // Without ANALYZE, PostgreSQL would sort the whole backlog for each of Centrifugo's reads.
  await client.query(`TRUNCATE outbox RESTART IDENTITY;
    INSERT INTO outbox (method, payload) SELECT '${method}', jsonb_build_object(${fields}) FROM generate_series(1, ${rows}) n;
    ANALYZE outbox`);
  const firstId = async () => Number((await client.query('SELECT min(id) FROM outbox')).rows[0].min ?? rows + 1);
  const early = await waitFor('the first deletion', async () => (await firstId()) - 1, 2);
  const startedAt = performance.now();
  await waitFor('an empty table', async () => (await firstId()) > rows, 10, TIMEOUT_MS);
  const perSecond = (1000 * (rows - early)) / (performance.now() - startedAt);
  return { perSecond, cpuPerRow: (cpuOf(servers) - cpuBefore) / rows };
}

async function drainPublishes(system, prefix, rows, channels) {
  const result = await drain(system, rows, 'publish', `'channel', '${prefix}' || n % ${channels}, ${DATA}`);
  for (let i = 0; i < channels; i++) await checkHistory(system, prefix + i, rows / channels, channels);
  return result;
}

async function call({ port }, path, params) {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(params),
  });
  if (!response.ok) throw new Error(`${path} failed: ${await response.text()}`);
  return response.json();
}

/** Checks the number of messages of a channel, and the order of those that it retains. */
async function checkHistory(system, channel, count, step) {
  const { offset, publications } = (await call(system, '/api/history', { channel, limit: HISTORY_SIZE })).result;
  if (offset !== count) throw new Error(`${channel} has ${offset} messages instead of ${count}`);
  if (publications.some(({ offset, data }) => Math.ceil(data.n / step) !== offset))
    throw new Error(`the messages of ${channel} are out of order`);
}

/** Each of these drains `rows` rows of one kind, checks their effect, and returns the result of `drain`. */
const KINDS = {
  publish: (system, name, rows) => drainPublishes(system, name, rows, 1),
  async 'map.set'(system, name, rows) {
    const channel = `map-${name}`;
    const result = await drain(system, rows, 'map.set', `'channel', '${channel}', 'key', 'k' || n, ${DATA}`);
    const { keys, entries } = await call(system, '/v2/map.get', { channel });
    if (keys !== rows || entries.some(({ key }, i) => key !== `k${i + 1}`))
      throw new Error(`${channel} does not have its ${rows} keys in order`);
    return result;
  },
  async broadcast(system, name, rows) {
    const channels = [`${name}-ann`, `${name}-bob`];
    const result = await drain(system, rows, 'broadcast', `'channels', '${JSON.stringify(channels)}'::jsonb, ${DATA}`);
    for (const channel of channels) await checkHistory(system, channel, rows, 1);
    return result;
  },
  async 'tokens.revoke'(system, name, rows) {
    const result = await drain(system, rows, 'tokens.revoke', `'user', '${name}' || n`);
    const { revocations } = await call(system, '/v2/tokens.revocations', { user: name + rows });
    if (revocations.length !== 1) throw new Error(`${name}${rows} is not revoked`);
    return result;
  },
};
const ROWS_BY_KIND = { publish: 6000, 'map.set': 1500, broadcast: 1500, 'tokens.revoke': 300 };
/** The warm-up is limited by time, because an earlier release needs many times as long for the same rows. */
const WARM_UP_MS = quick ? 0 : 1200;

/** Inserts 100 rows per second, and measures the time until a subscriber has each of them. */
async function trickle({ client, servers, lumesh }, channel, rows) {
  const subscriber = await RawClient.open(lumesh.address());
  await lumesh.subscribe(subscriber, channel);
  const [insertedAt, latencies] = [[], []];
  subscriber.onMessage = () => latencies.push(performance.now() - insertedAt[latencies.length]);
  const [cpuBefore, startedAt] = [cpuOf(servers), performance.now()];
  for (let n = 0; n < rows; n++) {
    await sleep(Math.max(0, startedAt + 10 * n - performance.now()));
    insertedAt.push(performance.now());
    await client.query('INSERT INTO outbox (payload) VALUES ($1)', [{ channel, data: { n } }]);
  }
  await waitFor('the last row', () => latencies.length === rows, 10);
  subscriber.close();
  return { latencies, cpuPerRow: (cpuOf(servers) - cpuBefore) / rows };
}

/** Returns the latencies of a backend that publishes every few milliseconds until `backlog` settles. */
async function publishDuring(system, backlog) {
  const latencies = [];
  const done = backlog.then(() => true);
  while (!(await Promise.race([done, sleep(5)]))) {
    const startedAt = performance.now();
    await call(system, '/v2/publish', { channel: 'other', data: 'x' });
    latencies.push(performance.now() - startedAt);
  }
  return latencies;
}

const withDatabase = (measure, options) => async (start) => {
  const { server, url } = await startPostgres({ port: await freePort(), settings: { fsync: 'on' } });
  const client = new pg.Client(url);
  let system;
  try {
    await client.connect();
    await client.query(TABLE);
    system = await start(url, options);
    return await measure({ client, ...system });
  } finally {
    await Promise.all([client.end(), ...(system?.servers ?? []).map((one) => one.stop())]);
    await server.stop();
  }
};

const RELAY = { name: 'lumesh', start: startRelay };
const CONSUMER = {
  name: 'Centrifugo',
  start: startConsumer,
  version: () => programVersion('Centrifugo', CENTRIFUGO_SERVER, 'version'),
};

export const OUTBOX = {
  outbox: {
    title: 'PostgreSQL outbox',
    description:
      'One node with history in memory and no subscribers drains a backlog of 40,000 rows on 200 channels, and then 20,000 rows on one channel. Each case has a warm-up of 20,000 rows.',
    caveat:
      "Both systems use their default settings. Centrifugo's consumer runs inside the server and adds no idempotency keys. The CPU time includes lumesh's relay, but not PostgreSQL.",
    systems: [RELAY, CONSUMER],
    metrics: {
      'rows/s': higher('Rows per second, 200 channels', { aim: { limit: 1.5, of: CONSUMER.name } }),
      'us CPU/row': lower('CPU µs per row, 200 channels'),
      'one channel rows/s': higher('Rows per second, one channel'),
    },
    run: withDatabase(async (system) => {
      await drainPublishes(system, 'warm', ROWS / 2, CHANNELS);
      const many = await drainPublishes(system, 'many', ROWS, CHANNELS);
      await drainPublishes(system, 'warm-one', ONE_CHANNEL_ROWS, 1);
      const one = await drainPublishes(system, 'one', ONE_CHANNEL_ROWS, 1);
      return { 'rows/s': many.perSecond, 'us CPU/row': many.cpuPerRow, 'one channel rows/s': one.perSecond };
    }),
  },
  'outbox-centrifugo': {
    title: "PostgreSQL outbox in Centrifugo's format",
    description:
      'One node with history in memory and no subscribers drains a backlog of 20,000 rows on one channel, after a warm-up of 20,000 rows. The relay has `--format centrifugo`.',
    caveat: "Centrifugo's consumer runs inside the server and adds no idempotency keys.",
    systems: [RELAY, CONSUMER],
    metrics: { 'rows/s': higher('Rows per second, one channel') },
    run: withDatabase(
      async (system) => {
        await drainPublishes(system, 'warm', ONE_CHANNEL_ROWS, 1);
        return { 'rows/s': (await drainPublishes(system, 'one', ONE_CHANNEL_ROWS, 1)).perSecond };
      },
      { format: 'centrifugo' },
    ),
  },
  'outbox-kinds': {
    title: 'Kinds of outbox rows',
    description:
      'Three nodes with disks drain a backlog of each kind: 6,000 publishes to one durable channel, 1,500 keys of one durable map, 1,500 broadcasts to two durable channels, and 300 revocations. Each has a warm-up of at least 1.2 seconds.',
    systems: [RELAY],
    metrics: Object.fromEntries(Object.keys(KINDS).map((kind) => [kind, higher(`Rows per second, \`${kind}\``)])),
    run: withDatabase(
      async (system) => {
        const rates = {};
        for (const [kind, drainKind] of Object.entries(KINDS)) {
          if (process.env.BENCH_CASES?.split(',').includes(kind) === false) continue;
          const rows = ROWS_BY_KIND[kind] / (quick ? 4 : 1);
          const warmAt = performance.now() + WARM_UP_MS;
          for (let i = 0; performance.now() < warmAt; i++) await drainKind(system, `warm-${i}-${kind}`, rows / 5);
          rates[kind] = (await drainKind(system, kind, rows)).perSecond;
        }
        return rates;
      },
      { isDurable: true },
    ),
  },
  'outbox-latency': {
    title: 'Latency of the outbox',
    description:
      'One node with history in memory relays 100 rows per second to one subscriber for 5 seconds. Then another backend publishes over HTTP while the relay drains 40,000 rows on 200 channels.',
    systems: [RELAY],
    metrics: {
      'p50 ms': lower('Insert to delivery at 100 rows per second, p50 ms'),
      'p99 ms': lower('Insert to delivery at 100 rows per second, p99 ms'),
      'us CPU/row': lower('CPU µs per row at 100 rows per second'),
      'other p50 ms': lower("Another backend's publish during a backlog, p50 ms"),
      'other p99 ms': lower("Another backend's publish during a backlog, p99 ms"),
    },
    run: withDatabase(async (system) => {
      await publishDuring(system, drainPublishes(system, 'warm', ROWS / 2, CHANNELS));
      await trickle(system, 'warm-live', 100);
      const { latencies, cpuPerRow } = await trickle(system, 'live', quick ? 100 : 500);
      const backlog = drain(system, ROWS, 'publish', `'channel', 'many' || n % ${CHANNELS}, ${DATA}`);
      const others = await publishDuring(system, backlog);
      return {
        'p50 ms': percentile(latencies, 0.5),
        'p99 ms': percentile(latencies, 0.99),
        'us CPU/row': cpuPerRow,
        'other p50 ms': percentile(others, 0.5),
        'other p99 ms': percentile(others, 0.99),
      };
    }),
  },
};
