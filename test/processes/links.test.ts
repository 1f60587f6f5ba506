/**
 * Resets, blocks and cuts the links between real processes under load. Every message must be delivered or reported as
 * missed. Each test starts with a healthy cluster.
 */
import t from 'tap';
import { until } from '../until.js';
import { Cluster, SHORT_TIMEOUTS } from './cluster.js';
import { reaches, timeToAgree, underLoad } from './load.js';

const cluster = await Cluster.start(3, [SHORT_TIMEOUTS]);
t.teardown(() => cluster.stop());
const [first, second, third] = cluster.nodes;

t.test(
  'Link failure: after resets and one-way partitions, every message is delivered or reported as missed',
  async (t) => {
    const load = await underLoad(cluster);
    for (let round = 0; round < 3; round++) {
      for (const { proxy } of cluster.nodes) proxy.reset();
      await reaches(first, 3);
    }
    for (const blockInbound of [true, false]) {
      for (const other of [first, second]) {
        if (blockInbound) cluster.block(other, third);
        else cluster.block(third, other);
      }
      const ms = await timeToAgree(cluster, [first, second]);
      t.comment(`${third.id} cannot ${blockInbound ? 'receive' : 'send'}: removed after ${ms} ms`);
      cluster.heal();
      t.comment(`healed: views agree after ${await timeToAgree(cluster)} ms`);
      await reaches(first, 3);
    }
    await load.verify(t, cluster);
  },
);

t.test('Link failure: two nodes without a direct link remain members through a relay', async (t) => {
  const load = await underLoad(cluster);
  cluster.cut(first, second);
  await until(async () => (await first.stateOf(second.id)) === 'alive, not connected', 'the link is down');
  await until(async () => (await first.stateOf(second.id)) === `alive, through ${third.id}`, 'the third node relays');
  await reaches(first, 3);
  t.equal((await first.members()).length, 3);
  cluster.heal();
  await cluster.agrees();
  await reaches(first, 3);
  await load.verify(t, cluster);
});
