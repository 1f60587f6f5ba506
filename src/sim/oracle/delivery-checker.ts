/** The guarantee of docs/routing.md, judged: each publication once its result is known, and what is owed at the end. */
import { type DeliveryModel, NEVER, type Publication, type Subscription } from './delivery-model.js';
import type { ViewWatch } from './view-history.js';

/** A miss that the publisher was told of, or that a parting of the two nodes excuses: the subscriber's node owes a gap. */
interface Debt {
  readonly publication: Publication;
  readonly subscription: Subscription;
}

export class DeliveryChecker {
  /** Misses that the publisher was told of. */
  reported = 0;
  private readonly debts: Debt[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly views: ViewWatch,
    /** No miss is excused and every result is complete: only graceful things happen in this run. */
    public lossless: boolean,
  ) {}

  judge(publication: Publication): void {
    const { ledger } = this;
    const { id, channel, success, fail } = publication;
    const result = publication.result!;
    const complete = result.unconfirmed.length === 0;
    if (complete && (result.success !== success || result.fail !== fail)) {
      const text = `#${id} reports ${result.success}/${result.fail} as complete, truth is ${success}/${fail}`;
      ledger.breach('complete counts are exact', text, channel);
    }
    if (result.success > success)
      ledger.breach('success is a lower bound', `#${id} reports ${result.success}, truth is ${success}`, channel);
    // A node that is not ready has no subscribers: nothing is lost with it.
    if (this.lossless && result.unconfirmed.some((nodeId) => this.views.isReady(nodeId)))
      ledger.breach('graceful loses nothing', `#${id} is unconfirmed by ${result.unconfirmed.join(' ')}`, channel);
    for (const subscription of publication.expected) this.cover(publication, subscription);
  }

  private cover(publication: Publication, subscription: Subscription): void {
    if (publication.got.includes(subscription) || subscription.endedAt < publication.doneAt) return;
    const { node: publisher, channel, id } = publication;
    const { node } = subscription.subscriber;
    const from = Math.max(subscription.ackedAt, this.ledger.readyAt.get(publisher) ?? 0);
    const { unconfirmed } = publication.result!;
    if (unconfirmed.includes(node.nodeId)) this.reported++;
    else if (this.lossless || !this.views.parted(publisher, node, from, publication.doneAt)) {
      const text = `#${id} from ${publisher.name} never went to ${subscription.subscriber.id} on ${node.name}, acknowledged before`;
      return this.ledger.breach('coverage', text, channel);
    }
    this.debts.push({ publication, subscription });
  }

  /** When the mesh is whole again: counts once more, since late deliveries may have come, and gaps. */
  settle(): void {
    for (const publication of this.ledger.publications) this.recount(publication);
    for (const { publication, subscription } of this.debts) {
      const { subscriber } = subscription;
      if (publication.got.includes(subscription)) continue;
      // What was late, or is resent, may come until the subscription ends.
      if (publication.result!.unconfirmed.length > 0 && subscription.endedAt !== NEVER) continue;
      // A publisher that ended owes its gap when its name is back: its successor is who the two nodes are connected by. What it was told of
      // it has taken along.
      const { alive } = publication.node;
      const told = publication.result!.unconfirmed.includes(subscriber.node.nodeId);
      if (!alive && (told || !this.views.isBack(subscriber.node, publication.node))) continue;
      if (!subscriber.node.alive || this.hasGap(publication, subscription)) continue;
      const { id, node, channel } = publication;
      const text = `#${id} from ${node.name} was missed by ${subscriber.id}, and no gap was raised`;
      this.ledger.breach('no silent loss', text, channel);
    }
  }

  private recount(publication: Publication): void {
    const { id, channel, result, node } = publication;
    if (result === null) {
      if (node.alive) this.ledger.breach('every publish ends', `#${id} has no result`, channel);
      return;
    }
    if (result.unconfirmed.length > 0) return;
    if (result.success === publication.success && result.fail === publication.fail) return;
    this.ledger.breach('complete counts are exact', `#${id} was delivered after its result said complete`, channel);
  }

  private hasGap({ at, node, channel }: Publication, { subscriber }: Subscription): boolean {
    return this.ledger.gaps.some(
      (gap) =>
        gap.at > at &&
        gap.node === subscriber.node &&
        gap.peer === node.nodeId &&
        (gap.channel === null || gap.channel === channel),
    );
  }
}
