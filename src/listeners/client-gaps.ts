/**
 * The channels in which a client with `slowConsumerPolicy: drop` has missed a message although it tracks its position. Later
 * messages of such a channel are dropped too, because they would move that position past the missing one. When the client has
 * room again, it gets a replay or a notice.
 */
import { pollSendBuffer } from '../core/clients/send-buffer-poll.js';
import type { Clock } from '../core/ports.js';

export class ClientGaps {
  private readonly channels = new Set<string>();
  /** The repairs that have not started yet, by channel. */
  private readonly repairs = new Map<string, () => void>();
  private readonly throttled = new Set<string>();
  private replays = 0;
  private isPolling = false;

  /** `hasRoom` must return true once the client has closed. */
  constructor(
    private readonly clock: Clock,
    private readonly hasRoom: () => boolean,
  ) {}

  get isEmpty(): boolean {
    return this.channels.size === 0 && this.replays === 0;
  }

  has(channel: string): boolean {
    return this.channels.has(channel);
  }

  /** Calls `repair` when the client has room, instead of the channel's earlier repair. The gap lasts until `delete`. */
  add(channel: string, repair: () => void): void {
    this.channels.add(channel);
    this.repairs.set(channel, repair);
    this.poll();
  }

  delete(channel: string): void {
    this.channels.delete(channel);
    this.repairs.delete(channel);
    this.throttled.delete(channel);
    if (this.isEmpty) this.throttled.clear();
  }

  /** Returns the function to call when the replay has ended. */
  startReplay(): () => void {
    this.replays++;
    return () => {
      this.replays--;
      if (this.isEmpty) this.throttled.clear();
    };
  }

  /**
   * Marks a subscription without positions that has overflowed the send buffer. Until all gaps are repaired, its messages are
   * sent only if the buffer is empty. Otherwise, it could keep the buffer full and postpone the repairs forever.
   */
  throttle(name: string): void {
    if (!this.isEmpty) this.throttled.add(name);
  }

  isThrottled(name: string): boolean {
    return this.throttled.has(name);
  }

  private poll(): void {
    if (this.isPolling) return;
    this.isPolling = true;
    pollSendBuffer(this.clock, this.hasRoom, () => this.startRepairs());
  }

  private startRepairs(): void {
    this.isPolling = false;
    // A repair can add its channel again, which must wait for the next poll.
    for (const channel of [...this.repairs.keys()]) {
      if (!this.hasRoom()) return this.poll();
      const repair = this.repairs.get(channel);
      this.repairs.delete(channel);
      repair?.();
    }
  }
}
