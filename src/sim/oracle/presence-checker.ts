/** Checks after convergence that presence lists, watchers and hooks all agree with the actual members. */
import { DEFAULTS, type Tuning } from '../../core/mesh-options.js';
import { presenceStreamOf } from '../../core/presence-stream-name.js';
import type { PresenceLoad } from '../workloads/presence-load.js';
import type { Cluster } from '../world/cluster.js';
import type { DeliveryModel, Moment } from './delivery-model.js';
import { replicaMismatch } from './history-checker.js';
import { difference, type Member } from './presence-model.js';

export class PresenceChecker {
  private readonly changesUpTo: number;
  private readonly replicas: number;
  /** The moment of the last convergence. `wrong` holds the incorrect query results since then. */
  private convergedAt: Moment = 0;
  private readonly wrong: { readonly text: string; readonly channel: string }[] = [];

  constructor(
    private readonly cluster: Cluster,
    private readonly load: PresenceLoad,
    private readonly oracle: DeliveryModel,
    private readonly hooks: boolean,
    tuning: Partial<Tuning>,
  ) {
    this.changesUpTo = { ...DEFAULTS, ...tuning }.presenceChangesUpTo;
    this.replicas = { ...DEFAULTS, ...tuning }.replicas;
  }

  /** Returns the reason why presence has not converged, or null if it has. */
  convergenceBlocker(): string | null {
    const { nodes } = this.cluster;
    for (const { name, mesh } of nodes) {
      const counts = mesh.presenceCounts();
      if (counts !== null && counts.notifying > 0) return `${name} still has pending presence notifications`;
    }
    for (const channel of this.load.channels) {
      const reason = replicaMismatch(nodes, presenceStreamOf(channel), true) ?? this.watcherMismatch(channel);
      if (reason !== null) return reason;
    }
    this.convergedAt = this.oracle.moment();
    return null;
  }

  private watcherMismatch(channel: string): string | null {
    const truth = this.load.actualMembers(channel);
    for (const { name, members, channel: watched } of this.load.watchers) {
      if (watched !== channel) continue;
      if (members === null) return `${name} has no member list of ${channel}`;
      if (truth.size > this.changesUpTo) continue;
      const reason = difference(members, truth);
      if (reason !== null) return `${name} has an incorrect member list of ${channel}: ${reason}`;
    }
    return null;
  }

  /** Queries presence on every node. The results arrive asynchronously. */
  queryAll(): void {
    for (const node of this.cluster.nodes) {
      for (const channel of this.load.channels) {
        this.cluster.world.time.turn(node, () => {
          node.mesh.presence(channel, {}, (outcome) => {
            const wrong = outcome.ok
              ? difference(byClient(outcome.members), this.load.actualMembers(channel))
              : outcome.reason;
            if (wrong !== null) this.wrong.push({ text: `${node.name} lists ${channel}: ${wrong}`, channel });
          });
        });
      }
    }
  }

  checkFinal(excused: (from: Moment) => boolean): void {
    if (!excused(this.convergedAt))
      for (const { text, channel } of this.wrong)
        this.oracle.reportViolation('presence lists are accurate', text, channel);
    const wasSplit = excused(0);
    if (!wasSplit) this.checkUnpartitioned();
    // A node that ends during a partition takes along the only record of what it reported.
    if (this.hooks && (!wasSplit || this.load.model.endedCount === 0)) this.checkHooks(wasSplit);
  }

  private checkUnpartitioned(): void {
    // The loss of all replicas of a stream also loses its members until their nodes report them again.
    for (const { text, channel } of this.load.model.endedCount < this.replicas ? this.load.model.unlisted : [])
      this.oracle.reportViolation('a confirmed subscriber is listed', text, channel);
    for (const watcher of this.load.model.unreached)
      this.oracle.reportViolation(
        'presence lists can be watched',
        `${watcher} has a member list whose position the leader does not know`,
      );
    for (const text of this.load.model.duplicates)
      this.oracle.reportViolation('presence hooks are notified once', text);
  }

  private checkHooks(wasSplit: boolean): void {
    for (const channel of this.load.channels) {
      const reports = this.cluster.nodes.map(({ mesh }) => mesh.explainHistory(presenceStreamOf(channel)));
      // All replicas were lost at once and no client has joined since, so the cluster has no record of the channel.
      if (!wasSplit && !reports.some((report) => report?.position?.offset)) continue;
      const reason = difference(
        this.load.model.hookMembers.get(channel) ?? new Map(),
        this.load.actualMembers(channel),
      );
      if (reason !== null) this.oracle.reportViolation('presence hooks converge', reason, channel);
    }
  }
}

function byClient(members: readonly Member[]): Map<string, Member> {
  return new Map(members.map((member) => [member.client, member]));
}
