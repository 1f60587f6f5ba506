/** Collects the commits of retry keys for each replica, until a message is written to that replica or a timer fires. */
import type { Cancel, Clock } from '../ports.js';

/** docs/guarantees.md states this delay. */
const RETRY_COMMIT_DELAY_MS = 50;
const MAX_BATCH = 1000;

export class DelayedCommits<Entry> {
  private readonly batches = new Map<string, { readonly entries: Entry[]; readonly cancelTimer: Cancel }>();

  constructor(
    private readonly clock: Pick<Clock, 'after'>,
    private readonly send: (nodeId: string, entries: Entry[]) => void,
  ) {}

  get isEmpty(): boolean {
    return this.batches.size === 0;
  }

  add(nodeId: string, entry: Entry): void {
    let batch = this.batches.get(nodeId);
    if (batch === undefined) {
      batch = { entries: [], cancelTimer: this.clock.after(RETRY_COMMIT_DELAY_MS, () => this.flushTo(nodeId)) };
      this.batches.set(nodeId, batch);
    }
    batch.entries.push(entry);
    if (batch.entries.length >= MAX_BATCH) this.flushTo(nodeId);
  }

  /** Removes and returns the commits for a node, if there are any. */
  take(nodeId: string): Entry[] | undefined {
    const batch = this.batches.get(nodeId);
    this.batches.delete(nodeId);
    batch?.cancelTimer();
    return batch?.entries;
  }

  flush(): void {
    for (const nodeId of this.batches.keys()) this.flushTo(nodeId);
  }

  private flushTo(nodeId: string): void {
    const entries = this.take(nodeId);
    if (entries !== undefined) this.send(nodeId, entries);
  }
}
