/**
 * Checks the delivery guarantee (docs/internals/routing.md) for each publish when its result arrives, and again at the
 * end of the run.
 */
import { type DeliveryModel, NEVER, type Publication, type Subscription } from './delivery-model.js';
import type { ViewWatch } from './view-history.js';

/**
 * A missed delivery that was reported to the publisher or is explained by a partition. The subscriber's node must
 * report a gap.
 */
interface Debt {
  readonly publication: Publication;
  readonly subscription: Subscription;
}

export class DeliveryChecker {
  /** The number of missed deliveries that were reported to the publisher. */
  reported = 0;
  private readonly debts: Debt[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly views: ViewWatch,
    /** True if the run has only graceful events, so no delivery may be missed and every result must be complete. */
    public lossless: boolean,
  ) {}

  judge(publication: Publication): void {
    const { ledger } = this;
    const { id, channel, success, fail } = publication;
    const result = publication.result!;
    const complete = result.unconfirmed.length === 0;
    if (complete && (result.success !== success || result.fail !== fail)) {
      const text = `#${id} reported complete counts ${result.success}/${result.fail}, actual counts are ${success}/${fail}`;
      ledger.breach('complete counts are exact', text, channel);
    }
    if (result.success > success)
      ledger.breach(
        'success is a lower bound',
        `#${id} reported ${result.success} deliveries, actual count is ${success}`,
        channel,
      );
    // A node that is not ready has no subscribers, so it cannot miss a message.
    if (this.lossless && result.unconfirmed.some((nodeId) => this.views.isReady(nodeId)))
      ledger.breach('no loss in graceful runs', `#${id} was not confirmed by ${result.unconfirmed.join(' ')}`, channel);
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
      const text = `#${id} from ${publisher.name} was not delivered to ${subscription.subscriber.id} on ${node.name}, whose subscription was already acknowledged`;
      return this.ledger.breach('coverage', text, channel);
    }
    this.debts.push({ publication, subscription });
  }

  /**
   * Runs after convergence. Rechecks the counts, because late deliveries may have arrived, and checks that every miss
   * has a gap.
   */
  settle(): void {
    for (const publication of this.ledger.publications) this.recount(publication);
    for (const { publication, subscription } of this.debts) {
      const { subscriber } = subscription;
      if (publication.got.includes(subscription)) continue;
      // A delayed or resent message may have arrived after the subscription ended.
      if (publication.result!.unconfirmed.length > 0 && subscription.endedAt !== NEVER) continue;
      // If the publisher has exited, a gap is required only once a new process with its node ID has joined, and only
      // for misses that were not reported to the publisher.
      const { alive } = publication.node;
      const told = publication.result!.unconfirmed.includes(subscriber.node.nodeId);
      if (!alive && (told || !this.views.isBack(subscriber.node, publication.node))) continue;
      if (!subscriber.node.alive || this.hasGap(publication, subscription)) continue;
      const { id, node, channel } = publication;
      const text = `#${id} from ${node.name} was missed by ${subscriber.id}, and no gap was reported`;
      this.ledger.breach('no silent loss', text, channel);
    }
  }

  private recount(publication: Publication): void {
    const { id, channel, result, node } = publication;
    if (result === null) {
      if (node.alive) this.ledger.breach('every publish completes', `#${id} has no result`, channel);
      return;
    }
    if (result.unconfirmed.length > 0) return;
    if (result.success === publication.success && result.fail === publication.fail) return;
    this.ledger.breach(
      'complete counts are exact',
      `#${id} was delivered after its result was reported as complete`,
      channel,
    );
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
