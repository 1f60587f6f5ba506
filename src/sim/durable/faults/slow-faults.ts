/** Faults that leave a member running: a slow disk, CPU or link, and a firewall that rejects one link. */

import { SeededRandom } from '../../world/random.js';
import { type DurableCluster, statusOf } from '../durable-cluster.js';
import type { DurableSite } from '../site.js';
import type { Report } from '../workloads/workload.js';
import type { FaultTimers } from './fault-timers.js';

/** The relayed session starts a term at each end, and the first proposal for each of them can fail. */
const MAX_RELAY_TERMS = 4;
/** A member can still be left out for this long after its repair, because its latency is measured with a delay. */
const SLOW_AFTER_REPAIR_MS = 3000;

export class SlowFaults {
  private readonly random: SeededRandom;
  /** The time until which a slow member can cause terms. It is infinite until the member is repaired. */
  private slowUntil = 0;

  constructor(
    private readonly cluster: DurableCluster,
    private readonly timers: FaultTimers,
    private readonly report: Report,
  ) {
    this.random = new SeededRandom(cluster.world.seed, 'slow faults');
  }

  /** Slows one part of a member. The next fault strikes while it is still slow. */
  slowMember(site: DurableSite, then: () => void): void {
    const { cluster, random, timers } = this;
    const ms = Math.round(random.logUniform(150, 1200));
    const part = random.pick(['disk', 'CPU', 'network', 'link', 'gateway'] as const);
    const others = cluster.sites.filter((other) => other !== site);
    cluster.note(site.nodeId, `has a slow ${part} (${ms} ms)`);
    this.slowUntil = Number.POSITIVE_INFINITY;
    if (part === 'disk') site.disk.extraSyncMs = ms;
    else if (part === 'CPU') cluster.busy(site, ms);
    else if (part === 'gateway') cluster.busy(random.pick(cluster.gateways), ms);
    else for (const other of part === 'link' ? others.slice(0, 1) : others) cluster.slow(site, other, ms);
    timers.later(random.between(5000, 15_000), () => {
      const isOut = cluster.storingNodes.some(({ mesh }) => mesh.components.history!.durable.cluster.slow.length > 0);
      cluster.count(isOut ? 'slow members reported to the coordinator' : 'slow members tolerated');
      then();
    });
  }

  repair(): void {
    for (const { site, roundMs } of this.cluster.nodes) if (roundMs > 0) this.cluster.busy(site, 0);
    this.slowUntil = Math.min(this.slowUntil, this.cluster.world.time.now + SLOW_AFTER_REPAIR_MS);
  }

  /** False while a slow member, or one that has just been repaired, can still cause terms. */
  get haveEnded(): boolean {
    return this.cluster.world.time.now >= this.slowUntil;
  }

  /** Rejects one link of a healthy cluster. Only the relayed session may cause terms, not each redial (rule D17). */
  rejectLink(then: () => void): void {
    const { cluster } = this;
    const [a, b, third] = this.random.shuffle(cluster.storingNodes);
    if (third === undefined) return then();
    const { term } = statusOf(a);
    cluster.rejectLink(a.site, b.site);
    cluster.count('rejected links');
    this.timers.later(this.random.between(2000, 6000), () => {
      const terms = statusOf(a).term - term;
      if (terms > MAX_RELAY_TERMS)
        this.report('a rejected link does not repeat terms', `${a.name} went through ${terms} terms`, null);
      cluster.heal();
      then();
    });
  }
}
