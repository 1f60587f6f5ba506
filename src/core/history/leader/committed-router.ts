/**
 * Routes committed messages to their subscribers. The router refuses a message while its lookup queue is full. Receivers
 * backfill such a message when they see a later offset, so only the last refused message of a channel is retried. An
 * erasure is a later message too, so an erased message is never retried.
 */
import type { CoreContext } from '../../context.js';
import { bytesOf, type Message } from '../../message/message.js';
import type { PublishResult } from '../../message/outcome.js';
import type { GroupOwner } from './group.js';

const RETRY_MS = 50;
/** A round of retries ends after this many refusals, because the queue is then probably full for all channels. */
const MAX_REFUSALS_PER_ROUND = 100;
/** A message is retried for this many times `publishTimeoutMs`. The lookup queue drains at least once in that time. */
const TIMEOUT_FACTOR = 2;
/** The approximate memory overhead of a waiting message. */
const OVERHEAD_BYTES = 200;

interface Refused {
  readonly message: Message;
  readonly deadline: number;
}

const sizeOf = (message: Message): number => OVERHEAD_BYTES + bytesOf(message);

export class CommittedRouter {
  /**
   * The messages to retry, by channel name and in the order of their deadlines. A channel has an entry only if the router
   * refused its latest message.
   */
  private readonly refused = new Map<string, Refused>();
  private refusedBytes = 0;
  private isRetryScheduled = false;

  constructor(
    private readonly owner: Pick<GroupOwner, 'host'>,
    private readonly context: Pick<CoreContext, 'clock' | 'tuning'>,
  ) {}

  /** Returns false if the router has refused the message. `done` is then never called. */
  route(message: Message, done: (result: PublishResult) => void): boolean {
    if (this.refused.size > 0) this.forget(message.channel);
    if (this.owner.host.router.publish(message, done) === null) return true;
    const { clock, tuning } = this.context;
    if (this.refusedBytes > tuning.historyQueueBytes) {
      this.owner.host.router.abandon(message);
      return false;
    }
    this.refused.set(message.channel, { message, deadline: clock.now() + TIMEOUT_FACTOR * tuning.publishTimeoutMs });
    this.refusedBytes += sizeOf(message);
    this.retryLater();
    return false;
  }

  private forget(channel: string): void {
    const entry = this.refused.get(channel);
    if (entry === undefined) return;
    this.refused.delete(channel);
    this.refusedBytes -= sizeOf(entry.message);
  }

  private retryLater(): void {
    if (this.isRetryScheduled || this.refused.size === 0) return;
    this.isRetryScheduled = true;
    this.context.clock.after(RETRY_MS, () => this.retry());
  }

  private retry(): void {
    this.isRetryScheduled = false;
    const { router } = this.owner.host;
    const now = this.context.clock.now();
    let refusals = 0;
    for (const [channel, entry] of this.refused) {
      if (router.publish(entry.message, null) !== null) {
        if (entry.deadline <= now) router.abandon(entry.message);
        else if (++refusals < MAX_REFUSALS_PER_ROUND) continue;
        else break;
      }
      // A local subscriber can publish during the delivery, which replaces the entry of that channel.
      if (this.refused.get(channel) === entry) this.forget(channel);
    }
    this.retryLater();
  }
}
