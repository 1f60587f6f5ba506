/**
 * Delivers committed presence events to `on_presence` and the webhooks. Runs on the stream's leader and preserves order
 * within a channel. The notification offset is replicated, so a new leader resumes from it. Events in flight during a
 * failover are delivered again with the same ID.
 */
import type { InternalStreams, LedStream } from '../history/internal-streams.js';
import { formatPosition, positionAt } from '../history/position.js';
import type { Position } from '../message.js';
import type { Meter } from '../ports.js';
import { presenceStreamOf } from '../presence-stream-name.js';
import type { Corrections } from './corrections.js';
import { type PresenceEvent, presenceEvent, readCorrection } from './entry-codec.js';
import type { PresenceLog } from './presence-log.js';

export interface PresenceSink {
  /** Returns true if a hook is configured. This can change on reload, and delivery then starts with the next event. */
  isThere(): boolean;
  /** Delivers events of one channel in order. Calls `done` once they need not be delivered again. */
  tell(events: readonly PresenceEvent[], done: () => void): void;
}

export interface HeraldDeps {
  readonly meter: Pick<Meter, 'count'>;
  readonly streams: Pick<InternalStreams, 'led' | 'tellFrom' | 'told'>;
  readonly corrections: Pick<Corrections, 'opened' | 'delivering'>;
  defer(fn: () => void): void;
}

/** The maximum number of events per batch. */
const AT_ONCE = 100;

const NOBODY: PresenceSink = { isThere: () => false, tell: (_events, done) => done() };

export class PresenceNotifier {
  outside: PresenceSink = NOBODY;
  /** The channels with a batch in flight. */
  private readonly telling = new Set<string>();
  /** The channels with newly committed entries, each with the first new offset. */
  private readonly fresh = new Map<string, number>();

  constructor(private readonly deps: HeraldDeps) {}

  get busy(): number {
    return this.telling.size;
  }

  /** Called before the leader writes to the log, so that the replicas know from which offset hooks must be notified. */
  opened(sheet: PresenceLog): void {
    const { led, channel } = sheet;
    const { stream } = led;
    const isThere = this.outside.isThere();
    this.deps.streams.tellFrom(led, isThere ? stream.notifyOffset || stream.lastOffset + 1 : 0);
    if (!isThere) return;
    this.deps.corrections.opened(sheet);
    this.committed(channel, stream.notifyOffset);
  }

  /** Called when an entry is committed. */
  committed(channel: string, offset: number): void {
    if (!this.fresh.has(channel)) this.fresh.set(channel, offset);
    if (this.fresh.size === 1) this.deps.defer(this.tellFresh);
  }

  private readonly tellFresh = (): void => {
    const channels = [...this.fresh];
    this.fresh.clear();
    const isThere = this.outside.isThere();
    for (const [channel, offset] of channels) {
      const led = this.telling.has(channel) ? null : this.deps.streams.led(presenceStreamOf(channel));
      if (led === null) continue;
      if (!isThere) this.deps.streams.tellFrom(led, 0);
      else this.tell(channel, led, offset);
    }
  };

  private tell(channel: string, led: LedStream, offset: number): void {
    const { stream, lead } = led;
    if (stream.notifyOffset === 0) this.deps.streams.tellFrom(led, offset);
    const from = Math.max(stream.notifyOffset, stream.firstOffset);
    if (from > stream.notifyOffset) this.deps.meter.count('presence_untold_total', from - stream.notifyOffset);
    const entries = stream.log.from(from, Math.min(AT_ONCE, lead.committed - from + 1));
    if (entries.length === 0) return;
    const events = entries.flatMap(({ offset, data }) => {
      const position = positionAt(stream.epochHistory, offset);
      const event = presenceEvent({ channel: stream.name, data, binary: false, position });
      if (event !== null) return event;
      const correction = readCorrection(data);
      return correction === null ? [] : { ...correction, channel, id: formatPosition(position) };
    });
    const last = positionAt(stream.epochHistory, from + entries.length - 1);
    this.telling.add(channel);
    if (events.length === 0) return this.told(channel, last);
    const delivered = this.deps.corrections.delivering(channel, events, last);
    this.outside.tell(events, () => {
      delivered();
      this.told(channel, last);
    });
  }

  private told(channel: string, last: Position): void {
    if (!this.telling.delete(channel)) return;
    this.deps.streams.told(presenceStreamOf(channel), last);
    this.committed(channel, last.offset + 1);
  }
}
