/**
 * Groups changes into batches for the store. One batch is in flight at a time, and changes that arrive meanwhile form the
 * next one. All changes of one tick are in the same batch, so they survive a power loss together or not at all.
 */

import type { Clock } from '../../../ports.js';
import type { ChannelChange, NodeRecord, Store } from '../model/store.js';

/** A channel that collects its changes until the journal writes them. */
export interface ChangedChannel {
  takeChange(): ChannelChange;
  changeSynced(): void;
}

/** Observes the duration of syncs. */
export interface SyncObserver {
  syncStarted(): void;
  syncEnded(): void;
}

/**
 * After a batch with this many entries, the next one stays open for a few more iterations of the event loop. Frames that
 * have already arrived then share its sync. The iterations do not wait, so they take only microseconds if nothing arrives.
 */
const BUSY_ENTRIES = 8;
const GATHER_ITERATIONS = 8;
/** The iterations of a node that is flooded with connections are slow, and eight would multiply the latency of every write. */
const MAX_GATHER_MS = 10;

class Batch {
  node: NodeRecord | null = null;
  readonly channels: ChangedChannel[] = [];
  readonly callbacks: (() => void)[] = [];
}

export class Journal {
  private open: Batch | null = null;
  private inFlight: Batch | null = null;
  private isStopped = false;
  /** The number of event-loop iterations for which the open batch may still collect changes. */
  private gathering = 0;
  private gatherUntil = 0;

  constructor(
    private readonly store: Pick<Store, 'write'>,
    private readonly clock: Clock,
    private readonly observer: SyncObserver,
  ) {}

  saveNode(record: NodeRecord): void {
    this.openBatch().node = record;
  }

  /** Adds a channel to the next batch. The channel calls this method for its first change after `takeChange`. */
  add(channel: ChangedChannel): void {
    this.openBatch().channels.push(channel);
  }

  /** Rule D1: calls `done` once all earlier changes are on disk. Callbacks run in order, and never synchronously. */
  afterSync(done: () => void): void {
    (this.open ?? this.inFlight ?? this.openBatch()).callbacks.push(done);
  }

  /** Discards the changes that have not been passed to the store. Nothing that depends on them was acknowledged. */
  stop(): void {
    this.isStopped = true;
  }

  private openBatch(): Batch {
    if (this.open === null) {
      this.open = new Batch();
      if (this.inFlight === null) this.clock.defer(this.write);
    }
    return this.open;
  }

  private readonly write = (): void => {
    const { open } = this;
    if (open === null || this.inFlight !== null || this.isStopped) return;
    const now = this.clock.now();
    if (this.gathering === GATHER_ITERATIONS) this.gatherUntil = now + MAX_GATHER_MS;
    if (this.gathering-- > 0 && now < this.gatherUntil) return this.clock.defer(this.write);
    this.gathering = 0;
    this.open = null;
    this.inFlight = open;
    const { node, channels } = open;
    if (node === null && channels.length === 0) return this.finish();
    this.observer.syncStarted();
    const changes = channels.map((channel) => channel.takeChange());
    this.gathering = countEntries(changes) >= BUSY_ENTRIES ? GATHER_ITERATIONS : 0;
    this.store.write({ node, changes }, this.synced);
  };

  private readonly synced = (): void => {
    if (this.isStopped) return;
    this.observer.syncEnded();
    this.finish();
  };

  private finish(): void {
    const { channels, callbacks } = this.inFlight!;
    this.inFlight = null;
    // The next batch is written at the end of the tick, so that it includes the changes that the callbacks cause.
    if (this.open !== null) this.clock.defer(this.write);
    for (const channel of channels) channel.changeSynced();
    for (const done of callbacks) done();
  }
}

function countEntries(changes: readonly ChannelChange[]): number {
  let count = 0;
  for (const { operations } of changes)
    for (const operation of operations) if (operation.kind === 'add') count += operation.entries.length;
  return count;
}
