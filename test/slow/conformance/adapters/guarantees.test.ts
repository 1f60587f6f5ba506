/**
 * The promises of docs/guarantees.md that a subscriber can observe, on every protocol. test/conformance/adapters has delivery,
 * counts and the order of one publisher, replay.test.ts has recovery, and partition.test.ts has the loss in a partition.
 */
import t, { type Test } from 'tap';
import type { PublishResult } from '../../../../src/core/message/outcome.js';
import type { RunningNode } from '../../../../src/node/running-node.js';
import { isBackend, observe, payload, VARIANTS } from '../../../conformance/adapters/observers.js';
import { SERVERS } from '../../../conformance/adapters/protocols.js';
import { startSubjects } from '../../../conformance/topology.js';
import { startNode } from '../../../node/cluster.js';
import { until } from '../../../support/until.js';

const QUEUE_FRAMES = 256;
const settings = { servers: SERVERS, history: [{ channels: ['log-*'] }] };
const [node, publisher] = await startSubjects(t, 2, settings);
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

function publish(from: RunningNode, channel: string, number: number, options = {}): Promise<PublishResult> {
  return new Promise((resolve, reject) => {
    const refused = from.mesh.publish({ channel, data: Buffer.from(payload(number)), binary: false }, options, resolve);
    if (refused !== null) reject(new Error(refused.text));
  });
}

const observeAll = (t: Test, channel: string, variants = VARIANTS) =>
  Promise.all(variants.map(async (one) => ({ name: one.name, events: await observe(t, one, node, channel) })));

async function addNode(t: Test, id: string, cluster = {}): Promise<RunningNode> {
  const added = await startNode(id, { ...settings, cluster: { seeds: [node.addresses.peers], ...cluster } });
  t.teardown(() => added.close());
  return added;
}

for (const channel of ['plain', 'log']) {
  t.test(`Delivery: a node that joins and leaves causes no loss and no notice (${channel})`, async (t) => {
    const clients = await observeAll(t, `${channel}-members`);
    let isDone = false;
    const change = addNode(t, `guest-${channel}`).then(async (guest) => {
      await guest.close();
      isDone = true;
    });
    let count = 0;
    while (!isDone) await publish(publisher, `${channel}-members`, count++);
    await change;
    await publish(publisher, `${channel}-members`, count++);
    for (const { name, events } of clients) t.strictSame(await events.first(count), range(count), name);
  });

  t.test(`Duplicates: a retry with an idempotency key on another node is not delivered (${channel})`, async (t) => {
    const clients = await observeAll(t, `${channel}-key`);
    for (const from of [publisher, node]) await publish(from, `${channel}-key`, 0, { key: 'once' });
    await publish(node, `${channel}-key`, 1);
    for (const { name, events } of clients) t.strictSame(await events.first(2), [0, 1], name);
  });

  t.test(
    `Exclusion: the excluded client skips the message without a gap, and is not counted (${channel})`,
    async (t) => {
      for (const [index, protocol] of VARIANTS.entries()) {
        const name = `${channel}-exclude-${index}`;
        const excluded = await observe(t, protocol, node, name);
        const [{ id }] = node.mesh.subscriptions.subscribersTo(name);
        const other = await observe(t, protocol, node, name);
        t.has(await publish(publisher, name, 0, { exclude: id }), { success: 1, fail: 0 }, protocol.name);
        await publish(publisher, name, 1);
        t.strictSame([await excluded.first(1), await other.first(2)], [[1], [0, 1]], protocol.name);
      }
    },
  );
}

t.test(
  'Order: all subscribers of a history see the messages of two nodes in the order of their positions',
  async (t) => {
    const clients = await observeAll(t, 'log-order');
    const results = await Promise.all(range(100).map((i) => publish(i % 2 ? node : publisher, 'log-order', i)));
    const order = range(100).sort((a, b) => results[a].position!.offset - results[b].position!.offset);
    for (const { name, events } of clients) t.strictSame(await events.first(100), order, name);
  },
);

// A peer names the channels of up to 64 dropped messages in its queue, and sends a loss report for more.
for (const excess of [10, 100])
  t.test(`Loss reporting: an overflow by ${excess} messages notifies only the clients of their channel`, async (t) => {
    const sender = await addNode(t, `sender-${excess}`, { queueFrames: QUEUE_FRAMES });
    const [busy, quiet] = [`busy-${excess}`, `quiet-${excess}`];
    const affected = await observeAll(t, busy);
    const others = await observeAll(
      t,
      quiet,
      VARIANTS.filter((one) => !isBackend(one)),
    );
    await Promise.all(range(QUEUE_FRAMES + excess).map((i) => publish(sender, busy, i)));
    for (const { name, events } of affected)
      t.strictSame(await events.first(QUEUE_FRAMES + 1), [...range(QUEUE_FRAMES), 'loss'], name);
    await until(() => node.mesh.gaps.notices.count === 0);
    await publish(sender, quiet, 0);
    for (const { name, events } of others) t.equal(await events.next(), 0, name);
  });
