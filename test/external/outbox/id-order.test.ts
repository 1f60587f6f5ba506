/** Checks which generators of IDs the relay accepts. */
import t, { type Test } from 'tap';
import { startNode } from '../../node/cluster.js';
import { createOutbox, runCommand } from './fixture.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

const test = (name: string, run: (t: Test) => Promise<void>) =>
  t.test(`Outbox: ${name}`, { skip: postgresIsMissing }, run);

const postgres = postgresIsMissing ? null : await startPostgres();
const node = await startNode('node-1', {});
const api = `http://${node.addresses.api}`;
t.teardown(() => Promise.all([postgres?.stop(), node.close()]));

const NO_DEFAULT = 'ALTER TABLE $table ALTER id DROP IDENTITY';
const withSequence = (options: string, value = "nextval('$table_ids')") =>
  `${NO_DEFAULT}; CREATE SEQUENCE $table_ids ${options}; ALTER TABLE $table ALTER id SET DEFAULT ${value}`;

for (const [change, reason] of [
  [NO_DEFAULT, /does not take its values from a sequence/],
  [withSequence('', "nextval('$table_ids') % 100"), /does not take its values from a sequence/],
  [withSequence('INCREMENT 50'), /lets applications reserve blocks of 50 values/],
  [withSequence('INCREMENT -1 MAXVALUE 1000'), /counts down/],
  [withSequence('CYCLE'), /restarts after its maximum/],
  ['ALTER TABLE $table ALTER id SET CACHE 20', /each connection reserves 20 values/],
])
  test(`refuses to start after "${change}", and names a remedy that works`, async (t) => {
    const outbox = await createOutbox(t, postgres.url);
    await outbox.sql(change);
    const { message } = await outbox.relay([api]).running.catch((error) => error);
    t.match(message, reason);
    await outbox.sql(/ALTER .*?;/.exec(message)[0]);
    await outbox.fill(1, "'a'");
    outbox.relay([api]);
    await outbox.drained();
  });

for (const change of [withSequence(''), 'ALTER TABLE $table ALTER id SET INCREMENT 10'])
  test(`accepts the IDs after "${change}"`, async (t) => {
    const outbox = await createOutbox(t, postgres.url);
    await outbox.sql(change);
    await outbox.fill(1, "'a'");
    const relay = outbox.relay([api]);
    await Promise.race([outbox.drained(), relay.running]);
    t.strictSame(await outbox.ids(), []);
  });

test('the command exits with code 2 for IDs that the application assigns, unless it is told to trust them', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  await outbox.sql(`${NO_DEFAULT}; INSERT INTO $table (id, payload) VALUES (1, '{"channel": "a", "data": 1}')`);
  const args = ['--database', postgres.url, '--table', outbox.name, '--api', api];
  const refused = runCommand(t, args);
  t.equal(await refused.ended, 2);
  t.match(refused.output, /GenerationType.IDENTITY.*--trust-id-order/);
  t.strictSame(await outbox.ids(), [1]);
  runCommand(t, [...args, '--trust-id-order']);
  await outbox.drained();
});
