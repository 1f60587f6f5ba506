/** Relays the rows of two tenants, one of which exceeds `groupLimit`. */
import t from 'tap';
import { startNode } from '../../node/cluster.js';
import { until } from '../../support/until.js';
import { createOutbox, historyOf, numbers } from './fixture.js';
import { postgresIsMissing as skip, startPostgres } from './postgres.js';

t.test('Outbox: a group at its limit delays only its own rows', { skip }, async (t) => {
  const postgres = await startPostgres();
  const node = await startNode('node-1', {
    history: [{ channels: ['*'], size: 1000, ttlSeconds: 3600 }],
    channelGroups: ['{group}::*'],
    groupLimit: {
      overrides: [
        { groups: ['flood'], perSecond: 1 },
        { groups: ['busy'], perSecond: 200 },
      ],
    },
  });
  t.teardown(() => Promise.all([postgres.stop(), node.close()]));
  const api = `http://${node.addresses.api}`;
  const outbox = await createOutbox(t, postgres.url);
  // The backlog would take hours, and has more channels than a read can list.
  await outbox.fill(25_000, "'flood::' || n || '-flood-' || n");
  await outbox.insert({ user: 'ann' }, 'tokens.revoke');
  await outbox.fill(300, "'busy::1'");
  await outbox.insert({ channels: ['flood::x', 'flood::y'], data: 0 }, 'broadcast');
  // The name of this group begins with that of the limited one.
  await outbox.fill(300, "'flood:control::1'");
  const relay = outbox.relay([api]);
  await outbox.drained("id > 25000 AND method <> 'broadcast'");
  await relay.stop();
  t.strictSame(await historyOf(api, 'flood:control::1'), numbers(300));
  let busy: string[] | null = null;
  // Reads count toward the limit too.
  await until(async () => {
    busy = await historyOf(api, 'busy::1').catch(() => null);
    return busy !== null;
  });
  t.strictSame(busy, numbers(300));
  t.strictSame(await outbox.ids('error IS NOT NULL'), []);
  t.ok((await outbox.ids()).length > 24_000);
  t.match(relay.log(), /group_limited.*flood/);
  t.notMatch(relay.log(), /cannot use the API|"attempts":2/);
});
