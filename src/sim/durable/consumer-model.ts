/**
 * The oracle for one named consumer (docs/guarantees.md "Named consumers"). A confirmed acknowledgement is final, and
 * every other message is delivered again unless retention removes it, which must be reported to the consumer.
 */

import type { Message, Position } from '../../core/message.js';
import type { LogModel } from './log-model.js';

export interface ConsumerModelDeps {
  now(): number;
  /** True if the channel's history, and with it its consumers, may have been lost. */
  mayReset(): boolean;
  report(invariant: string, text: string): void;
}

export class ConsumerModel {
  /** The offsets for which an acknowledgement was sent, and the time at which each one was first confirmed. */
  private readonly sent = new Set<number>();
  private readonly confirmedAt = new Map<number, number>();
  /** The earliest time at which each offset may be leased again. */
  private readonly leasedUntil = new Map<number, number>();
  private readonly wasReleased = new Set<number>();
  private lowestDelivered = Number.POSITIVE_INFINITY;
  hadGap = false;

  constructor(
    readonly name: string,
    readonly log: LogModel,
    private readonly deps: ConsumerModelDeps,
  ) {}

  private report(invariant: string, text: string): void {
    if (!this.deps.mayReset()) this.deps.report(invariant, `${this.name} ${text}`);
  }

  /** Checks a message that a pull or a subscription has received. `requestedAt` is when that request began. */
  delivered({ data, position }: Message, requestedAt: number): void {
    const { offset } = position!;
    const known = this.log.seePosition(position!).messages.get(offset);
    if (known !== undefined && known.id !== new DataView(data.buffer, data.byteOffset).getUint32(0))
      this.report('message integrity', `received another message than #${known.id} at offset ${offset}`);
    if ((this.confirmedAt.get(offset) ?? requestedAt) < requestedAt)
      this.report('confirmed acknowledgements are final', `received offset ${offset} again`);
    this.lowestDelivered = Math.min(this.lowestDelivered, offset);
  }

  /** Checks that no other worker holds the message, and records the time until which this one certainly does. */
  leased({ offset }: Position, until: number): void {
    if (this.deps.now() < (this.leasedUntil.get(offset) ?? 0))
      this.report('a leased message has one worker', `leased offset ${offset} twice`);
    if (!this.wasReleased.has(offset)) this.leasedUntil.set(offset, until);
  }

  /** A release that is delayed can end any later lease, so the message is no longer checked. */
  released({ offset }: Position): void {
    this.leasedUntil.delete(offset);
    this.wasReleased.add(offset);
  }

  /** Records an acknowledgement. Call the returned function if it is confirmed. */
  acknowledge(offsets: readonly number[]): () => void {
    for (const offset of offsets) this.sent.add(offset);
    return () => {
      for (const offset of offsets) if (!this.confirmedAt.has(offset)) this.confirmedAt.set(offset, this.deps.now());
    };
  }

  /** Reports that the cluster has refused to acknowledge messages that it had delivered. */
  refused(text: string): void {
    this.report('delivered messages can be acknowledged', `was refused: ${text}`);
  }

  /** Checks that a subscription that continues at `offset` without a gap has skipped nothing. */
  checkContinues(previous: number | null, offset: number): void {
    const isNext =
      previous === null ? offset <= this.lowestDelivered || this.sent.has(offset - 1) : offset === previous + 1;
    if (!isNext) this.report('messages are delivered until acknowledged', `skipped to offset ${offset} without a gap`);
  }

  /** Returns the first message that the channel must still have and that has no acknowledgement, or null. */
  firstUnacknowledged(): number | null {
    const { current } = this.log;
    if (current === null || this.deps.mayReset()) return null;
    for (let from = 1; ; ) {
      const offset = this.log.firstRequired(current, from, current.head);
      if (offset === null || !this.sent.has(offset)) return offset;
      from = offset + 1;
    }
  }

  /** Returns the first message since the first delivery that was neither acknowledged nor covered by a gap, or null. */
  firstUnreported(): number | null {
    if (this.hadGap || this.deps.mayReset()) return null;
    for (let offset = this.lowestDelivered; offset <= (this.log.current?.head ?? 0); offset++)
      if (!this.sent.has(offset)) return offset;
    return null;
  }
}
