/**
 * Checks what clients and publishers saw against docs/guarantees.md. Each method checks one statement of that page, and
 * applies only the exceptions that the page lists for it, to the channel that they concern.
 */
import { DEFAULTS, type Tuning } from '../../core/mesh-options.js';
import { recentMsOf } from '../../core/timeouts.js';
import type { HistoryShape } from '../scenario/workloads.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER } from './delivery-model.js';
import type { Accepted, HistoryModel } from './history-model.js';
import type { Losses } from './losses.js';
import type { ViewHistory } from './view-history.js';

/** The guarantees allow the rates of clocks to differ by 10%, so a node's timer can end after this share of its time. */
export const FASTEST_TIMER = 0.9;

export class HistoryGuarantees {
  constructor(
    private readonly model: HistoryModel,
    private readonly oracle: DeliveryModel,
    private readonly views: ViewHistory,
    private readonly losses: Losses,
    private readonly limits: Pick<HistoryShape, 'size' | 'ttlMs'> &
      Pick<Tuning, 'historyRecent' | 'historyMetaTtlMs' | 'historyBytes' | 'publishTimeoutMs'>,
  ) {}

  check(): void {
    this.checkOrder();
    this.checkCounts();
    this.checkDuplicates();
    this.checkRecoveredClients();
    this.checkRejectedPositions();
  }

  /** The messages that one node publishes to one channel are stored in that order, except during a partition. */
  private checkOrder(): void {
    const last = new Map<string, Accepted>();
    for (const one of this.model.accepted.filter(({ once }) => once).sort((a, b) => a.id - b.id)) {
      // If all replicas are lost, the log restarts at offset 1 in a new epoch.
      const route = `${one.node.index} ${one.channel} ${one.position.epoch}`;
      const before = last.get(route);
      last.set(route, one);
      if (before === undefined || before.position.offset < one.position.offset) continue;
      if (this.views.wasPartitioned(one.channel, before.requestedAt, Math.max(before.doneAt, one.doneAt))) continue;
      const text = `h#${one.id} is at offset ${one.position.offset}, but the earlier h#${before.id} from ${one.node.name} is at ${before.position.offset}`;
      this.oracle.reportViolation('order', text, one.channel);
    }
  }

  /**
   * Complete counts are exact, but omit nodes that have been declared dead. A counted client has received the message,
   * live or replayed, unless its subscription ended or had a gap while its node buffered the message for it.
   */
  private checkCounts(): void {
    const { accepted, counts } = this.model;
    const { views } = this;
    for (const { id, channel, position, node: publisher, success, awaited, requestedAt, doneAt } of accepted) {
      // A replica on the other side of a partition can deliver the message and then crash, so the leader never gets its count.
      const isOmitted = (node: SimNode): boolean =>
        views.splits.wasDeclaredDead([node], requestedAt, doneAt) ||
        (views.wereSeparated(publisher, node, doneAt, doneAt) && views.wasPartitioned(channel, requestedAt, doneAt));
      const required = awaited.filter((node) => !isOmitted(node));
      if (success < required.length) {
        const text = `h#${id} reported ${success} deliveries, but ${required.length} clients had received it`;
        this.oracle.reportViolation('complete counts are exact', text, channel);
      }
      const got = counts.deliveries({ channel, position });
      if (success > got + counts.interruptions({ channel, position })) {
        const text = `h#${id} reported ${success} deliveries, actual count is ${got}`;
        this.oracle.reportViolation('success is a lower bound', text, channel);
      }
    }
  }

  /** A retry creates a duplicate only if the original has already left the history. */
  private checkDuplicates(): void {
    const { size, ttlMs, historyRecent, historyBytes } = this.limits;
    // Only `size` is guaranteed. A node keeps further messages for a few seconds, while half of its memory for history is free.
    const recent = historyBytes < DEFAULTS.historyBytes ? 0 : historyRecent;
    for (const { text, channel, distance, once, ms } of this.model.duplicates) {
      const isRecent = once && ms < FASTEST_TIMER * recentMsOf(this.limits);
      const wasTrimmed = distance >= (isRecent ? Math.max(size, recent) : size);
      if (wasTrimmed || ms >= FASTEST_TIMER * ttlMs || this.losses.wasEmptied(channel)) continue;
      this.oracle.reportViolation('deduplication', text, channel);
    }
  }

  /**
   * A client that received `recovered: true`, and has had no gap since, has every later message. The exception is a
   * message from one side of a partition whose replicas crashed or evicted it before the logs were merged.
   */
  private checkRecoveredClients(): void {
    for (const client of this.model.clients) {
      if (client.since === null || client.subscription === null) continue;
      for (const { id, channel, requestedAt, doneAt, position } of this.model.accepted) {
        if (channel !== client.channel || requestedAt < client.since || client.got.has(id)) continue;
        // A retry with an idempotency key returns the position of the first attempt.
        if (this.views.wasLostWithSide({ channel, position }, this.model.publishedAt[id], doneAt)) continue;
        const text = `${client.name} was reported complete since moment ${client.since} but lacks h#${id}, accepted at ${position.epoch}:${position.offset}`;
        this.oracle.reportViolation('recovered clients have every message', text, channel);
      }
    }
  }

  /** A position becomes unknown only through a partition, the loss of all replicas, an eviction or a long idle time. */
  private checkRejectedPositions(): void {
    const { model, losses } = this;
    for (const { client, channel, position, since, at, time } of model.rejectedPositions) {
      // A position that was assigned during a partition can reach the client after the partition has healed.
      const from = Math.min(since, model.requestedAt(channel, position) ?? since);
      if (this.views.wasPartitioned(channel, from, at)) continue;
      const start = Math.min(since, model.epochSeenAt(channel, position), losses.startOf(position.epoch));
      // The leader receives the other side's log after the nodes have reconnected, and its epoch continues until then.
      if (losses.was('merged', channel, start, at) && this.views.wasPartitioned(channel, start, at)) continue;
      // The loss of all replicas ends the whole epoch, and a node can still report a position of it afterwards.
      if (losses.was('lost', channel, start, at)) continue;
      if (losses.was('evicted', channel, 0, at) || this.mayHaveExpired(channel, time, from, at)) continue;
      const text = `position ${position.epoch}:${position.offset} of ${client} was rejected as unknown, but the history was never lost`;
      this.oracle.reportViolation('stored positions are recoverable', text, channel);
    }
  }

  /** Returns true if, during the interval that ends at `time`, the channel may have been empty and idle for its metadata TTL. */
  mayHaveExpired(channel: string, time: number, from: Moment = 0, to: Moment = NEVER): boolean {
    const { ttlMs, historyMetaTtlMs } = this.limits;
    const idleMs = FASTEST_TIMER * Math.max(historyMetaTtlMs, this.losses.wasEmptied(channel) ? 0 : ttlMs);
    // Before its first message, a channel needs no time to become empty.
    let expiresAt = FASTEST_TIMER * historyMetaTtlMs;
    for (const one of this.model.accepted) {
      if (one.channel !== channel || one.doneAt > to) continue;
      if (one.doneAt >= from && one.time >= expiresAt) return true;
      expiresAt = this.model.publishTimes[one.id] + idleMs;
    }
    return time >= expiresAt;
  }
}
