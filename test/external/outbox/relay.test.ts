/** Runs the outbox relay between a real PostgreSQL and real nodes. */
import t, { type Test } from 'tap';
import { MAX_NAMES_PER_CALL } from '../../../src/api/methods/params.js';
import { startProxy } from '../../clients/http-proxy.js';
import { Client, startMesh, startNode } from '../../node/cluster.js';
import { extendDeadlines } from '../../support/long-timeouts.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { connect, createOutbox, historyOf, numbers, post } from './fixture.js';
import { pgBouncerIsMissing, postgresIsMissing, startPgBouncer, startPostgres } from './postgres.js';

const test = (name: string, run: (t: Test) => Promise<void>, skip = postgresIsMissing) =>
  t.test(`Outbox: ${name}`, { skip }, run);

t.teardown(extendDeadlines());
const postgres = postgresIsMissing ? null : await startPostgres();
const history = [
  { channels: ['map:*'], map: {} },
  { channels: ['*'], size: 1000, ttlSeconds: 3600 },
];
const nodes = await startMesh(2, { history });
const [api, otherApi] = nodes.map(({ addresses }) => `http://${addresses.api}`);
t.teardown(() => Promise.all([postgres?.stop(), ...nodes.map((node) => node.close())]));

test('runs every method in order, and keeps the digits of numbers', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const client = await Client.open(nodes[1].addresses.clients[0]);
  await client.request({ op: 'subscribe', channel: 'a' });
  await outbox.insert('{"channel": "a", "data": [12345678901234567890, 1.10], "idempotencyKey": null}');
  await outbox.insert({ channels: ['a', 'b', 'a'], data: 'both' }, 'broadcast');
  for (const data of ['first', 'repeated']) await outbox.insert({ channel: 'b', data, idempotencyKey: 'own' });
  for (const data of ['[1]', [1]]) await outbox.insert({ channel: 'typed', data });
  for (const key of ['x', 'y']) await outbox.insert({ channel: 'map:1', key, data: 1 }, 'map.set');
  await outbox.insert({ channel: 'map:1', key: 'y', data: 2, only: 'new' }, 'map.set');
  await outbox.insert({ channel: 'map:1', key: 'x' }, 'map.remove');
  await outbox.insert({ user: 'ann' }, 'tokens.revoke');
  await outbox.insert({ channel: 'a', code: 4001 }, 'connections.close');
  await outbox.insert({ channel: 'a', data: 'secret' });
  outbox.relay([api]);
  await outbox.drained();
  t.strictSame(await historyOf(api, 'a'), ['[12345678901234567890, 1.10]', 'both', 'secret']);
  t.strictSame(await historyOf(api, 'b'), ['both', 'first']);
  t.strictSame((await post(`${api}/v2/map.get`, { channel: 'map:1' })).entries, [
    { key: 'y', data: '1', asString: false },
  ]);
  t.match((await post(`${api}/v2/history`, { channel: 'typed' })).messages, [{ asString: true }, { asString: false }]);
  t.match(await post(`${otherApi}/v2/tokens.revocations`, {}), { revocations: [{ user: 'ann' }] });
  t.match(await client.closed, { code: 4001 });
  t.match(client.rest().map(String), [/1\.10/, /both/]);
});

test('delivers a late commit, a reused ID, and the same ID and time in another table', async (t) => {
  const [outbox, other] = [await createOutbox(t, postgres.url), await createOutbox(t, postgres.url)];
  for (const one of [outbox, other]) one.relay([api]);
  const slow = await connect(t, postgres.url);
  const insert = ({ name }) => `INSERT INTO ${name} (payload) VALUES ('{"channel": "late", "data": "slow"}');`;
  await slow.query(`BEGIN; ${insert(outbox)} ${insert(other)}`);
  await outbox.insert({ channel: 'late', data: 'fast' });
  await outbox.drained();
  await slow.query('COMMIT');
  await Promise.all([outbox.drained(), other.drained()]);
  await outbox.sql('TRUNCATE $table RESTART IDENTITY');
  await outbox.insert({ channel: 'late', data: 'reused' });
  await outbox.drained();
  t.strictSame(await historyOf(api, 'late'), ['fast', 'slow', 'slow', 'reused']);
});

test('does not delete a new row that takes the ID of a row in flight', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const proxy = await startProxy(t, api);
  await outbox.insert({ channel: 'truncated', data: 'old' });
  const relay = outbox.relay([proxy.url]);
  const release = await proxy.holdCall('publish', 1);
  await outbox.sql('TRUNCATE $table RESTART IDENTITY');
  await outbox.insert({ channel: 'truncated', data: 'new' });
  release();
  await until(() => relay.attempts.confirmed > 0);
  await outbox.drained();
  t.strictSame(await historyOf(api, 'truncated'), ['old', 'new']);
});

