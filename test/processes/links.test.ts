/**
 * Resets, blocks and cuts the links between real processes under load. Every message must be delivered or reported as
 * missed. Each test starts with a healthy cluster.
 */
import t from 'tap';
import { until } from '../until.js';
import { Cluster, IMPATIENT } from './cluster.js';
import { reaches, timeToAgree, underLoad } from './load.js';

const cluster = await Cluster.start(3, [IMPATIENT]);
t.teardown(() => cluster.stop());
const [first, second, third] = cluster.nodes;

t.test(
  'Link failure: after resets and one-way partitions, every message is delivered or reported as missed',
  async (t) => {
    const load = await underLoad(cluster);
    for (let round = 0; round < 3; round++) {
      for (const { breaker } of cluster.nodes) breaker.reset();
      await reaches(first, 3);
    }
    for (const deaf of [true, false]) {
      for (const other of [first, second]) {
        if (deaf) cluster.block(other, third);
        else cluster.block(third, other);
      }
      const ms = await timeToAgree(cluster, [first, second]);
      t.comment(`${third.id} cannot ${deaf ? 'receive' : 'send'}: removed after ${ms} ms`);
      cluster.heal();
      t.comment(`healed: views agree after ${await timeToAgree(cluster)} ms`);
      await reaches(first, 3);
    }
    await load.settleUp(t, cluster);
  },
);

t.test('Link failure: two nodes without a direct link remain members through a relay', async (t) => {
  const load = await underLoad(cluster);
  cluster.cut(first, second);
  await until(async () => (await first.stateOf(second.id)) === 'alive, not connected', 'the link is gone');
  await until(async () => (await first.stateOf(second.id)) === `alive, through ${third.id}`, 'the third one relays');
  await reaches(first, 3);
  t.equal((await first.members()).length, 3);
  cluster.heal();
  await cluster.agrees();
  await reaches(first, 3);
  await load.settleUp(t, cluster);
});
