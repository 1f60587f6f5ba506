/**
 * Routes committed messages to their subscribers. The router refuses a message while its lookup queue is full. Receivers
 * backfill such a message when they see a later offset, so only the last refused message of a channel is retried.
 */
import type { Message } from '../../message/message.js';
import type { PublishResult } from '../../message/outcome.js';
import type { Clock } from '../../ports.js';
import type { GroupOwner } from './group.js';

const RETRY_MS = 50;

export class CommittedRouter {
  /** The messages to retry, by channel name. A channel has an entry only if the router refused its latest message. */
  private readonly refused = new Map<string, Message>();
  private isRetryScheduled = false;

  constructor(
    private readonly owner: Pick<GroupOwner, 'host'>,
    private readonly clock: Clock,
  ) {}

  /** Returns false if the router has refused the message. `done` is then never called. */
  route(message: Message, done: ((result: PublishResult) => void) | null): boolean {
    if (this.refused.size > 0) this.refused.delete(message.channel);
    if (this.owner.host.router.publish(message, done) === null) return true;
    this.refused.set(message.channel, message);
    if (!this.isRetryScheduled) this.clock.after(RETRY_MS, () => this.retry());
    this.isRetryScheduled = true;
    return false;
  }

  private retry(): void {
    this.isRetryScheduled = false;
    // A subscriber can publish during the loop, which replaces the message of that channel.
    for (const channel of [...this.refused.keys()]) {
      const message = this.refused.get(channel);
      if (message !== undefined) this.route(message, null);
    }
  }
}
