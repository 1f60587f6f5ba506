/** The oracle of forwarding rules: which messages must be copied, and which must not (docs/guarantees.md). */

import type { Source } from '../../core/provenance.js';
import type { Report } from './workload.js';

/** Each copy of a message rounds its timestamp. */
const ROUNDING_MS = 10;

interface Published {
  readonly channel: string;
  readonly targets: readonly string[];
  readonly requestedAt: number;
  /** Set once the publish is confirmed. */
  offset?: number;
  /** The time at which an acknowledgement or a purge of the message was confirmed. */
  cancelledAt: number;
  /** True if the message need not be copied. */
  isExcused: boolean;
  /** The offsets of its copies, by target. */
  readonly copies: Map<string, Set<number>>;
}

export interface ForwardModelDeps {
  now(): number;
  readonly report: Report;
  /** Returns true if an operator has given up disks that held the only replicas of the channel's messages. */
  mayHaveLost(channel: string): boolean;
}

export class ForwardModel {
  private readonly messages = new Map<number, Published>();
  private lastId = 0;
  /** By channel, the highest offset that a device has tried to acknowledge, and the purges that may still take effect. */
  private readonly acknowledged = new Map<string, number>();
  private readonly openPurges = new Map<string, number>();

  constructor(
    private readonly targets: ReadonlyMap<string, { readonly size: number; readonly delayMs?: number }>,
    private readonly deps: ForwardModelDeps,
  ) {}

  publish(channel: string, targets: readonly string[]): { id: number; stored(offset: number): void } {
    const isExcused = (this.openPurges.get(channel) ?? 0) > 0;
    const message: Published = {
      channel,
      targets,
      requestedAt: this.deps.now(),
      cancelledAt: Number.POSITIVE_INFINITY,
      isExcused,
      copies: new Map(),
    };
    this.messages.set(++this.lastId, message);
    return { id: this.lastId, stored: (offset) => Object.assign(message, { offset }) };
  }

  /** Call the returned function when the acknowledgement is confirmed. */
  acknowledge(id: number, offset: number): () => void {
    const channel = this.messages.get(id)?.channel ?? '';
    this.acknowledged.set(channel, Math.max(offset, this.acknowledged.get(channel) ?? 0));
    return () => this.cancel(this.of(channel).filter((one) => one.offset !== undefined && one.offset <= offset));
  }

  /** Call the returned function with the result. A failed purge may take effect at any later time. */
  purge(channel: string): (isConfirmed: boolean) => void {
    const stored = this.of(channel).filter(({ offset }) => offset !== undefined);
    for (const message of this.of(channel)) message.isExcused = true;
    this.openPurges.set(channel, (this.openPurges.get(channel) ?? 0) + 1);
    return (isConfirmed) => {
      if (!isConfirmed) return;
      this.openPurges.set(channel, this.openPurges.get(channel)! - 1);
      this.cancel(stored);
    };
  }

  private of(channel: string): Published[] {
    return [...this.messages.values()].filter((message) => message.channel === channel);
  }

  private cancel(messages: readonly Published[]): void {
    for (const message of messages) message.cancelledAt = Math.min(message.cancelledAt, this.deps.now());
  }

  excuse(id: number): void {
    const message = this.messages.get(id);
    if (message !== undefined) message.isExcused = true;
  }

  excuseAll(): void {
    for (const id of this.messages.keys()) this.excuse(id);
  }

  /** After a restore, a source and its target are from different times. */
  forgetAll(): void {
    this.messages.clear();
    this.acknowledged.clear();
  }

  seeCopy(id: number, target: string, offset: number, source: Source | undefined): void {
    const { report, now, mayHaveLost } = this.deps;
    const message = this.messages.get(id);
    if (message === undefined || mayHaveLost(message.channel) || mayHaveLost(target)) return;
    const { channel, requestedAt, cancelledAt, copies } = message;
    const { size, delayMs } = this.targets.get(target)!;
    const offsets = (copies.get(target) ?? new Set()).add(offset);
    copies.set(target, offsets);
    if (source?.channel !== channel || (message.offset && !source.position.endsWith(`:${message.offset}`)))
      report('a copy names its source', `#${id} of ${channel} has the source ${JSON.stringify(source)}`, target);
    if ([...offsets].some((other) => other !== offset && Math.abs(other - offset) < size))
      report('a message is forwarded once', `#${id} is at offsets ${[...offsets].join(' and ')}`, target);
    if (delayMs !== undefined && Math.min(cancelledAt, now()) < requestedAt + delayMs - ROUNDING_MS)
      report('only unacknowledged messages are forwarded', `#${id} was not due, or was cancelled in time`, channel);
  }

  /** Returns the copies that must exist and have not been seen. */
  missing(): { readonly id: number; readonly channel: string; readonly target: string }[] {
    const { mayHaveLost } = this.deps;
    return [...this.messages].flatMap(([id, { channel, targets, offset, isExcused, copies }]) => {
      if (offset === undefined || isExcused || mayHaveLost(channel)) return [];
      const isUnread = offset > (this.acknowledged.get(channel) ?? 0);
      return targets
        .filter((target) => !copies.has(target) && !mayHaveLost(target))
        .filter((target) => isUnread || this.targets.get(target)!.delayMs === undefined)
        .map((target) => ({ id, channel, target }));
    });
  }
}
