/** What the subscribers of every protocol learn after a freeze, a partition and a crash of a real process. */
import { Redis } from 'ioredis';
import t, { type Test } from 'tap';
import { connect } from '../../../adapters/centrifuge/servers.js';
import { isBackend, observe, payload, VARIANTS } from '../../../conformance/adapters/observers.js';
import { SERVERS } from '../../../conformance/adapters/protocols.js';
import { Cluster, SHORT_TIMEOUTS } from '../../../processes/cluster.js';
import { call } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { until } from '../../../support/until.js';

const CLIENTS = VARIANTS.filter((one) => !isBackend(one));
const cluster = await Cluster.start(3, (id) => [
  SHORT_TIMEOUTS,
  `servers=${JSON.stringify(SERVERS)}`,
  id === 'node-3' ? 'node.role=gateway' : 'history=[{channels: ["log-*"], size: 5}]',
]);
t.teardown(() => cluster.stop());
const [healthy, full, gateway] = cluster.nodes;

const publish = (node: NodeProcess, channel: string, number: number): Promise<void> =>
  until(async () => {
    const body = { channel, data: payload(number), idempotencyKey: `${channel}-${number}` };
    return (await call(node.addresses.api, 'publish', body)).status === 200;
  });

const observeAll = (t: Test, node: NodeProcess, channel: string, variants = VARIANTS) =>
  Promise.all(variants.map(async (one) => ({ name: one.name, events: await observe(t, one, node, channel) })));

async function expect(t: Test, clients: Awaited<ReturnType<typeof observeAll>>, event: number | 'loss', what: string) {
  for (const { name, events } of clients) t.equal(await events.next(), event, `${name} ${what}`);
}

/** Subscribes with centrifuge-js and ioredis. Returns a function that tells how often each has subscribed or connected. */
async function useLibraries(t: Test, { addresses }: NodeProcess, channel: string): Promise<() => number[]> {
  const counts = [0, 0];
  const subscription = connect(t, `ws://${addresses.clients[2]}/connection/websocket`).newSubscription(channel);
  subscription.on('subscribed', () => counts[0]++).subscribe();
  const redis = new Redis(`redis://${addresses.redis}`).on('ready', () => counts[1]++).on('error', () => {});
  t.teardown(() => redis.disconnect());
  await Promise.all([subscription.ready(), redis.subscribe(channel)]);
  return () => counts;
}

async function isolate(victim: NodeProcess, fault: 'freeze' | 'partition'): Promise<() => Promise<void>> {
  const others = cluster.nodes.filter((node) => node !== victim);
  if (fault === 'freeze') victim.signal('SIGSTOP');
  else for (const other of others) cluster.cut(victim, other);
  await cluster.agrees(others);
  if (fault === 'partition') await cluster.agrees([victim]);
  return () => {
    victim.signal('SIGCONT');
    cluster.heal();
    return cluster.agrees();
  };
}

for (const [role, victim] of Object.entries({ 'full node': full, gateway }))
  for (const fault of ['freeze', 'partition'] as const)
    t.test(
      `Loss reporting: a ${fault} of a ${role} notifies only the clients that have missed a message`,
      async (t) => {
        const [lost, quiet, back] = ['lost', 'quiet', 'back'].map((name) => `${name}-${victim.id}-${fault}`);
        const affected = await observeAll(t, victim, lost);
        const subscribes = await useLibraries(t, victim, lost);
        const unaffected = await observeAll(t, victim, quiet, CLIENTS);
        const onHealthy = await observeAll(t, healthy, lost, CLIENTS);
        const otherSide = fault === 'partition' ? await observeAll(t, healthy, back) : [];
        await publish(healthy, quiet, 0);
        await expect(t, unaffected, 0, 'is subscribed');

        const heal = await isolate(victim, fault);
        await publish(healthy, lost, 1);
        if (fault === 'partition') await publish(victim, back, 1);
        await expect(t, onHealthy, 1, 'receives the message on the healthy node');
        await heal();

        await expect(t, affected, 'loss', 'is notified');
        await expect(t, otherSide, 'loss', 'is notified on the other side');
        await until(() => String(subscribes()) === '2,2', 'the client libraries have subscribed again');
        for (const channel of [quiet, lost]) await publish(healthy, channel, 2);
        await expect(t, unaffected, 2, 'of another channel is not notified');
        await expect(t, onHealthy, 2, 'is not notified on the healthy node');
      },
    );

t.test(
  'Recovery: after a freeze, clients receive the missed messages of a history, or a gap if those are gone',
  async (t) => {
    const kept = await observeAll(t, gateway, 'log-kept');
    const gone = await observeAll(t, gateway, 'log-gone');
    for (const channel of ['log-kept', 'log-gone']) await publish(healthy, channel, 0);
    await expect(t, [...kept, ...gone], 0, 'is subscribed');
    const heal = await isolate(gateway, 'freeze');
    await publish(healthy, 'log-kept', 1);
    // The last 100 messages are retained briefly regardless of the size.
    for (let i = 1; i <= 110; i++) await publish(healthy, 'log-gone', i);
    await heal();
    await expect(t, kept, 1, 'receives the missed message');
    for (const { name, events } of gone) await until(() => events.all.includes('loss'), `${name} is notified`);
    await publish(healthy, 'log-kept', 2);
    await expect(t, kept, 2, 'stays subscribed');
  },
);

t.test('Loss reporting: the crash and restart of a peer notify no client', async (t) => {
  const clients = await observeAll(t, healthy, 'crash', CLIENTS);
  await publish(gateway, 'crash', 0);
  await expect(t, clients, 0, 'is subscribed');
  const gaps = healthy.gaps().length;
  await gateway.end('SIGKILL');
  await cluster.agrees([healthy, full]);
  await gateway.start();
  await until(() => healthy.gaps().length > gaps);
  // A later loss proves that the node has sent any earlier notices.
  const later = await observeAll(t, healthy, 'later', CLIENTS);
  const heal = await isolate(gateway, 'partition');
  await publish(gateway, 'later', 0);
  await heal();
  await expect(t, later, 'loss', 'is notified of a later loss');
  await publish(gateway, 'crash', 1);
  await expect(t, clients, 1, 'stays subscribed');
});
