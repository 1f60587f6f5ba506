/** Runs the statements of "Replay rows after a restore" in docs/outbox.md. */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { LUMESH_FORMAT } from '../../../src/outbox/formats/lumesh.js';
import { startNode } from '../../node/cluster.js';
import { temporaryDirectory } from '../../support/directories.js';
import { until } from '../../support/until.js';
import { createOutbox, historyOf } from './fixture.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

const page = readFileSync(new URL('../../../docs/outbox.md', import.meta.url), 'utf8');
const section = /^## Replay rows after a restore$.*?^## /ms.exec(page)![0];
const [keepCopies, replay] = [...section.matchAll(/```sql\n(.*?)```/gs)].map(([, sql]) => sql);

t.test('Outbox: replayed rows fill a restored history in order and once', { skip: postgresIsMissing }, async (t) => {
  const postgres = await startPostgres({ settings: { wal_level: 'logical' } });
  t.teardown(() => postgres.stop());
  const outbox = await createOutbox(t, postgres.url, LUMESH_FORMAT, 'lumesh_outbox');
  await outbox.sql("CREATE ROLE relay LOGIN PASSWORD 'pw'; GRANT SELECT, DELETE, UPDATE (error) ON $table TO relay");
  await outbox.sql(keepCopies);
  await outbox.sql('CREATE PUBLICATION everything FOR ALL TABLES');
  const database = Object.assign(new URL(postgres.url), { username: 'relay', password: 'pw' }).href;
  const root = temporaryDirectory(t);

  /** Runs a node and a relay until the table is empty, and returns the history. */
  async function relayInto(directory: string): Promise<string[]> {
    const history = [{ channels: ['orders'], durable: true, size: 100, ttlSeconds: 3600 }];
    const node = await startNode('node-1', { history, storage: { directory: join(root, directory), bootstrap: 1 } });
    await until(() => node.mesh.storage.status()?.state === 'settled');
    const api = `http://${node.addresses.api}`;
    const relay = outbox.relay([api], { database });
    await outbox.drained();
    await relay.stop();
    return historyOf(api, 'orders').finally(() => node.close());
  }

  await outbox.insert({ channel: 'orders', data: 'in the backup' });
  await relayInto('data');
  cpSync(join(root, 'data'), join(root, 'backup'), { recursive: true });
  await outbox.sql('ALTER TABLE $table ADD tenant integer NOT NULL DEFAULT 0');
  await outbox.insert({ channel: 'orders', data: 'lost' });
  await relayInto('data');
  await outbox.insert({ channel: 'orders', data: 'pending' });

  await outbox.sql(replay.replace(/'\d{4}-.+?'/, "'-infinity'"));
  t.strictSame(await outbox.ids(), [1, 2, 3]);
  t.strictSame(await relayInto('backup'), ['in the backup', 'lost', 'pending']);
});

t.test('Outbox: two statements of the manual upgrade the copies of 0.16.0', { skip: postgresIsMissing }, async (t) => {
  const postgres = await startPostgres({ settings: { wal_level: 'logical' } });
  t.teardown(() => postgres.stop());
  const outbox = await createOutbox(t, postgres.url, LUMESH_FORMAT, 'lumesh_outbox');
  await outbox.sql(`CREATE TABLE sent_outbox_rows (LIKE lumesh_outbox, sent_at timestamptz NOT NULL);
    CREATE FUNCTION keep_outbox_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
      INSERT INTO sent_outbox_rows SELECT OLD.*, clock_timestamp(); RETURN NULL; END $$;
    CREATE TRIGGER keep AFTER DELETE ON lumesh_outbox FOR EACH ROW EXECUTE FUNCTION keep_outbox_row();
    CREATE PUBLICATION everything FOR ALL TABLES`);
  await outbox.fill(2, "'a'");
  await outbox.sql('DELETE FROM $table WHERE id = 1');
  await outbox.sql(/^ALTER TABLE.*?^END \$\$;/ms.exec(keepCopies)[0]);
  await outbox.sql('ALTER TABLE $table ADD tenant integer; DELETE FROM $table');
  await outbox.sql(replay.replace(/'\d{4}-.+?'/, "'-infinity'"));
  t.strictSame(await outbox.ids(), [1, 2]);
});
