/** Campaigns on a healthy cluster with limited bandwidth. Every seed of the profile has one. */
import t from 'tap';
import { drawSwarm } from '../../../src/sim/scenario/swarm.js';
import { Simulation } from '../../../src/sim/simulation.js';

for (const seed of [3, 4]) {
  const swarm = drawSwarm(seed, { profile: 'burst' });
  t.test(`Burst: no publish is lost or refused at a round trip of ${2 * swarm.latency.minMs} ms`, async (t) => {
    const simulation = new Simulation(swarm);
    t.strictSame(simulation.run().violations, []);
    const campaign = simulation.oracle.publications.filter(({ channel }) => channel.startsWith('u'));
    t.equal(
      campaign.filter(({ result }) => result?.unconfirmed.length === 0).length,
      swarm.load.campaign!.calls * 1000,
    );
  });
}
