/** Collects the commits of keys for each replica, and sends them together when the most urgent one is due. */
import type { Cancel, Clock } from '../ports.js';

/** How long a commit may wait. docs/guarantees.md states these delays. */
export const COMMIT_DELAY_MS = {
  /** The commit is sent at the end of the event-loop iteration. */
  none: 0,
  /** The commit of a retry key waits for the next message to its replica, to share that write. */
  untilMessage: 50,
  /** The commit can wait longest, because the channel's history detects duplicates meanwhile. */
  inHistory: 250,
} as const;

const MAX_BATCH = 1000;

interface Batch<Entry> {
  readonly entries: Entry[];
  /** The shortest delay of the entries. */
  delayMs: number;
  readonly timers: Cancel[];
}

export class CommitBatcher<Entry> {
  private readonly batches = new Map<string, Batch<Entry>>();

  constructor(
    private readonly clock: Pick<Clock, 'after' | 'defer'>,
    private readonly send: (nodeId: string, entries: Entry[]) => void,
  ) {}

  get isEmpty(): boolean {
    return this.batches.size === 0;
  }

  unsent(): Entry[] {
    return [...this.batches.values()].flatMap(({ entries }) => entries);
  }

  add(nodeId: string, entry: Entry, delayMs: number): void {
    let batch = this.batches.get(nodeId);
    if (batch === undefined) {
      batch = { entries: [], delayMs: Number.POSITIVE_INFINITY, timers: [] };
      this.batches.set(nodeId, batch);
    }
    batch.entries.push(entry);
    if (batch.entries.length >= MAX_BATCH) return this.flushTo(nodeId);
    if (delayMs >= batch.delayMs) return;
    batch.delayMs = delayMs;
    if (delayMs === 0) this.clock.defer(() => this.flushTo(nodeId, 0));
    else batch.timers.push(this.clock.after(delayMs, () => this.flushTo(nodeId)));
  }

  /** Removes and returns the commits for a node, if one of them was added with at most `maxDelayMs`. */
  take(nodeId: string, maxDelayMs = Number.POSITIVE_INFINITY): Entry[] | undefined {
    const batch = this.batches.get(nodeId);
    if (batch === undefined || batch.delayMs > maxDelayMs) return undefined;
    this.batches.delete(nodeId);
    for (const cancel of batch.timers) cancel();
    return batch.entries;
  }

  flush(maxDelayMs?: number): void {
    for (const nodeId of this.batches.keys()) this.flushTo(nodeId, maxDelayMs);
  }

  private flushTo(nodeId: string, maxDelayMs?: number): void {
    const entries = this.take(nodeId, maxDelayMs);
    if (entries !== undefined) this.send(nodeId, entries);
  }
}
