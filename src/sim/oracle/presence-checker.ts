/** Checks after convergence that presence lists, watchers and hooks all agree with the actual members. */
import { DEFAULTS, type Tuning } from '../../core/mesh-options.js';
import { presenceStreamOf } from '../../core/presence-stream-name.js';
import type { PresenceLoad } from '../workloads/presence-load.js';
import type { Cluster } from '../world/cluster.js';
import type { DeliveryModel, Moment } from './delivery-model.js';
import { copiesAtRest } from './history-checker.js';
import { difference, type Member } from './presence-model.js';

export class PresenceWatch {
  private readonly changesUpTo: number;
  private readonly replicas: number;
  /** The moment of the last convergence. `wrong` holds the incorrect query results since then. */
  private restAt: Moment = 0;
  private readonly wrong: { readonly text: string; readonly channel: string }[] = [];

  constructor(
    private readonly cluster: Cluster,
    private readonly load: PresenceLoad,
    private readonly ledger: DeliveryModel,
    private readonly hooks: boolean,
    tuning: Partial<Tuning>,
  ) {
    this.changesUpTo = { ...DEFAULTS, ...tuning }.presenceChangesUpTo;
    this.replicas = { ...DEFAULTS, ...tuning }.replicas;
  }

  /** Returns the reason why presence has not converged, or null if it has. */
  unsettled(): string | null {
    const { nodes } = this.cluster;
    for (const { name, mesh } of nodes) {
      const counts = mesh.presenceCounts();
      if (counts !== null && counts.telling > 0) return `${name} still has pending presence notifications`;
    }
    for (const channel of this.load.channels) {
      const why = copiesAtRest(nodes, presenceStreamOf(channel), true) ?? this.heard(channel);
      if (why !== null) return why;
    }
    this.restAt = this.ledger.moment();
    return null;
  }

  private heard(channel: string): string | null {
    const truth = this.load.truth(channel);
    for (const { name, members, channel: watched } of this.load.watchers) {
      if (watched !== channel) continue;
      if (members === null) return `${name} has no member list of ${channel}`;
      if (truth.size > this.changesUpTo) continue;
      const why = difference(members, truth);
      if (why !== null) return `${name} has an incorrect member list of ${channel}: ${why}`;
    }
    return null;
  }

  /** Queries presence on every node. The results arrive asynchronously. */
  ask(): void {
    for (const node of this.cluster.nodes) {
      for (const channel of this.load.channels) {
        this.cluster.world.time.turn(node, () => {
          node.mesh.presence(channel, {}, (outcome) => {
            const wrong = outcome.ok ? difference(byClient(outcome.members), this.load.truth(channel)) : outcome.reason;
            if (wrong !== null) this.wrong.push({ text: `${node.name} lists ${channel}: ${wrong}`, channel });
          });
        });
      }
    }
  }

  judge(excused: (from: Moment) => boolean): void {
    if (!excused(this.restAt))
      for (const { text, channel } of this.wrong) this.ledger.breach('presence lists are accurate', text, channel);
    const wasSplit = excused(0);
    if (!wasSplit) this.judgeUnsplit();
    // A node that ends during a partition takes along the only record of what it reported.
    if (this.hooks && (!wasSplit || this.load.book.endedCount === 0)) this.judgeOutside(wasSplit);
  }

  private judgeUnsplit(): void {
    // The loss of all replicas of a stream also loses its members until their nodes report them again.
    for (const { text, channel } of this.load.book.endedCount < this.replicas ? this.load.book.unlisted : [])
      this.ledger.breach('a confirmed subscriber is listed', text, channel);
    for (const who of this.load.book.unreached)
      this.ledger.breach(
        'presence lists can be watched',
        `${who} has a member list whose position the leader does not know`,
      );
    for (const text of this.load.book.again) this.ledger.breach('presence hooks are notified once', text);
  }

  private judgeOutside(wasSplit: boolean): void {
    for (const channel of this.load.channels) {
      const reports = this.cluster.nodes.map(({ mesh }) => mesh.explainHistory(presenceStreamOf(channel)));
      // All replicas were lost at once and no client has joined since, so the cluster has no record of the channel.
      if (!wasSplit && !reports.some((report) => report?.position?.offset)) continue;
      const why = difference(this.load.book.outside.get(channel) ?? new Map(), this.load.truth(channel));
      if (why !== null) this.ledger.breach('presence hooks converge', why, channel);
    }
  }
}

function byClient(members: readonly Member[]): Map<string, Member> {
  return new Map(members.map((member) => [member.client, member]));
}
