/** Gives the same rows to `--format centrifugo` and to the PostgreSQL consumer of the real Centrifugo. */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { Migration } from '../../cli/centrifugo/migration.js';
import { status } from '../../cli/running.js';
import { startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { missing } from '../../support/missing.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { createOutbox, historyOf, post, runCommand } from './fixture.js';
import { postgresIsMissing as skip, startPostgres } from './postgres.js';

const postgres = skip ? null : await startPostgres();
const node = await startNode('node-1', { history: [{ channels: ['*'], size: 100, ttlSeconds: 3600 }] });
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
];
/** Centrifugo delivers these publishes, and lumesh refuses them. */
const UNSUPPORTED = [
  { channel: 'versioned', data: 1, version: 1 },
  { channel: 'keyed', data: 1, idempotency_key: 'k'.repeat(300) },
  { channel: 'large', data: 'x'.repeat(1 << 20) },
];
const EXPECTED = [{ n: 1 }, 2, 3, 4, 5, 6, LONG_TEXT, 'last'];

async function setUp(t: Test) {
  const outbox = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
  for (const payload of UNSUPPORTED) await outbox.insert(payload);
  for (const [method, payload] of [...VALID, ...MALFORMED]) await outbox.insert(payload, method);
  await outbox.insert({ channel: 'a', data: 'last' });
  const postgresql = { dsn: postgres.url, outbox_table_name: outbox.name };
  return { outbox, consumers: [{ name: 'outbox', enabled: true, type: 'postgresql', postgresql }] };
}

async function dataOf(origin: string, channel: string) {
  const { result } = await post(`${origin}/api/history`, { channel, limit: 100 });
  return (result.publications ?? []).map(({ data }) => data);
}

t.test(
  'Centrifugo: drops the malformed rows and delivers all others',
  { skip: skip || missing('centrifugo', 'version') },
  async (t) => {
    const { outbox, consumers } = await setUp(t);
    const [cwd, port] = [temporaryDirectory(t), await claimPort()];
    const config = {
      consumers,
      http_server: { address: '127.0.0.1', port },
      http_api: { insecure: true },
      health: { enabled: true },
      channel: { without_namespace: { history_size: 100, history_ttl: '1h' } },
      usage_stats: { disabled: true },
    };
    writeFileSync(join(cwd, 'config.json'), JSON.stringify(config));
    const server = spawn('centrifugo', { cwd, stdio: 'ignore' });
    t.teardown(() => void server.kill('SIGKILL'));
    await until(async () => (await status(`127.0.0.1:${port}`, '/health')) === 200);
    await outbox.drained();
    t.strictSame(await dataOf(`http://127.0.0.1:${port}`, 'a'), EXPECTED);
    for (const { channel } of UNSUPPORTED)
      t.equal((await dataOf(`http://127.0.0.1:${port}`, channel)).length, 1, channel);
  },
);

t.test('Outbox: the command from migrate drops the same rows, and keeps the unsupported ones', { skip }, async (t) => {
  const { outbox, consumers } = await setUp(t);
  await outbox.insert({ channel: 'versioned', data: 2 });
  const [, args] = /`lumesh outbox (.*?)`/.exec((await Migration.run(t, { consumers })).report);
  const relay = runCommand(t, args.split(' '), { LUMESH_OUTBOX_DATABASE: postgres.url, LUMESH_API: api });
  await outbox.drained("payload->>'data' = 'last'");
  t.strictSame(await dataOf(api, 'a'), EXPECTED);
  await relay.line(({ error }) => /version; correct or delete the row/.test(error));
  await until(() => relay.output.match(/the row was deleted/g)?.length === MALFORMED.length);
  t.equal((await outbox.ids()).length, UNSUPPORTED.length + 1);

  await outbox.sql('ALTER TABLE $table ADD COLUMN error text');
  await outbox.drained('error IS NULL');
  t.strictSame(await outbox.ids(), [1, 2, 3]);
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
