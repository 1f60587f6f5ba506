/**
 * Delivers committed presence events to `on_presence` and the webhooks. Runs on the log's leader and preserves order
 * within a channel. The notification offset is replicated, so a new leader resumes from it. Events in flight during a
 * failover are delivered again with the same ID.
 */

import { isOccupancyKey, presenceLogOf } from '../channels/presence-log-name.js';
import { formatPosition, positionAt } from '../history/log/position.js';
import type { InternalLogs, LedChannelLog } from '../history/memory/internal-logs.js';
import type { Position } from '../message/message.js';
import type { Meter } from '../ports.js';
import type { Corrections } from './corrections.js';
import {
  type Counts,
  type PresenceEvent,
  type PresenceMember,
  presenceEvent,
  readCorrection,
  readEntry,
} from './entry-codec.js';
import type { PresenceLog } from './presence-log.js';

export interface PresenceSink {
  /** Returns true if a hook is configured. This can change on reload, and delivery then starts with the next event. */
  isActive(): boolean;
  /**
   * Delivers events of one channel in order, and calls `done` once they no longer need to be retried. `before` holds
   * the client and user counts before the first event, so a sink can tell whether an event concerns a user's first or
   * last client.
   */
  deliver(events: readonly PresenceEvent[], done: () => void, before: Counts): void;
}

export interface NotifierDeps {
  readonly meter: Pick<Meter, 'count'>;
  readonly logs: Pick<InternalLogs, 'ledChannelLog' | 'setCursor' | 'advanceCursor'>;
  readonly corrections: Pick<Corrections, 'opened' | 'written' | 'delivering'>;
  /** Receives the events of occupancy logs instead of the presence hooks. */
  readonly occupancy: PresenceSink;
  defer(fn: () => void): void;
}

/** The maximum number of events per batch. */
const BATCH_SIZE = 100;

const NO_SINK: PresenceSink = { isActive: () => false, deliver: (_events, done) => done() };

export class PresenceNotifier {
  sink: PresenceSink = NO_SINK;
  /** The channels with a batch in flight. */
  private readonly inFlight = new Set<string>();
  /** The channels with newly committed entries, each with the first new offset. */
  private readonly pending = new Map<string, number>();

  constructor(private readonly deps: NotifierDeps) {}

  /** The number of batches in flight, plus the channels that may start one at the end of the tick. */
  get busy(): number {
    return this.inFlight.size + this.pending.size;
  }

  /**
   * Sets and replicates the notification offset. Called before the leader writes to the log, so that the replicas know
   * which entries the hooks still need.
   */
  opened(presenceLog: PresenceLog): void {
    const { led, channel } = presenceLog;
    const { channelLog } = led;
    const isActive = this.sinkOf(channel).isActive();
    this.deps.logs.setCursor(led, isActive ? channelLog.notifyOffset || channelLog.lastOffset + 1 : 0);
    if (!isActive) return;
    this.deps.corrections.opened(presenceLog);
    this.committed(channel, channelLog.notifyOffset);
  }

  /** Called when the leader has written the corrections for these members. */
  corrected(presenceLog: PresenceLog, members: readonly PresenceMember[]): void {
    if (this.sinkOf(presenceLog.channel).isActive()) this.deps.corrections.written(presenceLog, members);
  }

  /** Called when an entry is committed. */
  committed(channel: string, offset: number): void {
    if (!this.pending.has(channel)) this.pending.set(channel, offset);
    if (this.pending.size === 1) this.deps.defer(this.flush);
  }

  private readonly flush = (): void => {
    const channels = [...this.pending];
    this.pending.clear();
    for (const [channel, offset] of channels) {
      const led = this.inFlight.has(channel) ? null : this.deps.logs.ledChannelLog(presenceLogOf(channel));
      if (led === null) continue;
      if (!this.sinkOf(channel).isActive()) this.deps.logs.setCursor(led, 0);
      else this.deliverBatch(channel, led, offset);
    }
  };

  private sinkOf(channel: string): PresenceSink {
    return isOccupancyKey(channel) ? this.deps.occupancy : this.sink;
  }

  private deliverBatch(channel: string, led: LedChannelLog, offset: number): void {
    const { channelLog, leaderState } = led;
    if (channelLog.notifyOffset === 0) this.deps.logs.setCursor(led, offset);
    const from = Math.max(channelLog.notifyOffset, channelLog.firstOffset);
    if (from > channelLog.notifyOffset) this.deps.meter.count('presence_untold_total', from - channelLog.notifyOffset);
    const entries = channelLog.log.from(from, Math.min(BATCH_SIZE, leaderState.committed - from + 1));
    if (entries.length === 0) return;
    const events = entries.flatMap(({ offset, data }) => {
      const position = positionAt(channelLog.epochHistory, offset);
      const event = presenceEvent({ channel: channelLog.name, data, binary: false, position });
      if (event !== null) return event;
      const correction = readCorrection(data);
      return correction === null ? [] : { ...correction, channel, id: formatPosition(position) };
    });
    const last = positionAt(channelLog.epochHistory, from + entries.length - 1);
    this.inFlight.add(channel);
    if (events.length === 0) return this.batchDelivered(channel, last);
    const delivered = this.deps.corrections.delivering(channel, events, last);
    const done = (): void => {
      delivered();
      this.batchDelivered(channel, last);
    };
    this.sinkOf(channel).deliver(events, done, countsAt(led, from - 1));
  }

  private batchDelivered(channel: string, last: Position): void {
    if (!this.inFlight.delete(channel)) return;
    this.deps.logs.advanceCursor(presenceLogOf(channel), last);
    this.committed(channel, last.offset + 1);
  }
}

/**
 * Returns the client and user counts stored in the entry at `offset`. The log keeps the last notified entry unless
 * it expired while the channel was empty, in which case the counts are 0.
 */
function countsAt({ channelLog }: LedChannelLog, offset: number): Counts {
  const [entry] = offset < channelLog.firstOffset ? [] : channelLog.log.from(offset, 1);
  const counts = entry === undefined ? null : (readEntry(entry.data) ?? readCorrection(entry.data));
  return { clients: counts?.clients ?? 0, users: counts?.users ?? 0 };
}
