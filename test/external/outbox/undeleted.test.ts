/** Checks that one relay sends a confirmed row once, whatever makes its deletion fail. */
import t, { type Test } from 'tap';
import { CENTRIFUGO_FORMAT } from '../../../src/outbox/formats/centrifugo.js';
import { Relay } from '../../../src/outbox/relay.js';
import { startProxy } from '../../clients/http-proxy.js';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { createOutbox } from './fixture.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

const test = (name: string, run: (t: Test) => Promise<void>) =>
  t.test(`Outbox: ${name}`, { skip: postgresIsMissing }, run);

const postgres = postgresIsMissing ? null : await startPostgres();
const node = await startNode('node-1', {});
const api = `http://${node.addresses.api}`;
t.teardown(() => Promise.all([postgres?.stop(), node.close()]));

/** Adds a trigger named `audit`. `runs` waits until it has run that often, which a sequence counts in spite of rollbacks. */
async function addTrigger(outbox, body: string, kind = 'TRIGGER audit BEFORE DELETE ON $table') {
  await outbox.sql(`CREATE SEQUENCE $table_runs;
    CREATE FUNCTION $table_audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM nextval('$table_runs'); ${body}; END $$;
    CREATE ${kind} FOR EACH ROW EXECUTE FUNCTION $table_audit()`);
  const count = async () => Number((await outbox.sql('SELECT last_value FROM $table_runs'))[0].last_value);
  return {
    runs: (times: number) => until(async () => (await count()) >= times),
    drop: () => outbox.sql('DROP TRIGGER audit ON $table'),
  };
}

const DEFERRED = 'CONSTRAINT TRIGGER audit AFTER DELETE ON $table INITIALLY DEFERRED';

for (const [cause, logged, body, kind] of [
  ['a trigger fails', /"context":"[^}]*PL\/pgSQL function \w+_audit/, 'INSERT INTO missing VALUES (1)'],
  ['the commit fails', /"error":"refused".*"undeletedRows":1/, "RAISE 'refused'", DEFERRED],
  ['a trigger skips it', /prevents changes to row 1/, 'RETURN NULL'],
  ['the connection breaks', /terminat/, 'PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60)'],
])
  test(`sends a revocation once if it cannot be deleted because ${cause}`, async (t) => {
    const outbox = await createOutbox(t, postgres.url);
    const trigger = await addTrigger(outbox, body, kind);
    const proxy = await startProxy(t, api);
    await outbox.insert({ user: 'ann' }, 'tokens.revoke');
    await outbox.fill(1, "'later'");
    const relay = outbox.relay([proxy.url]);
    await trigger.runs(3);
    t.equal(proxy.calls.length, 1);
    t.equal(relay.log().match(/relay is ready/g).length, 1, 'the relay stays unready');
    t.match(relay.log(), logged);
    await trigger.drop();
    await outbox.drained();
    await relay.stop();
    t.strictSame(
      proxy.calls.map(({ method }) => method),
      ['tokens.revoke', 'publish'],
    );
    t.equal(relay.attempts.confirmed, 2);
  });

test('sends a row once if its response arrives after the deletion of another row has failed', async (t) => {
  const outbox = await createOutbox(t, postgres.url);
  const trigger = await addTrigger(outbox, "RAISE 'refused'");
  const proxy = await startProxy(t, api);
  await outbox.insert({ channels: ['slow'], data: 1 }, 'broadcast');
  const relay = outbox.relay([proxy.url]);
  const release = await proxy.holdCall('broadcast', 1);
  await outbox.fill(1, "'fast'");
  await relay.logs(/refused/);
  await trigger.drop();
  await relay.logs(/refused.*relay is ready/s);
  // Each poll and each round of a turn updates the statistics, so the relay has had time to send the row again.
  const { updateStats } = Relay.prototype;
  let rounds = 0;
  t.capture(Relay.prototype, 'updateStats', function (...args) {
    rounds++;
    return updateStats.apply(this, args);
  });
  await until(() => rounds >= 5);
  release();
  await outbox.drained();
  t.strictSame([proxy.count('broadcast'), proxy.count('publish')], [1, 1]);
});

test('sends a row once if a trigger updates it instead, in a table without created_at', async (t) => {
  const outbox = await createOutbox(t, postgres.url, CENTRIFUGO_FORMAT);
  await outbox.sql('ALTER TABLE $table DROP created_at');
  const trigger = await addTrigger(outbox, 'UPDATE $table SET partition = 1 WHERE id = OLD.id; RETURN NULL');
  const proxy = await startProxy(t, api);
  await outbox.insert({ user: 'ann' }, 'disconnect');
  const relay = outbox.relay([proxy.url]);
  await trigger.runs(3);
  t.equal(proxy.calls.length, 1);
  t.match(relay.log(), /prevents changes to row 1/);
});
