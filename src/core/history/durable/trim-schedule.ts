/**
 * Remembers the channels outside the cache that hold more than `size` entries. Among many full channels there are always a
 * few, and finding them with a scan would read every head in the store.
 */

export const MAX_SCHEDULED = 16_384;

export class TrimSchedule {
  private readonly times = new Map<string, number>();
  /** No channel is due before this time. */
  private earliest = Number.POSITIVE_INFINITY;

  /** Returns false if the schedule is full. */
  add(channel: string, dueAt: number): boolean {
    if (this.times.size >= MAX_SCHEDULED && !this.times.has(channel)) return false;
    this.times.set(channel, dueAt);
    this.earliest = Math.min(this.earliest, dueAt);
    return true;
  }

  delete(channel: string): void {
    this.times.delete(channel);
  }

  /** Removes and returns up to `limit` channels that are due. */
  takeDue(now: number, limit: number): string[] {
    const due: string[] = [];
    if (now < this.earliest) return due;
    this.earliest = Number.POSITIVE_INFINITY;
    for (const [channel, dueAt] of this.times) {
      if (dueAt <= now && due.length < limit) due.push(channel);
      else this.earliest = Math.min(this.earliest, dueAt);
    }
    for (const channel of due) this.times.delete(channel);
    return due;
  }
}