test('delivers other channels while one with 20,000 rows waits for a response', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(20_000, "'hot'");
  const proxy = await startProxy(t, api);
  outbox.relay([proxy.url]);
  const release = await proxy.holdCall('publish', 1);
  await outbox.insert({ channels: ['hot', 'shared'], data: 1 }, 'broadcast');
  await outbox.insert({ channel: 'shared', data: 2 });
  await outbox.fill(50, "'cold' || n");
  await outbox.drained('id > 20002');
  t.equal((await outbox.ids()).length, 20_002);
  t.match(proxy.calls, [{ method: 'publish' }, { method: 'batch' }]);
  release();
});

test('sets the error of rows that can never succeed, and retries a row when it is cleared', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const cases = [
    [/channel/, { chanel: 'bad', data: 1 }],
    [/data is required/, { channel: 'bad' }],
    [/must be a JSON object/, '[1]'],
    [/unknown method "history.purge"/, { channel: 'bad' }, 'history.purge'],
    [/wait cannot be false/, { channel: 'bad', data: 1, wait: false }],
    [/is a map/, { channel: 'map:2', data: 1 }],
    [/is a map/, { channels: ['map:2', 'partial'], data: 1 }, 'broadcast'],
    [/channels is required/, { data: 1 }, 'broadcast'],
    [/1001 names, and the limit is 1000/, { channels: numbers(MAX_NAMES_PER_CALL + 1), data: 1 }, 'broadcast'],
    [/encoded twice/, JSON.stringify('{"channel": "bad", "data": 1}')],
    [/conflict/, { channel: 'good0', data: 1, ifPosition: '0' }],
    [/too_large/, { channel: 'bad', data: 'x'.repeat(5 << 20) }],
    [/relay's limit/, { channel: 'bad', data: 'x'.repeat(16 << 20) }],
    [/invalid_argument: .*user/, { user: 7.5 }, 'tokens.revoke'],
  ];
  await outbox.fill(6, "'good' || n % 3");
  for (const [, payload, method] of cases) await outbox.insert(payload, method);
  await outbox.insert({ channel: 'bad', data: 'later' });
  const relay = outbox.relay([api]);
  await outbox.drained('error IS NULL');
  t.match(
    await outbox.sql('SELECT error FROM $table ORDER BY id'),
    cases.map(([error]) => ({ error })),
  );
  t.match(relay.log(), /"error","message":"tokens.revoke failed, so the user's access continues/);
  t.strictSame(await historyOf(api, 'good0'), ['3', '6']);
  await outbox.sql(`UPDATE $table SET error = NULL, payload = payload || '{"data": "corrected"}' WHERE id = 8`);
  await outbox.drained('error IS NULL');
  t.strictSame(await historyOf(api, 'bad'), ['later', 'corrected']);
});

test('keeps the rows while another server responds, and delivers them once after a lost response', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const proxy = await startProxy(t, api);
  const foreignError = '{"error":{"code":"invalid_argument"}}';
  proxy.faults.push({ status: 200, body: '{}' }, { status: 400, body: foreignError }, { status: 413, body: '' });
  proxy.faults.push({ status: 200, body: '{}' }, 'reset');
  await outbox.fill(6, "'foreign' || n % 2");
  const relay = outbox.relay([`http://127.0.0.1:${await claimPort()}`, proxy.url]);
  await outbox.drained('error IS NULL');
  t.strictSame(await historyOf(api, 'foreign0'), numbers(3, 2, 2));
  t.strictSame(await historyOf(api, 'foreign1'), numbers(3, 1, 2));
  t.match(relay.log(), /ECONNREFUSED.*status 200: the response is not from a lumesh API/s);
});

test('a delayed attempt of a suppressed map row does not undo later rows', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const proxy = await startProxy(t, api);
  const channel = 'map:delayed';
  await outbox.insert({ channel, key: 'k' }, 'map.remove');
  await outbox.insert({ channel, key: 'k', data: 'old', only: 'exists' }, 'map.set');
  await outbox.insert({ channel, key: 'k', data: 'new' }, 'map.set');
  outbox.relay([proxy.url]);
  await outbox.drained();
  // A node that was frozen runs the requests that the relay has abandoned.
  for (const { method, params } of proxy.calls.toReversed()) {
    await post(`${otherApi}/v2/${method}`, params);
    t.strictSame(
      (await post(`${api}/v2/map.get`, { channel })).entries,
      [{ key: 'k', data: 'new', asString: true }],
      method,
    );
  }
  const own = { channel, key: 'k', data: 'own', idempotencyKey: 'outbox:1' };
  t.has(await post(`${api}/v2/map.set`, { ...own, only: 'new' }), { applied: false });
  t.has(await post(`${api}/v2/map.set`, own), { applied: true }, "an application's key stays unused");
});

