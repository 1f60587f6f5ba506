/**
 * Publishes the messages that an ordered batch has for one channel, so that none takes effect unless all earlier ones have.
 *
 * The messages are pipelined. Each append names its predecessor in this node's queue, and a leader refuses it until it has
 * seen that one. A failed publish leaves the queue, so the later messages are canceled before they are sent again.
 */
import type { HistoryRule } from '../mesh-options.js';
import type { PublishOptions } from '../message/message.js';
import { isSuccess, type PublishResult, refusedResult } from '../message/outcome.js';
import type { PublishRefusal } from '../message/publish-refusal.js';
import type { Clock } from '../ports.js';
import type { Outgoing, Publish } from './publish.js';

export interface OrderedTarget {
  readonly publish: Publish;
  readonly rules: { historyRule(channel: string): HistoryRule | null };
}

export interface OrderedMessage {
  readonly message: Outgoing;
  readonly options?: PublishOptions;
}

/** Limits the time for messages that are sent one by one, so that the caller gets its results before it times out. */
const MAX_SENDING_MS = 5000;

const CANCELED: PublishRefusal = {
  reason: 'overloaded',
  text: 'an earlier message to this channel in the ordered batch has failed; retry from that message on',
};
const OUT_OF_TIME: PublishRefusal = {
  reason: 'overloaded',
  text: `the message was not published because the earlier messages to this channel in the ordered batch took over ${MAX_SENDING_MS / 1000} seconds; retry from this message on`,
};

/** Calls `done` once, possibly synchronously, with a result for each message. No success follows a failure. */
export function publishInOrder(
  target: OrderedTarget,
  clock: Pick<Clock, 'now'>,
  messages: readonly OrderedMessage[],
  done: (results: PublishResult[]) => void,
): void {
  new OrderedPublishes(target, clock, messages, done).advance();
}

class OrderedPublishes {
  private readonly results: PublishResult[] = [];
  private readonly deadline: number;
  private started = 0;
  private finished = 0;
  private firstFailure = Number.POSITIVE_INFINITY;
  /** The index of the message whose result must arrive before the next one is sent. */
  private awaited: number | null = null;
  /** Prevents recursion if results arrive synchronously. */
  private isAdvancing = false;

  constructor(
    private readonly target: OrderedTarget,
    private readonly clock: Pick<Clock, 'now'>,
    private readonly messages: readonly OrderedMessage[],
    private readonly done: (results: PublishResult[]) => void,
  ) {
    this.deadline = clock.now() + MAX_SENDING_MS;
  }

  advance(): void {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    while (this.started < this.messages.length && this.awaited === null) this.start(this.started++);
    this.isAdvancing = false;
    if (this.finished === this.messages.length) this.done(this.results.map((_, index) => this.reportedResult(index)));
  }

  private start(index: number): void {
    const { message, options } = this.messages[index];
    const cancellation = (): PublishRefusal | null => (index > this.firstFailure ? CANCELED : null);
    if (this.mayBeRejectedAlone(this.messages[index])) this.awaited = index;
    const refusal =
      cancellation() ??
      (this.clock.now() > this.deadline ? OUT_OF_TIME : null) ??
      this.target.publish(message, { ...options, cancellation }, (result) => this.finish(index, result));
    if (refusal !== null) this.finish(index, refusedResult(refusal));
  }

  /** Returns true if the leader can reject this message and still accept the next one. */
  private mayBeRejectedAlone({ message, options }: OrderedMessage): boolean {
    if ((options?.ifPosition ?? options?.erases) !== undefined) return true;
    return this.target.rules.historyRule(message.channel)?.whenFull === 'refuse';
  }

  private finish(index: number, result: PublishResult): void {
    this.results[index] = result;
    this.finished++;
    if (!isSuccess(result)) this.firstFailure = Math.min(this.firstFailure, index);
    if (this.awaited === index) this.awaited = null;
    this.advance();
  }

  /** A message can succeed after one that was stored but not confirmed. It fails too, so that the caller resumes at one point. */
  private reportedResult(index: number): PublishResult {
    const result = this.results[index];
    if (index <= this.firstFailure) return result;
    return { ...refusedResult(CANCELED), kind: result.kind === 'refused' ? 'refused' : 'unknown' };
  }
}
