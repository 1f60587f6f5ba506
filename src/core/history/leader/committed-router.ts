/**
 * Routes committed messages to their subscribers, and retries those that the router refuses because its lookup queue is full.
 *
 * Only the first and the last refused message of a channel are retried, because a receiver fetches the messages between two
 * offsets from the history. The first is needed because a pattern subscriber starts at the first message that it receives.
 */
import type { CoreContext } from '../../context.js';
import { targetsOf } from '../../message/erasure.js';
import { bytesOf, type Message } from '../../message/message.js';
import type { PublishResult } from '../../message/outcome.js';
import type { GroupOwner } from './group.js';

const RETRY_MS = 50;
/** A round of retries ends after this many refusals, because the queue is then probably full for all channels. */
const MAX_REFUSALS_PER_ROUND = 100;
/** Retries end after `publishTimeoutMs` multiplied by this factor. The lookup queue drains at least once in that time. */
const TIMEOUT_FACTOR = 2;
/** The approximate memory overhead of a waiting message. */
const OVERHEAD_BYTES = 200;

interface Refused {
  /** The first refused message, followed by the last one if there are several. */
  readonly messages: Message[];
  readonly deadline: number;
}

const sizeOf = (message: Message): number => OVERHEAD_BYTES + bytesOf(message);

export class CommittedRouter {
  /** The messages to retry, by channel name and in the order of their deadlines. */
  private readonly refused = new Map<string, Refused>();
  private refusedBytes = 0;
  private isRetryScheduled = false;

  constructor(
    private readonly owner: Pick<GroupOwner, 'host'>,
    private readonly context: Pick<CoreContext, 'clock' | 'tuning'>,
  ) {}

  /** Returns false if the router has refused the message. `done` is then never called. */
  route(message: Message, done: (result: PublishResult) => void): boolean {
    const { router } = this.owner.host;
    const waiting = this.refused.size > 0 ? this.makeWayFor(message) : undefined;
    if (waiting === undefined && router.publish(message, done) === null) return true;
    const { clock, tuning } = this.context;
    if (waiting === undefined && this.refusedBytes > tuning.historyQueueBytes) {
      router.abandon(message);
      return false;
    }
    const entry = waiting ?? { messages: [], deadline: clock.now() + TIMEOUT_FACTOR * tuning.publishTimeoutMs };
    entry.messages.push(message);
    this.refused.set(message.channel, entry);
    this.refusedBytes += sizeOf(message);
    this.retryLater();
    return false;
  }

  /** Retries the first refused message of the channel. Returns the channel's entry if `next` must wait behind that message. */
  private makeWayFor(next: Message): Refused | undefined {
    const entry = this.refused.get(next.channel);
    if (entry === undefined) return undefined;
    if (entry.messages.length > 1) this.refusedBytes -= sizeOf(entry.messages.pop()!);
    // An erased message must not be delivered after its erasure has been confirmed, so an erasure ends the retries.
    const erases = targetsOf(next.headers ?? '', next.position?.offset ?? 0).length > 0;
    const isLastAttempt = erases || this.refusedBytes > this.context.tuning.historyQueueBytes;
    return this.flush(next.channel, entry, isLastAttempt) ? undefined : entry;
  }

  /** Routes the entry's messages in order. Returns false if the router has refused one that can be retried again. */
  private flush(channel: string, entry: Refused, isLastAttempt: boolean): boolean {
    const { router } = this.owner.host;
    // Each message is removed before its delivery, during which a local subscriber can publish to the same channel.
    for (let message = entry.messages.shift(); message !== undefined; message = entry.messages.shift()) {
      if (router.publish(message, null) !== null) {
        if (!isLastAttempt) {
          entry.messages.unshift(message);
          return false;
        }
        router.abandon(message);
      }
      this.refusedBytes -= sizeOf(message);
    }
    if (this.refused.get(channel) === entry) this.refused.delete(channel);
    return true;
  }

  private retryLater(): void {
    if (this.isRetryScheduled || this.refused.size === 0) return;
    this.isRetryScheduled = true;
    this.context.clock.after(RETRY_MS, () => this.retry());
  }

  private retry(): void {
    this.isRetryScheduled = false;
    const now = this.context.clock.now();
    let refusals = 0;
    for (const [channel, entry] of this.refused) {
      if (!this.flush(channel, entry, entry.deadline <= now)) refusals++;
      if (refusals === MAX_REFUSALS_PER_ROUND) break;
    }
    this.retryLater();
  }
}
