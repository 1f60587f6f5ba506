/**
 * The oracle for one named consumer (docs/guarantees.md "Named consumers"). A confirmed acknowledgement is final, and
 * every other message is delivered again unless retention removes it, which must be reported to the consumer.
 */

import type { Message, Position } from '../../../core/message/message.js';
import { idOf } from '../workloads/workload.js';
import type { LogModel, ReferenceLog } from './log-model.js';

export interface ConsumerModelDeps {
  now(): number;
  /** True if no publish may push out a message that the consumer has not acknowledged. */
  readonly blocksChannel?: boolean;
  /** Set if the consumer has a dead-letter channel. */
  isDeadLetter?(id: number): boolean;
  report(invariant: string, text: string): void;
}

/** A worker's lease of one message. */
export interface Lease {
  readonly position: Position;
  /** The time until which the worker certainly holds the message, unless it releases it. */
  until: number;
  /** The latest time at which the worker's release can end the lease of another worker, or null without a release. */
  releasedAt: number | null;
  /** Set by a release. Returns true while a running node can still send that release to a leader. */
  isReleasePending?: () => boolean;
}

/** What the consumer has done in one history of its channel. */
class Progress {
  /** The offsets for which an acknowledgement was sent, and the time at which each one was first confirmed. */
  sent = new Set<number>();
  confirmedAt = new Map<number, number>();
  /** The value of `sent` at the end of the last backup. */
  backedUp: ReadonlySet<number> = new Set();
  readonly leases = new Map<number, Lease[]>();
  lowestDelivered = Number.POSITIVE_INFINITY;
  /** The highest offset that a reported gap can cover. */
  gapUpTo = 0;
}

export class ConsumerModel {
  private readonly histories = new Map<ReferenceLog, Progress>();
  /** The time of the last restore, if its backup did not have the consumer. */
  private lostAt = Number.NEGATIVE_INFINITY;

  constructor(
    readonly name: string,
    readonly log: LogModel,
    private readonly deps: ConsumerModelDeps,
  ) {}

  private report(invariant: string, text: string): void {
    this.deps.report(invariant, `${this.name} ${text}`);
  }

  /** A consumer starts again with an empty channel, and continues in a channel that was reset with its messages. */
  private progressIn(log: ReferenceLog): Progress {
    const known = this.histories.get(log);
    if (known !== undefined) return known;
    const progress = new Progress();
    this.histories.set(log, progress);
    if (log.predecessor === null) return progress;
    const { sent, confirmedAt } = this.progressIn(log.predecessor);
    return Object.assign(progress, log.isComplete ? { sent, confirmedAt } : { sent });
  }

  private progressAt(position: Position): Progress {
    return this.progressIn(this.log.seePosition(position));
  }

  /**
   * Checks a message that a pull or a subscription has received. `requestedAt` is when that request began. A subscription
   * also passes `subscribedAt`, because it can outlive a restore that loses its consumer. Its messages then do not show
   * where the next consumer starts.
   */
  delivered({ data, position }: Message, requestedAt: number, subscribedAt = this.lostAt): void {
    const { offset } = position!;
    const progress = this.progressAt(position!);
    const known = this.log.logOf(position!).messages.get(offset);
    if (known !== undefined && known.id !== idOf(data))
      this.report('message integrity', `received another message than #${known.id} at offset ${offset}`);
    if ((progress.confirmedAt.get(offset) ?? requestedAt) < requestedAt)
      this.report('confirmed acknowledgements are final', `received offset ${offset} again`);
    if (subscribedAt >= this.lostAt) progress.lowestDelivered = Math.min(progress.lowestDelivered, offset);
  }

  /** Checks that no other worker holds the message, and records the time until which this one certainly does. */
  leased(position: Position, until: number): Lease {
    const { leases } = this.progressAt(position);
    const now = this.deps.now();
    const others = leases.get(position.offset) ?? [];
    const isHeld = now < until && others.some((other) => other.releasedAt === null && now < other.until);
    // A release by position that arrives after its lease has expired can end the lease of another worker.
    const hadLateRelease = others.some(
      (other) => other.releasedAt !== null && other.until < Math.min(now, other.releasedAt),
    );
    if (isHeld && !hadLateRelease)
      this.report('a leased message has one worker', `leased offset ${position.offset} twice`);
    const lease = { position, until, releasedAt: null };
    leases.set(position.offset, [...others, lease]);
    return lease;
  }

  /** Records a release. Call the returned function if it is confirmed. */
  release(leases: readonly Lease[], hasTokens = false, isPending?: () => boolean): () => void {
    for (const lease of leases) {
      lease.releasedAt = hasTokens ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
      lease.isReleasePending = isPending;
    }
    return () => {
      for (const lease of leases) lease.releasedAt = Math.min(lease.releasedAt!, this.deps.now());
    };
  }

