/**
 * Disseminates membership updates in three ways: piggybacked on probes, gossiped to a few random members per interval,
 * and by a periodic push/pull of the full state with one random member, which repairs lost updates. With no updates
 * queued, only the push/pull runs.
 */
import type { MemberRecord, MembershipFrame } from '../frames/index.js';
import type { Cancel, Clock, Random } from '../ports.js';
import { sample, shuffled } from '../util/random.js';
import { GossipQueue, retransmits } from './broadcast-queue.js';
import type { Timings } from './timing-profiles.js';

export interface GossiperDeps {
  readonly clock: Clock;
  readonly random: Random;
  send(nodeId: string, frame: MembershipFrame): boolean;
  others(): readonly string[];
  records(): readonly MemberRecord[];
}

export class Gossiper {
  private readonly queue = new GossipQueue();
  private cancelGossip: Cancel | null = null;
  private cancelPushPull: Cancel = () => {};
  private running = false;

  constructor(
    private readonly timings: Timings,
    private readonly deps: GossiperDeps,
  ) {}

  start(): void {
    this.running = true;
    this.schedulePushPull(this.timings.stateExchangeMs * this.deps.random.fraction());
    this.scheduleGossip();
  }

  stop(): void {
    this.running = false;
    this.cancelGossip?.();
    this.cancelGossip = null;
    this.cancelPushPull();
  }

  add(record: MemberRecord): void {
    this.queue.add(record);
    this.scheduleGossip();
  }

  /** Returns the updates to piggyback on a frame. */
  take(): MemberRecord[] {
    const limit = retransmits(this.timings.retransmitMultiplier, this.deps.others().length + 1);
    return this.queue.take(this.timings.gossipBytes, limit);
  }

  private scheduleGossip(): void {
    if (!this.running || this.cancelGossip !== null || this.queue.size === 0) return;
    this.cancelGossip = this.deps.clock.after(this.timings.gossipIntervalMs, () => {
      this.cancelGossip = null;
      this.gossip();
      this.scheduleGossip();
    });
  }

  /**
   * Runs one gossip round. If a member has no session, the updates chosen for it go to the next member, so that no
   * transmission is wasted.
   */
  private gossip(): void {
    let left = this.timings.gossipFanout;
    let updates: readonly MemberRecord[] = [];
    for (const nodeId of sample(this.deps.others(), 2 * left, this.deps.random)) {
      if (left === 0) return;
      if (updates.length === 0) updates = this.take();
      if (updates.length === 0) return;
      if (!this.deps.send(nodeId, { kind: 'gossip', updates })) continue;
      left -= 1;
      updates = [];
    }
  }

  private schedulePushPull(ms: number): void {
    this.cancelPushPull = this.deps.clock.after(ms, () => {
      const members = this.deps.records();
      shuffled(this.deps.others(), this.deps.random).some((nodeId) =>
        this.deps.send(nodeId, { kind: 'state', reply: false, members }),
      );
      this.schedulePushPull(this.timings.stateExchangeMs * (0.9 + 0.2 * this.deps.random.fraction()));
    });
  }
}
