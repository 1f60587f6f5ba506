/**
 * Decides when a resumable stream expires, and deletes streams. A stream's last use is its channel's `touchedAt`. Writes
 * replicate that time, but reads do so only every few minutes.
 */

import { NO_DEDUP_KEY } from '../../log/entry-log.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import type { DurableLeaderState } from '../replication/durable-leader-state.js';
import { MARKS } from './requests.js';
import { encodeState, STATE_ATTACHMENT, type StreamState } from './state.js';
import type { TermParts } from './term-parts.js';

/** The longest time for which the replicas may be unaware of a read. */
const UNREPLICATED_MS = 300_000;
export const NO_DATA: Uint8Array = new Uint8Array(0);

export class Lifetime {
  private readonly startedAt: number;
  /** For each stream that this leader has seen in use, the time of the last use that the replicas know. */
  private readonly replicatedUse = new WeakMap<DurableLeaderState, number>();

  constructor(private readonly parts: TermParts) {
    this.startedAt = parts.term.context.clock.now();
  }

  /** A new leader allows for reads that only its predecessor saw, and gives clients time to reconnect. */
  hasExpired({ settings, idleLimitMs }: StreamState, idleMs: number, leading: DurableLeaderState | null): boolean {
    const { deps, context } = this.parts.term;
    if (settings.expiresAt !== null) return deps.store.wallTime() >= settings.expiresAt;
    if (idleLimitMs === 0 || idleMs < idleLimitMs) return false;
    if (leading !== null && this.replicatedUse.has(leading)) return true;
    if (context.clock.now() - this.startedAt < Math.min(idleLimitMs, UNREPLICATED_MS)) return false;
    return idleLimitMs <= UNREPLICATED_MS || idleMs >= idleLimitMs + UNREPLICATED_MS;
  }

  /** Stores the state on all replicas, together with the entries of this tick. This counts as a use. */
  save(stream: ChannelReplica, leading: DurableLeaderState, state: StreamState): void {
    stream.touchedAt = this.parts.term.context.clock.now();
    this.replicatedUse.set(leading, stream.touchedAt);
    this.parts.replicator.attach(stream, leading, {
      name: STATE_ATTACHMENT,
      value: encodeState(state),
      isRemoved: false,
    });
  }

  touch(stream: ChannelReplica, leading: DurableLeaderState, state: StreamState): void {
    const { context, retention } = this.parts.term;
    const now = context.clock.now();
    const replicatedAt = this.replicatedUse.get(leading) ?? now - retention.ageOf(stream.lastTime);
    if (state.idleLimitMs > 0 && now - replicatedAt >= UNREPLICATED_MS) return this.save(stream, leading, state);
    stream.touchedAt = now;
    this.replicatedUse.set(leading, replicatedAt);
  }

  /** Removes the state, and appends an entry that tells live readers. The entries are purged once it is committed. */
  delete(stream: ChannelReplica, leading: DurableLeaderState, publish = NO_DEDUP_KEY): void {
    const { term, replicator } = this.parts;
    replicator.attach(stream, leading, { name: STATE_ATTACHMENT, value: NO_DATA, isRemoved: true });
    term.leader.add(stream, leading, { ...publish, binary: true, data: NO_DATA, ageMs: 0, headers: MARKS.delete });
    const { lastOffset } = stream;
    replicator.afterSync(stream, leading, (isSynced) => isSynced && this.purge(stream, leading, lastOffset));
  }

  purge(stream: ChannelReplica, leading: DurableLeaderState, upTo: number): void {
    const last = Math.min(upTo, leading.committed);
    if (last < stream.firstOffset || stream.leaderState !== leading) return;
    stream.remove(last);
    this.parts.replicator.appended(stream, leading);
  }
}
