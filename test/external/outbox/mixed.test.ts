/** Relays seeded rows of all kinds while single rows, responses, nodes and the relay fail. `SEED` selects other rows. */
import t, { type Test } from 'tap';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { SeededRandom } from '../../../src/sim/world/random.js';
import { startProxy } from '../../clients/http-proxy.js';
import { Client } from '../../node/cluster.js';
import { DurableCluster } from '../../processes/durable-cluster.js';
import { claimPort } from '../../support/ports.js';
import { until } from '../../support/until.js';
import { baselineMissing, buildBaseline } from '../upgrade/baseline.js';
import { createOutbox, historyOf, numbers, post, runCommand } from './fixture.js';
import { CHANNELS, HISTORY, MAPS, MixedRows } from './mixed-rows.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

const SEED = Number(process.env.SEED ?? 1);
const postgres = postgresIsMissing ? null : await startPostgres();
t.teardown(() => postgres?.stop());

/** Collects the events of all channels and maps. After a gap, it recovers from its last position. */
async function subscribe(t: Test, address: string) {
  const client = await Client.open(address);
  t.teardown(() => client.close());
  const events = Object.fromEntries([...CHANNELS, ...MAPS].map((name) => [name, []]));
  const positions = new Map<string, string>();
  const follow = (channel: string) => {
    const kind = MAPS.includes(channel) ? { map: true } : { positions: true };
    client.send({ op: 'subscribe', channel, since: positions.get(channel), ...kind });
  };
  const behind = new Set<string>();
  client.socket.on('message', (bytes) => {
    const { op, channel, position, key, data, removed, success } = JSON.parse(String(bytes));
    if (op === 'gap' && !behind.has(channel)) {
      behind.add(channel);
      client.send({ op: 'unsubscribe', channel });
    } else if (op === 'unsubscribe') {
      behind.delete(channel);
      follow(channel);
    } else if (op === 'subscribe' && !success) follow(channel);
    if (behind.has(channel) || position === undefined) return;
    positions.set(channel, position);
    if (op === 'message') events[channel].push(data);
    if (op === 'change') events[channel].push(removed ? `${key} removed` : `${key}=${data}`);
  });
  Object.keys(events).forEach(follow);
  await until(() => positions.size === Object.keys(events).length, 'the subscriptions');
  return events;
}

/** The relay uses the first two nodes, and the subscriber the third. `programs` selects another release for the first nodes. */
async function setUp(t: Test, programs: string[] = []) {
  const cluster = new DurableCluster(t, [`history=${JSON.stringify(HISTORY)}`, 'clients.subscribe=[room.*, board.*]']);
  const apis = [];
  for (const [i, node] of (await cluster.add(3)).entries()) {
    const port = await claimPort();
    node.flags = [...node.flags, `api.port=${port}`];
    node.program = programs[i] ?? node.program;
    apis.push(`http://127.0.0.1:${port}`);
  }
  await cluster.start();
  await cluster.settled();
  const events = await subscribe(t, cluster.nodes[2].addresses.clients[0]);
  const outbox = await createOutbox(t, postgres.url);
  const rows = new MixedRows(new SeededRandom(SEED, 'rows'));
  const insert = (count: number) =>
    outbox.sql(
      `INSERT INTO $table (method, payload) SELECT value->>'method', value->'payload'
       FROM jsonb_array_elements($1) WITH ORDINALITY ORDER BY ordinality`,
      [JSON.stringify(rows.draw(count))],
    );
  async function check(): Promise<void> {
    await outbox.drained('error IS NULL');
    t.strictSame(await outbox.ids(), rows.failedIds, 'only the rows that fail alone have an error');
    for (const [channel, expected] of rows.maps) {
      const { entries } = await post(`${apis[2]}/v2/map.get`, { channel });
      t.strictSame(Object.fromEntries(entries.map(({ key, data }) => [key, data])), Object.fromEntries(expected));
    }
    await until(() => Object.entries(rows.events).every(([name, { length }]) => events[name].length >= length));
    t.strictSame(events, rows.events, 'the subscriber sees the order of the table');
    const { revocations } = await post(`${apis[2]}/v2/tokens.revocations`, { limit: 1000 });
    t.strictSame(revocations.map(({ user }) => user).sort(), rows.revokedUsers.toSorted());
  }
  return { cluster, apis, outbox, insert, check };
}

t.test('Outbox: rows of all kinds keep their order through failures', { skip: postgresIsMissing }, async (t) => {
  const { cluster, apis, outbox, insert, check } = await setUp(t);
  const random = new SeededRandom(SEED, 'faults');
  const proxies = [await startProxy(t, apis[0]), await startProxy(t, apis[1])];
  for (const { faults } of proxies)
    for (let i = 0; i < 1000; i++) faults.push(random.chance(0.03) ? 'reset' : undefined);
  const urls = proxies.map(({ url }) => url).join(',');
  const startRelay = () => runCommand(t, ['--database', postgres.url, '--table', outbox.name, '--api', urls]);
  const calls = () => proxies.flatMap((proxy) => proxy.calls);
  let relay = startRelay();
  for (const victim of random.shuffle(['relay', 'relay', 'relay', cluster.nodes[0], cluster.nodes[1]])) {
    const killAt = calls().length + random.integer(3, 15);
    await insert(200);
    await until(() => calls().length >= killAt, 'the relay is sending');
    if (victim === 'relay') {
      relay.signal('SIGKILL');
      relay = startRelay();
    } else {
      await cluster.kill([victim]);
      await cluster.start([victim]);
      await cluster.settled();
    }
  }
  await check();
  for (const list of ['publishes', 'mapWrites'])
    t.ok(
      calls().some(({ params }) => params.ordered && params[list]?.length > 5),
      `${list} were sent in ordered batches`,
    );
});

t.test('Outbox: nodes of the previous release', { skip: postgresIsMissing || baselineMissing }, async (t) => {
  const { apis, outbox, insert, check } = await setUp(t, [buildBaseline()]);
  // The first relay calls the older node, and the second a newer one for which that node leads some channels.
  for (const api of apis.slice(0, 2)) {
    await insert(200);
    const relay = outbox.relay([api]);
    await check();
    await relay.stop();
  }
  const other = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
  await other.fill(30, "'room.centrifugo'");
  other.relay([apis[0]]);
  await other.drained();
  t.strictSame(await historyOf(apis[0], 'room.centrifugo'), numbers(30));
});