  /** Records an acknowledgement of offsets in the history of `position`. Call the returned function if it is confirmed. */
  acknowledge(position: Position, offsets: readonly number[]): () => void {
    const { sent, confirmedAt } = this.progressAt(position);
    for (const offset of offsets) sent.add(offset);
    return () => {
      for (const offset of offsets) {
        // A restore forgets a pending acknowledgement, but a gateway sends it again.
        sent.add(offset);
        if (!confirmedAt.has(offset)) confirmedAt.set(offset, this.deps.now());
      }
    };
  }

  isConfirmed(position: Position): boolean {
    return this.progressAt(position).confirmedAt.has(position.offset);
  }

  /** Checks a notice that the consumer's position has advanced. It must not cover a message that is still unread. */
  advanced(position: Position): void {
    const { offset } = position;
    const { sent, lowestDelivered } = this.progressAt(position);
    const log = this.log.logOf(position);
    if (sent.has(offset) || offset < lowestDelivered) return;
    if (this.log.firstRequired(log, offset, offset, Math.max(log.head, this.log.highestWritten)) !== null)
      this.report('notices follow acknowledgements', `was notified of offset ${offset}, which no tab has acknowledged`);
  }

  /** Records a gap. It covers at most the messages that retention can have removed by now. */
  sawGap(): void {
    const { current, highestWritten } = this.log;
    if (current === null) return;
    const progress = this.progressIn(current);
    const oldest = this.deps.blocksChannel
      ? this.log.firstRequired(current, progress.lowestDelivered, current.head, 0)
      : this.log.firstRequired(current, 1, current.head, Math.max(current.head, highestWritten));
    progress.gapUpTo = Math.max(progress.gapUpTo, oldest === null ? highestWritten : oldest - 1);
  }

  /** Checks that a subscription that continues at `position` without a gap has skipped nothing. */
  checkContinues(previous: number | null, position: Position): void {
    const { offset } = position;
    const { lowestDelivered, sent } = this.progressAt(position);
    const isNext = previous === null ? offset <= lowestDelivered || sent.has(offset - 1) : offset === previous + 1;
    if (!isNext) this.report('messages are delivered until acknowledged', `skipped to offset ${offset} without a gap`);
  }

  /**
   * Call it when a backup begins. The returned function forgets what the consumer has done since then, and takes the
   * highest offset of the channel in the backup, and whether the backup has the consumer.
   */
  checkpoint(): (lastOffset: number, hasConsumer?: boolean) => void {
    const takenAt = this.deps.now();
    return (lastOffset, hasConsumer = true) => {
      this.lostAt = hasConsumer ? Number.NEGATIVE_INFINITY : this.deps.now();
      for (const progress of this.histories.values()) {
        for (const offset of progress.sent)
          if (offset > lastOffset || !progress.backedUp.has(offset)) progress.sent.delete(offset);
        for (const [offset, at] of progress.confirmedAt) if (at >= takenAt) progress.confirmedAt.delete(offset);
        this.endLeases(progress, lastOffset);
        // The backup may be older than the consumer.
        progress.lowestDelivered = Number.POSITIVE_INFINITY;
      }
    };
  }

  /**
   * Ends the leases at a restore. A gateway that keeps running sends its pending releases to the restored cluster, so
   * they are remembered as late releases, unless the restore has lost their message.
   */
  private endLeases({ leases }: Progress, lastOffset: number): void {
    for (const [offset, all] of leases) {
      const releasing = all.filter((lease) => offset <= lastOffset && lease.isReleasePending?.());
      for (const lease of releasing) lease.until = Math.min(lease.until, this.deps.now());
      leases.set(offset, releasing);
    }
  }

  /** A restore undoes every later acknowledgement, so those messages must be delivered again. */
  backupEnded(): void {
    for (const progress of this.histories.values()) progress.backedUp = new Set(progress.sent);
  }

  /** Returns the first message that is neither acknowledged, nor a dead letter, nor removed with a reported gap, or null. */
  firstUnfinished(): number | null {
    const { current } = this.log;
    if (current === null) return null;
    const { isDeadLetter } = this.deps;
    const { sent, lowestDelivered, gapUpTo } = this.progressIn(current);
    for (let offset = 1; offset <= current.head; offset++) {
      const id = current.messages.get(offset)?.id;
      if (sent.has(offset) || (isDeadLetter !== undefined && (id === undefined || isDeadLetter(id)))) continue;
      const needsGap = offset >= lowestDelivered && offset > gapUpTo;
      if (needsGap || this.log.firstRequired(current, offset, offset, current.head) !== null) return offset;
    }
    return null;
  }
}
