import t from 'tap';
import { Nodes } from '../../../src/outbox/nodes.js';
import { LOCK_TIMEOUT_MS, OutboxTable } from '../../../src/outbox/table.js';
import { startMesh } from '../../node/cluster.js';
import { createOutbox, historyOf } from './fixture.js';
import { postgresIsMissing, startPostgres } from './postgres.js';

t.test(
  'Outbox: a relay that was frozen beyond the lock timeout sends nothing until it has renewed the lock',
  { skip: postgresIsMissing },
  async (t) => {
    const postgres = await startPostgres();
    const [node] = await startMesh(1, { history: [{ channels: ['*'], size: 10, ttlSeconds: 3600 }] });
    t.teardown(() => Promise.all([postgres.stop(), node.close()]));
    const api = `http://${node.addresses.api}`;
    const outbox = await createOutbox(t, postgres.url);
    await outbox.insert({ channel: 'a', data: 'one' });

    const events = [];
    const now = performance.now.bind(performance);
    t.capture(performance, 'now', () => now() + (events.includes('frozen') ? LOCK_TIMEOUT_MS : 0));
    const { read, commitAndBegin } = OutboxTable.prototype;
    const { send } = Nodes.prototype;
    // The clock jumps between the relay's first read and its first request.
    t.capture(OutboxTable.prototype, 'read', async function (...args) {
      const result = await read.apply(this, args);
      if (events.length === 0) events.push('frozen');
      return result;
    });
    t.capture(OutboxTable.prototype, 'commitAndBegin', async function (...args) {
      const hasLock = await commitAndBegin.apply(this, args);
      events.push('renewed');
      return hasLock;
    });
    t.capture(Nodes.prototype, 'send', function (...args) {
      events.push('sent');
      return send.apply(this, args);
    });

    const relay = outbox.relay([api]);
    await outbox.drained();
    await relay.stop();
    t.strictSame([...new Set(events)], ['frozen', 'renewed', 'sent']);
    t.strictSame(await historyOf(api, 'a'), ['one']);
  },
);
