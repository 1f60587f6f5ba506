/** Records the gaps that were reported to one subscription. A gap that its node only logs excuses no missed message. */
export class SubscriberGaps {
  /** The time of the last gap of each channel. The key null stands for all channels. */
  private readonly last = new Map<string | null, number>();

  /** `now` can be any clock that never goes back. */
  constructor(private readonly now: () => number) {}

  record(channel: string | null): void {
    this.last.set(channel, this.now());
  }

  /** Returns true if a gap that can concern the channel was reported at `since` or later. */
  hasSince(channel: string, since: number): boolean {
    return [channel, null].some((key) => (this.last.get(key) ?? Number.NEGATIVE_INFINITY) >= since);
  }
}
