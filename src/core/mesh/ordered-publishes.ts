/**
 * Publishes the messages that an ordered batch has for one channel, so that none takes effect unless all earlier ones have.
 *
 * The messages are pipelined. Each append names its predecessor in this node's queue, and a leader refuses it until it has
 * seen that one. A failed publish leaves the queue, so the later messages are canceled before they are sent again.
 * A full channel could reject one message and accept the next, so the messages have `haltsIfFull`.
 */
import type { HistoryRule } from '../mesh-options.js';
import type { PublishOptions } from '../message/message.js';
import { isSuccess, type PublishResult, refusedResult } from '../message/outcome.js';
import type { PublishRefusal } from '../message/publish-refusal.js';
import type { Clock } from '../ports.js';
import type { Outgoing, Publish } from './publish.js';

export interface OrderedTarget {
  readonly publish: Publish;
  readonly rules: { historyRule(channel: string): HistoryRule | null; canHaltPublishes(): boolean };
}

export interface OrderedMessage {
  readonly message: Outgoing;
  readonly options?: PublishOptions;
}

/**
 * A message is refused if it has not been sent this long after the start of its batch. Messages can wait for each other's
 * results, so a long batch could otherwise outlast the caller's timeout, and the caller would receive no results.
 */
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

function maxInFlightOf(rule: HistoryRule | null, canHalt: boolean): number {
  if (rule === null || rule.size === 0) return Number.POSITIVE_INFINITY;
  // An unconfirmed message must stay in the history, or a new leader would store it again after the later ones.
  return rule.whenFull === 'refuse' && !canHalt ? 1 : rule.size;
}

/** The leader can reject a message with one of these options, and still accept the next one. */
const isConditional = ({ options }: OrderedMessage): boolean => (options?.ifPosition ?? options?.erases) !== undefined;

class OrderedPublishes {
  private readonly results: PublishResult[] = [];
  private readonly deadline: number;
  private started = 0;
  /** The number of messages at the start of the list that all have a result. */
  private finished = 0;
  private firstFailure = Number.POSITIVE_INFINITY;
  private readonly maxInFlight: number;
  private readonly halts: boolean;
  /** Prevents recursion if results arrive synchronously. */
  private isAdvancing = false;

  constructor(
    private readonly target: OrderedTarget,
    private readonly clock: Pick<Clock, 'now'>,
    private readonly messages: readonly OrderedMessage[],
    private readonly done: (results: PublishResult[]) => void,
  ) {
    this.deadline = clock.now() + MAX_SENDING_MS;
    const rule = target.rules.historyRule(messages[0].message.channel);
    this.halts = rule?.whenFull === 'refuse' && target.rules.canHaltPublishes();
    this.maxInFlight = maxInFlightOf(rule, this.halts);
  }

  advance(): void {
    if (this.isAdvancing) return;
    this.isAdvancing = true;
    while (this.started < this.messages.length && !this.mustWait()) this.start(this.started++);
    this.isAdvancing = false;
    if (this.finished === this.messages.length) this.done(this.results.map((_, index) => this.reportedResult(index)));
  }

  private start(index: number): void {
    const { message, options } = this.messages[index];
    const cancellation = (): PublishRefusal | null => (index > this.firstFailure ? CANCELED : null);
    const haltsIfFull = this.halts && index < this.messages.length - 1 && !isConditional(this.messages[index]);
    const refusal =
      cancellation() ??
      (this.clock.now() > this.deadline ? OUT_OF_TIME : null) ??
      this.target.publish(message, { ...options, cancellation, isOrdered: true, haltsIfFull }, (result) =>
        this.finish(index, result),
      );
    if (refusal !== null) this.finish(index, refusedResult(refusal));
  }

  private mustWait(): boolean {
    const inFlight = this.started - this.finished;
    if (inFlight === 0) return false;
    return inFlight >= this.maxInFlight || isConditional(this.messages[this.started - 1]);
  }

  private finish(index: number, result: PublishResult): void {
    this.results[index] = result;
    while (this.results[this.finished] !== undefined) this.finished++;
    if (!isSuccess(result)) this.firstFailure = Math.min(this.firstFailure, index);
    this.advance();
  }

  /** A message can succeed after one that was stored but not confirmed. It fails too, so that the caller resumes at one point. */
  private reportedResult(index: number): PublishResult {
    const result = this.results[index];
    if (index <= this.firstFailure) return result;
    return { ...refusedResult(CANCELED), kind: result.kind === 'refused' ? 'refused' : 'unknown' };
  }
}
