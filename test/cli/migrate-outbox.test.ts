import t from 'tap';
import { Migration } from './centrifugo/migration.js';

t.test('Migrate: prints the outbox command for each enabled PostgreSQL consumer, without its password', async (t) => {
  const consumer = (outbox_table_name: string, enabled = true) => ({
    name: 'orders',
    type: 'postgresql',
    enabled,
    postgresql: { dsn: 'postgres://app:hunter2@db/app', outbox_table_name, num_partitions: 4, tls: { enabled: true } },
  });
  const consumers = [consumer('app.outbox'), consumer(`"Ann's"`), consumer('unused', false)];
  const { report, isComplete } = await Migration.run(t, { consumers });
  t.ok(isComplete);
  t.strictSame(report.match(/(?<=`lumesh outbox --format centrifugo --table ).*?(?=`)/g), [
    'app.outbox',
    `'"Ann'\\''s"'`,
  ]);
  t.match(report, /consumers\.0\.postgresql\.tls\.enabled: .*sslmode/);
  t.notMatch(report, /hunter2|Kafka/);
});
