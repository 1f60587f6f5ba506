/** Long intervals retain no memory beyond the node's limit for send buffers. */
import t from 'tap';
import { patternName } from '../../../../src/core/channels/pattern.js';
import { createHeapBudgets } from '../../../../src/flow-control/heap-budget.js';
import { turn } from '../../../listeners/harness.js';
import { start } from '../../../listeners/latest-only-harness.js';
import { liveBytes } from '../../../support/collected.js';
import { advanceUntil } from '../../../support/manual-clock.js';
import { until } from '../../../support/until.js';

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

/** The part of a 128 MB heap that the budgets divide. */
const SMALL_HEAP = 96 * 1024 * 1024;

t.test('latestOnly: stalled clients stay within a share of the heap, and a smaller backlog is kept', async (t) => {
  const { requests } = createHeapBudgets(SMALL_HEAP);
  const options = { name: OPTIONS.name, intervalMs: 0, autoPong: false, clients: 61, requests };
  const { audience, clients, clock, counts, publish } = await start(t, options);
  const [{ connection: slow }] = clients;
  audience.leave(slow);
  publish('x'.repeat(10_000));
  await turn();
  await clock.advance(6000);
  await checkGrowth(t, () => publishAll(publish, 12_000));
  t.equal(counts.get('drops_total:latest_only_memory'), 60);
  t.equal(requests.usedBytes, 0);
  audience.join(slow);
  for (let i = 0; i < 2; i++) await publishAll(publish, 4000);
  t.ok(slow.isOpen);
  t.ok(counts.get('latest_only_skipped_total') > 3000);
});

for (const slowConsumerPolicy of ['close', 'drop'])
  t.test(`latestOnly: a burst above that share reaches clients that keep up (${slowConsumerPolicy})`, async (t) => {
    const { requests } = createHeapBudgets(LIMIT);
    const server = { slowConsumerPolicy, maxBackpressureBytes: 32_768 };
    const { clients, clock, counts, publish } = await start(t, { name: OPTIONS.name, clients: 3, requests, server });
    const texts = Array.from({ length: 400 }, (_, i) => String(i));
    for (const text of texts) publish(text.padEnd(100), { channel: `price:${text}` });
    t.ok(requests.usedBytes <= requests.maxBytes / 2);
    if (!t.notOk(counts.get('drops_total:latest_only_memory'))) return;
    const received = clients.map(() => []);
    for (const [i, { socket }] of clients.entries())
      socket.on('message', (data) => received[i].push(String(data).trim()));
    const isComplete = until(() => received.every((list) => list.includes('399')));
    await advanceUntil(clock, isComplete);
    for (const list of received) t.strictSame(list, texts);
  });

t.test('latestOnly: intervals end early before they fill the heap', async (t) => {
  const { requests } = createHeapBudgets(4 * LIMIT);
  const { audience, publish } = await start(t, { ...OPTIONS, waitingBytes: undefined, clients: 0, requests });
  audience.join({ id: 'backend', onMessage: () => true });
  await checkGrowth(t, () => publishAll(publish, 50_000));
});
