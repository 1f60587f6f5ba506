/** Long intervals retain no memory beyond the node's limit for send buffers. */
import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { turn } from '../../../listeners/harness.js';
import { start } from '../../../listeners/latest-only-harness.js';
import { liveBytes } from '../../../support/collected.js';

const LIMIT = 4_000_000;
const OPTIONS = { name: patternName('*'), intervalMs: 3_600_000, waitingBytes: LIMIT };

/** Publishes to each of `count` channels, at most 1,000 in one tick. */
async function publishAll(publish, count: number, afterTick = () => {}) {
  for (let i = 1; i <= count; i++) {
    publish('x', { channel: `price:${i}` });
    if (i % 1000 === 0) await turn().then(afterTick);
  }
}

async function checkGrowth(t, load: () => unknown) {
  const before = await liveBytes();
  await load();
  const growth = (await liveBytes()) - before;
  t.ok(growth < 1.5 * LIMIT, `the heap grew by ${growth} bytes`);
}

t.test('latestOnly: a new pattern subscriber takes no memory for each waiting message', async (t) => {
  const { audience, clients, publish } = await start(t, { ...OPTIONS, clients: 140 });
  const late = clients.slice(1).map(({ connection }) => connection);
  for (const connection of late) audience.leave(connection);
  for (let i = 0; i < 2; i++) await publishAll(publish, 2000);
  await checkGrowth(t, () => {
    for (const connection of late) audience.join(connection);
  });
});

t.test('latestOnly: the entries of clients whose filters reject a message count toward the limit', async (t) => {
  const { audience, clients, publish } = await start(t, { ...OPTIONS, clients: 140 });
  const records = new Map([[audience.channel, { start: 'now', format: { filter: () => false } }]]);
  for (const { connection } of clients) {
    audience.leave(connection);
    audience.join(Object.assign(connection, { records, wants: () => false }));
  }
  await publishAll(publish, 2000);
  await checkGrowth(t, () => publishAll(publish, 2000));
});

for (const cause of ['the limit', 'an unsubscribe'])
  t.test(`latestOnly: an interval that ${cause} has ended leaves no timer`, async (t) => {
    const { audience, publish } = await start(t, { ...OPTIONS, clients: 0 });
    const subscriber = { id: 'backend', onMessage: () => true };
    const resubscribe = () => {
      audience.leave(subscriber);
      audience.join(subscriber);
    };
    audience.join(subscriber);
    await checkGrowth(t, () => publishAll(publish, 50_000, cause === 'the limit' ? undefined : resubscribe));
  });