test('values that a json column accepts, but jsonb does not, hold no other rows', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.sql('ALTER TABLE $table ALTER payload TYPE json');
  // The backlog exceeds the number of rows that the relay can skip, so the query must recognize the escaped channel.
  const backlog = String.raw`{"channel": "backlog\ud83d\uDE00", "data": "\\u0000 \u0001 \u00e9"}`;
  await outbox.sql('INSERT INTO $table (payload) SELECT $1 FROM generate_series(1, 25000)', [backlog]);
  const proxy = await startProxy(t, api);
  const relay = outbox.relay([proxy.url]);
  const release = await proxy.holdCall('publish', 1);
  const values = [String.raw`["\u0000"]`, String.raw`["\uD800"]`, String.raw`["\\ud83d\ude00"]`, '[1e999999]'];
  for (const data of values) {
    await outbox.insert(`{"channel": "json1", "data": ${data}}`);
    await outbox.insert(`{"channels": ["json2"], "data": ${data}}`, 'broadcast');
  }
  await until(async () => /cannot use/.test(relay.log()) || (await outbox.ids('id > 25000')).length === 0);
  for (const channel of ['json1', 'json2']) t.strictSame(await historyOf(api, channel), values);
  release();
});

test('truncates an error to the length of its column', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.sql('ALTER TABLE $table ALTER error TYPE varchar(14)');
  await outbox.insert({}, 'publsh');
  const relay = outbox.relay([api]);
  await until(async () => /cannot use/.test(relay.log()) || (await outbox.ids('error IS NULL')).length === 0);
  t.strictSame(await outbox.sql('SELECT error FROM $table'), [{ error: 'unknown method' }]);
});

test('a wrong password leaves the rows to another relay, and a missing grant holds only its channel', async (t) => {
  const users = [
    { username: 'all', password: 'right' },
    { username: 'some', password: 'limited', channels: ['c1', 'c2'] },
  ];
  const node = await startNode('secured', { history, access: { users } });
  t.teardown(() => node.close());
  const secured = `http://${node.addresses.api}`;
  const outbox = await createOutbox(t, postgres.url);
  await outbox.fill(9, "'c' || n % 3");
  const wrong = outbox.relay([secured], { user: 'other:hunter2' });
  await wrong.logs(/credentials are missing or wrong/);
  const limited = outbox.relay([secured], { user: 'some:limited' });
  await outbox.drained('id % 3 > 0');
  await Promise.all([limited.logs(/"channel":"c0","error":"forbidden/), wrong.stop()]);
  t.strictSame(await outbox.ids('error IS NULL'), [3, 6, 9]);
  outbox.relay([secured], { user: 'all:right' });
  await outbox.drained();
  t.strictSame(await historyOf(secured, 'c0', 'all:right'), numbers(3, 3, 3));
  t.notMatch(wrong.log(), 'hunter2');
});

test('publishes nothing until its role may delete rows', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.sql("CREATE ROLE reader LOGIN PASSWORD 'pw'; GRANT SELECT ON $table TO reader");
  await outbox.sql(
    'ALTER TABLE $table ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON $table FOR SELECT USING (true)',
  );
  await outbox.fill(1, "'granted'");
  const relay = outbox.relay([api], { database: postgres.url.replace(/\/\/.*@/, '//reader:pw@') });
  await relay.logs(/row-level security/);
  await outbox.sql('CREATE POLICY everything ON $table TO reader USING (true)');
  await relay.logs(/permission denied/);
  t.strictSame(await historyOf(api, 'granted'), []);
  await outbox.sql(/GRANT.*reader/.exec(relay.log())[0]);
  await outbox.drained();
  t.strictSame(await historyOf(api, 'granted'), ['1']);
});

test('holds all later rows until every node has confirmed a revocation', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const proxy = await startProxy(t, api);
  const unconfirmed = { status: 200, body: JSON.stringify({ closed: 0, unconfirmed: ['node-2'] }) };
  proxy.faults.push(unconfirmed, unconfirmed);
  await outbox.insert({ user: 'bob' }, 'tokens.revoke');
  await outbox.fill(1, "'after'");
  const relay = outbox.relay([proxy.url]);
  await outbox.drained();
  t.strictSame(
    proxy.calls.map(({ method }) => method),
    [...Array(3).fill('tokens.revoke'), 'publish'],
  );
  t.match(relay.log(), /"error","message":"tokens.revoke is not confirmed, so the user's access continues/);
});

test(
  'two relays behind PgBouncer deliver a backlog once and in order, although PostgreSQL is killed',
  async (t) => {
    const bouncer = await startPgBouncer(postgres);
    t.teardown(bouncer.stop);
    const outbox = await createOutbox(t, postgres.url);
    await outbox.fill(4000, "'many' || n % 100");
    const proxy = await startProxy(t, api);
    for (let i = 0; i < 2; i++) outbox.relay([proxy.url], { database: bouncer.url });
    const release = await proxy.holdCall('batch', 5);
    await postgres.kill();
    release();
    await postgres.restart();
    const client = await connect(t, postgres.url);
    await until(async () => (await client.query(`SELECT FROM ${outbox.name} LIMIT 1`)).rowCount === 0);
    const histories = await Promise.all(numbers(100).map((n) => historyOf(api, `many${n % 100}`)));
    t.equal(
      histories.join('\n'),
      numbers(100)
        .map((n) => numbers(40, +n, 100))
        .join('\n'),
    );
  },
  pgBouncerIsMissing,
);
