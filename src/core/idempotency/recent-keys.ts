/** The keys that a leader has committed so recently that their publishing nodes may not have sent them to the replicas. */
import type { Position } from '../message/message.js';
import type { Clock } from '../ports.js';

interface RecentKey {
  readonly key: string;
  readonly position: Position;
  readonly committedAt: number;
}

/** A publishing node waits up to two seconds for the delivery counts, and then batches its commits. */
export const RECENT_MS = 2500;
/** The keys are kept in two generations of this size, so that the oldest can be dropped without a timer. */
const GENERATION_KEYS = 4096;
const NO_KEYS: readonly RecentKey[] = [];

export class RecentKeys {
  /** Each channel's keys, in the order of their offsets. */
  private current = new Map<string, RecentKey[]>();
  private previous = new Map<string, RecentKey[]>();
  private added = 0;

  constructor(private readonly clock: Pick<Clock, 'now'>) {}

  add(channel: string, key: string, position: Position): void {
    this.added++;
    if (this.added % GENERATION_KEYS === 0) [this.previous, this.current] = [this.current, new Map()];
    const recent = { key, position, committedAt: this.clock.now() };
    const keys = this.current.get(channel);
    if (keys === undefined) this.current.set(channel, [recent]);
    else keys.push(recent);
  }

  /** Removes and returns all recent keys of the channel if the oldest is at or before `offset`, so that they share a request. */
  take(channel: string, offset: number): readonly RecentKey[] {
    const oldest = (this.previous.get(channel) ?? this.current.get(channel))?.[0];
    if (oldest === undefined || oldest.position.offset > offset) return NO_KEYS;
    const keys = [this.previous, this.current].flatMap((generation) => generation.get(channel) ?? []);
    this.previous.delete(channel);
    this.current.delete(channel);
    const since = this.clock.now() - RECENT_MS;
    return keys.filter(({ committedAt }) => committedAt > since);
  }
}
