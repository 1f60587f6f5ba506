/** Draining a PostgreSQL outbox table with `lumesh outbox` and with Centrifugo's built-in consumer. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { startPostgres } from '../../examples/payments/postgres.mjs';
import { higher, lower, quick } from '../lib/measure.mjs';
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

async function startRelay(database) {
  const history = JSON.stringify([{ channels: ['*'], size: HISTORY_SIZE, ttlSeconds: 3600 }]);
  const { servers, apis } = await startLumesh(1, { history });
  const args = ['outbox', '--database', database, '--table', 'outbox', '--api', `127.0.0.1:${apis[0]}`];
  const relay = await startProgram(process.execPath, [...NODE_ARGS, selectedMain(), ...args], null, {
    env: { ...process.env, ...IMAGE_ENV },
  });
  return { servers: [relay, ...servers], port: apis[0] };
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

/** Commits a backlog, and measures from the first deletion to the last, which leaves out the poll interval. */
async function drain(client, { servers, port }, prefix, rows, channels) {
  const cpuBefore = cpuOf(servers);
  // Without ANALYZE, PostgreSQL would sort the whole backlog for each of Centrifugo's reads.
  await client.query(`TRUNCATE outbox RESTART IDENTITY;
    INSERT INTO outbox (payload)
    SELECT jsonb_build_object('channel', '${prefix}' || n % ${channels}, 'data', jsonb_build_object('n', n, 'text', repeat('x', 64)))
    FROM generate_series(1, ${rows}) n;
    ANALYZE outbox`);
  const firstId = async () => Number((await client.query('SELECT min(id) FROM outbox')).rows[0].min ?? rows + 1);
  const early = await waitFor('the first deletion', async () => (await firstId()) - 1, 2);
  const startedAt = performance.now();
  await waitFor('an empty table', async () => (await firstId()) > rows, 10, TIMEOUT_MS);
  const perSecond = (1000 * (rows - early)) / (performance.now() - startedAt);
  const cpuPerRow = (cpuOf(servers) - cpuBefore) / rows;
  for (let i = 0; i < channels; i++) await checkHistory(port, prefix + i, rows / channels, channels);
  return { perSecond, cpuPerRow };
}

/** Checks the number of messages of a channel, and the order of those that it retains. */
async function checkHistory(port, channel, count, step) {
  const response = await fetch(`http://127.0.0.1:${port}/api/history`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ channel, limit: HISTORY_SIZE }),
  });
  const { offset, publications } = (await response.json()).result;
  if (offset !== count) throw new Error(`${channel} has ${offset} messages instead of ${count}`);
  if (publications.some(({ offset, data }) => Math.ceil(data.n / step) !== offset))
    throw new Error(`the messages of ${channel} are out of order`);
}

const withDatabase = (measure) => async (start) => {
  const { server, url } = await startPostgres({ port: await freePort(), settings: { fsync: 'on' } });
  const client = new pg.Client(url);
  let system;
  try {
    await client.connect();
    await client.query(TABLE);
    system = await start(url);
    return await measure((...backlog) => drain(client, system, ...backlog));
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
    run: withDatabase(async (drain) => {
      await drain('warm', ROWS / 2, CHANNELS);
      const many = await drain('many', ROWS, CHANNELS);
      await drain('warm-one', ONE_CHANNEL_ROWS, 1);
      const one = await drain('one', ONE_CHANNEL_ROWS, 1);
      return { 'rows/s': many.perSecond, 'us CPU/row': many.cpuPerRow, 'one channel rows/s': one.perSecond };
    }),
  },
};
