/**
 * Checks which rows `--format centrifugo` delivers and deletes. To confirm the expected results on Centrifugo's own consumer, set
 * CENTRIFUGO to the path of its program.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { Migration } from '../../cli/centrifugo/migration.js';
import { status } from '../../cli/running.js';
import { startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { createOutbox, historyOf, post, runCommand } from './fixture.js';
import { postgresIsMissing as skip, startPostgres } from './postgres.js';

const { CENTRIFUGO } = process.env;
const postgres = skip ? null : await startPostgres();
const node = await startNode('node-1', {
  history: [
    { channels: ['map:*'], map: {} },
    { channels: ['a', 'versioned', 'plain'], size: 100, ttlSeconds: 3600 },
  ],
});
const api = `http://${node.addresses.api}`;
t.teardown(() => Promise.all([postgres?.stop(), node.close()]));

const LONG_TEXT = 'x'.repeat(80);
const VALID = [
  ['publish', { channel: 'a', data: 'removed' }],
  ['history_remove', { channel: 'a' }],
  ['publish', { channel: 'a', data: { n: 1 }, tags: { kind: 'x' }, unknown: 1 }],
  ['publish', { channel: 'a', data: 2, idempotency_key: 'k' }],
  ['publish', { channel: 'a', data: 'repeated', idempotency_key: 'k' }],
  ['broadcast', { channels: ['a', '', 'b'], data: 3 }],
  ['publish', { Channel: 'a', Data: 4 }],
  ['', { method: 'publish', payload: { channel: 'a', data: 5 } }],
  ['', { method: 'publish', payload: '{"channel":"a","data":6}' }],
  ['publish', { channel: 'a', b64data: btoa(`"${LONG_TEXT}"`).replace(/.{76}/, '$&\n') }],
  ['publish', { channel: 'a', data: 'not stored', skip_history: true }],
  ['unsubscribe', { user: 'ann', channel: 'versioned' }],
  ...['subscribe', 'unsubscribe', 'refresh', 'disconnect'].map((method) => [method, { user: 'ann', channel: 'a' }]),
];
const MALFORMED = [
  ['Publish', { channel: 'a', data: 0 }],
  ['publish', '[]'],
  ['publish', JSON.stringify('{"channel":"a","data":0}')],
  ['publish', { data: 0 }],
  ['publish', { channel: 'a' }],
  ['publish', { channel: 'a', b64data: '!' }],
  ['publish', { channel: 'a', data: 0, tags: { n: 1 } }],
  ['publish', { channel: 'a', data: 0, version: '1' }],
  ['broadcast', { channels: ['a', 1], data: 0 }],
  ['', { channel: 'a', data: 0 }],
  // The relay recognizes these rows by the text of the node's error.
  ['publish', { channel: 'map:1', data: 0 }],
  ['history_remove', { channel: 'map:1' }],
  ['history_remove', { channel: 'live:1' }],
];
/** Centrifugo accepts these rows, and lumesh refuses them. */
const UNSUPPORTED = [
  ['publish', { channel: 'versioned', data: 1, version: 1 }],
  ['publish', { channel: 'keyed', data: 1, idempotency_key: 'k'.repeat(300) }],
  ['publish', { channel: 'large', data: 'x'.repeat(1 << 20) }],
  ['publish', { channel: 'binary:1', b64data: '' }],
  ['broadcast', { channels: ['map:2'], data: 1 }],
];
const EXPECTED = [{ n: 1 }, 2, 3, 4, 5, 6, LONG_TEXT, 'last'];

async function setUp(t: Test) {
  const outbox = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
  for (const [method, payload] of [...UNSUPPORTED, ...VALID, ...MALFORMED]) await outbox.insert(payload, method);
  await outbox.insert({ channel: 'a', data: 'last' });
  const postgresql = { dsn: postgres.url, outbox_table_name: outbox.name };
  return { outbox, consumers: [{ name: 'outbox', enabled: true, type: 'postgresql', postgresql }] };
}

async function dataOf(origin: string, channel: string) {
  const { result } = await post(`${origin}/api/history`, { channel, limit: 100 });
  return (result.publications ?? []).map(({ data }) => data);
}

if (CENTRIFUGO)
  t.test('Centrifugo: drops the malformed rows and delivers all others', { skip }, async (t) => {
    const { outbox, consumers } = await setUp(t);
    const [cwd, port] = [temporaryDirectory(t), await claimPort()];
    const config = {
      consumers,
      http_server: { address: '127.0.0.1', port },
      http_api: { insecure: true },
      health: { enabled: true },
      channel: {
        without_namespace: { history_size: 100, history_ttl: '1h' },
        namespaces: [
          { name: 'live' },
          { name: 'binary', publication_data_format: 'binary' },
          { name: 'map', subscription_type: 'map', map: { mode: 'recoverable', key_ttl: '600s' } },
        ],
      },
      usage_stats: { disabled: true },
    };
    writeFileSync(join(cwd, 'config.json'), JSON.stringify(config));
    const server = spawn(CENTRIFUGO, { cwd, stdio: ['ignore', 'ignore', 'pipe'] });
    let log = '';
    server.stderr.on('data', (chunk) => (log += chunk));
    t.teardown(() => void server.kill('SIGKILL'));
    await until(async () => (await status(`127.0.0.1:${port}`, '/health')) === 200);
    await outbox.drained();
    t.strictSame(await dataOf(`http://127.0.0.1:${port}`, 'a'), EXPECTED);
    for (const channel of ['versioned', 'keyed', 'large'])
      t.equal((await dataOf(`http://127.0.0.1:${port}`, channel)).length, 1, channel);
    server.kill('SIGKILL');
    await once(server, 'close');
    t.notMatch(log, /binary:1|map:2/, 'no error is logged for the other accepted rows');
    for (const channel of ['map:1', 'live:1']) t.match(log, channel);
  });

t.test('Outbox: the command from migrate drops the same rows, and keeps the unsupported ones', { skip }, async (t) => {
  const { outbox, consumers } = await setUp(t);
  await outbox.insert({ channel: 'versioned', data: 2 });
  const [, args] = /`lumesh outbox (.*?)`/.exec((await Migration.run(t, { consumers })).report);
  const relay = runCommand(t, args.split(' '), { LUMESH_OUTBOX_DATABASE: postgres.url, LUMESH_API: api });
  await outbox.drained("payload->>'data' = 'last'");
  t.strictSame(await dataOf(api, 'a'), EXPECTED);
  await relay.line(({ error }) => /version; correct or delete the row/.test(error));
  await until(() => relay.output.match(/the row was deleted/g)?.length >= MALFORMED.length);
  t.equal((await outbox.ids()).length, UNSUPPORTED.length + 1);

  await outbox.sql('ALTER TABLE $table ADD COLUMN error text');
  await outbox.drained('error IS NULL');
  t.strictSame(await outbox.ids(), [1, 2, 3, 4, 5]);
  t.strictSame(await dataOf(api, 'versioned'), [2]);
});

t.test(
  "Outbox: reads every partition of Centrifugo's table, also with json and without created_at",
  { skip },
  async (t) => {
    const outbox = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
    await outbox.sql('ALTER TABLE $table DROP created_at, ALTER payload TYPE json, ALTER partition SET DEFAULT 3');
    outbox.relay([api]);
    for (const data of ['12345678901234567890', '2']) {
      await outbox.insert(`{"channel": "plain", "data": ${data}}\n`);
      await outbox.drained();
      await outbox.sql('TRUNCATE $table RESTART IDENTITY');
    }
    t.strictSame(await historyOf(api, 'plain'), ['12345678901234567890', '2']);
  },
);
