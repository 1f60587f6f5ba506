/** Applies retention to the durable channels that this node leads. Replicas remove only what their leader has removed. */

import type { CoreContext } from '../../context.js';
import type { DurableLeaderState } from './durable-replicator.js';
import type { DurableStream } from './durable-streams.js';
import type { Term } from './term.js';

/** The maximum number of streams that one step visits. */
const STREAMS_PER_STEP = 2000;
/** No channel expires this soon after a term has started, so that subscribers can reconnect after a restart. */
const RECONNECT_MS = 600_000;

export class Expiry {
  private readonly startedAt: number;
  private walk: Iterator<DurableStream> | null = null;

  constructor(
    private readonly term: Term,
    private readonly context: CoreContext,
    private readonly hasSubscribers: (channel: string) => boolean,
  ) {
    this.startedAt = context.clock.now();
  }

  /** Visits the next streams. It is called about once per second. */
  step(): void {
    this.walk ??= this.term.leadership.led.values();
    for (let left = STREAMS_PER_STEP; left > 0 && this.walk !== null; left--) {
      const next = this.walk.next();
      if (next.done) this.walk = null;
      else this.visit(next.value, next.value.leaderState as DurableLeaderState);
    }
  }

  private visit(stream: DurableStream, leaderState: DurableLeaderState): void {
    if (!leaderState.ready) return;
    const { term } = this;
    const { historyAwakeMs, historyMetaTtlMs } = this.context.tuning;
    const now = this.context.clock.now();
    const idleMs = now - stream.touchedAt;
    term.streams.trim(stream);
    if (stream.firstOffset > leaderState.sentFirst) return term.replicator.appended(stream, leaderState);
    if (idleMs >= historyAwakeMs) stream.log.dropIndexes();
    // An empty channel outlives its TTL, so that purged entries on a returning disk have expired when it is gone.
    if (stream.log.length > 0 || idleMs < Math.max(historyMetaTtlMs, stream.ttlMs)) return;
    if (!term.isSettled || now - this.startedAt < Math.min(RECONNECT_MS, historyMetaTtlMs)) return;
    const isBusy = stream.waitingForLeader !== null || leaderState.pendingPurges.length > 0;
    if (isBusy || this.hasSubscribers(stream.name)) stream.touchedAt = now;
    else term.leadership.expire(stream, leaderState);
  }
}
