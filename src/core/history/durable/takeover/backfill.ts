/**
 * Copies the entries that replicas lack, page by page, while their channel accepts publishes. The leader reads each page
 * from a node that holds it and sends it to the replicas that do not.
 */

import type { StoredEntry } from '../../../frames/history.js';
import { Fifo } from '../../../util/fifo.js';
import { CHUNK_BYTES, entryBytes } from '../../log/wire-entries.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { type Ranges, rangeOf, within, without } from '../model/ranges.js';
import type { Change } from '../model/segment.js';
import type { OffsetRange } from '../model/store.js';
import { stateOf } from '../replication/durable-leader-state.js';
import type { DurableReplicator } from '../replication/durable-replicator.js';
import type { ReplicaReader } from '../replication/replica-reader.js';
import type { TermScope } from '../replication/term-scope.js';
import type { TransferWindow } from './transfer-window.js';

interface Job {
  readonly replica: ChannelReplica;
  /** The holes of each replica, including this node. */
  readonly holes: Map<string, Ranges>;
  readonly done: () => void;
}

/** The number of channels that have a page in flight if the other nodes are near. */
const MIN_RUNNING = 2;

export class Backfill {
  copiedBytes = 0;
  private readonly queue = new Fifo<Job>();
  private readonly running = new Set<Job>();
  /** The channels whose missing entries no present node holds. They continue if retention removes those entries. */
  private blockedJobs: Job[] = [];
  /** The channels with a replica that lacks entries and whose disk is nearly full. */
  private pausedJobs: Job[] = [];

  constructor(
    private readonly term: TermScope,
    private readonly reader: ReplicaReader,
    private readonly replicator: DurableReplicator,
    private readonly window: TransferWindow,
    /** Called when a channel turns out to be blocked or paused. */
    private readonly changed: () => void,
  ) {}

  get blocked(): number {
    return this.blockedJobs.length;
  }
  get paused(): number {
    return this.pausedJobs.length;
  }
  get active(): number {
    return this.queue.length + this.running.size;
  }

  /** Calls `done` once all replicas have synced every retained entry. */
  add(replica: ChannelReplica, holes: Map<string, Ranges>, done: () => void): void {
    replica.pins++;
    this.queue.push({ replica, holes, done });
    this.pump();
  }

  /** Runs about once per second. */
  tick(): void {
    const jobs = [...this.blockedJobs, ...this.pausedJobs];
    this.blockedJobs = [];
    this.pausedJobs = [];
    for (const job of jobs) {
      const range = this.nextRange(job);
      if (range === 'blocked') this.blockedJobs.push(job);
      else if (range === 'paused') this.pausedJobs.push(job);
      else this.queue.push(job);
    }
    this.pump();
  }

  /** Two pages keep a local network busy. A distant node needs as many as the transfer window holds. */
  private get maxRunning(): number {
    const { isDistant, limit } = this.window;
    return isDistant ? Math.max(MIN_RUNNING, Math.floor(limit / CHUNK_BYTES)) : MIN_RUNNING;
  }

  private pump(): void {
    while (this.running.size < this.maxRunning && this.queue.length > 0 && !this.term.hasEnded) {
      const job = this.queue.shift()!;
      const range = this.nextRange(job);
      if (range === 'blocked' || range === 'paused') {
        (range === 'blocked' ? this.blockedJobs : this.pausedJobs).push(job);
        this.changed();
        continue;
      }
      this.running.add(job);
      if (range === 'complete') this.complete(job);
      else this.copy(job, range);
    }
  }

  /** Returns the first missing range that a present node holds. */
  private nextRange({ replica, holes }: Job): OffsetRange | 'complete' | 'blocked' | 'paused' {
    const missing = within([...holes.values()].flat(), replica.firstOffset, replica.lastOffset);
    const held = [...stateOf(replica)!.sources!.values()].flat();
    const available = held.flatMap(({ from, to }) => within(missing, from, to));
    if (available.length === 0) return missing.length === 0 ? 'complete' : 'blocked';
    for (const [nodeId, ranges] of holes)
      if (this.term.deps.isFull(nodeId) && within(ranges, replica.firstOffset, replica.lastOffset).length > 0)
        return 'paused';
    return available.sort((a, b) => a.from - b.from)[0];
  }

  private copy(job: Job, range: OffsetRange): void {
    const maxBytes = Math.min(CHUNK_BYTES, Math.round(this.window.limit / MIN_RUNNING));
    const copied = this.window.begin(maxBytes);
    this.reader.read(job.replica, range, maxBytes, (entries) => {
      if (this.term.hasEnded) return;
      if (!entries?.length && range.from >= job.replica.firstOffset)
        return this.term.deps.failed(
          this.term.context.selfId,
          `cannot copy the channel ${job.replica.name}: another node did not return the messages that it reported; check the nodes' logs for storage errors`,
        );
      this.fill(job, range.from, entries ?? [], () => {
        copied();
        this.running.delete(job);
        this.queue.push(job);
        this.term.deps.progressed();
        this.pump();
      });
    });
  }

  private fill({ replica, holes }: Job, from: number, entries: readonly StoredEntry[], done: () => void): void {
    const { term } = this;
    const to = from + entries.length - 1;
    const lacking = [...holes.keys()].filter((nodeId) => within(holes.get(nodeId)!, from, to).length > 0);
    for (const nodeId of lacking) holes.set(nodeId, without(holes.get(nodeId)!, rangeOf(from, to)));
    for (const entry of entries) this.copiedBytes += entryBytes(entry);
    replica.fill(from, entries);
    const segment: Change = { action: 'fill', channel: replica.name, from, entries };
    const peers = lacking.filter((nodeId) => nodeId !== term.context.selfId);
    term.sendToAll(peers, () => segment, done);
  }

  /** Retention may have removed some holes, so the replicas must first sync the leader's current first offset. */
  private complete(job: Job): void {
    const state = stateOf(job.replica)!;
    this.replicator.afterSync(job.replica, state, (isSynced) => {
      if (!isSynced) return;
      this.running.delete(job);
      job.replica.pins--;
      state.sources = null;
      job.done();
      this.pump();
    });
  }

  end(): void {
    for (let job = this.queue.shift(); job !== undefined; job = this.queue.shift()) job.replica.pins--;
    for (const { replica } of [...this.running, ...this.blockedJobs, ...this.pausedJobs]) replica.pins--;
  }
}
