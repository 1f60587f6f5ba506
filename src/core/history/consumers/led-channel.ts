/** The consumers of one channel that this node leads. It lives as long as the channel's leader state. */

import type { CoreContext } from '../../context.js';
import type { Position } from '../../message.js';
import type { ChannelReplica } from '../durable/disk/channel-replica.js';
import type { DurableLeaderState } from '../durable/replication/durable-leader-state.js';
import type { Term } from '../durable/term.js';
import type { Entry } from '../log/entry-log.js';
import { epochIndex, positionAt } from '../log/position.js';
import type { ConsumerId, Operation, Outcome, PositionRange, Respond } from './protocol.js';
import { attachmentName, type ConsumerRecord, decodeRecord, encodeRecord } from './record.js';

const NO_VALUE = new Uint8Array(0);
/** A takeover sends all attachments of a channel in one frame, so delayed messages must not make them much larger. */
const LARGE_BYTES = 4_194_304;

/** Returns the cluster's running time in whole milliseconds. */
export const runningTime = ({ retention }: Term): number => retention.runningMs ?? 0;

export class LedChannel {
  /** The decoded records of pull consumers, by attachment name. Those of subscriptions are small and numerous. */
  private readonly decoded = new Map<string, ConsumerRecord>();
  /** The records whose changes wait for the sync in progress, and the responses that depend on them. */
  private readonly held = new Map<string, ConsumerRecord>();
  private readonly heldResponses: ((isSynced: boolean) => void)[] = [];
  /** The number of responses whose sync has been requested and has not ended. */
  private syncing = 0;
  private isSendScheduled = false;

  constructor(
    readonly term: Term,
    readonly stream: ChannelReplica,
    readonly state: DurableLeaderState,
  ) {}

  get context(): CoreContext {
    return this.term.context;
  }

  /** The cluster's running time. */
  get now(): number {
    return runningTime(this.term);
  }

  get committed(): number {
    return this.state.committed;
  }

  /** True if the records of the worker pools are too large for more delayed messages. */
  get isLarge(): boolean {
    let bytes = 0;
    for (const name of this.decoded.keys()) bytes += this.stream.attachments.get(name)?.length ?? 0;
    return bytes > LARGE_BYTES;
  }

  /** Reads one page of committed entries. `done` receives null on failure. */
  read(from: number, to: number, done: (entries: readonly Entry[] | null) => void): void {
    this.term.pages.loadPage(this.stream, from, to, (page) => done(typeof page === 'string' ? null : page.entries));
  }

  get isLed(): boolean {
    return this.stream.leaderState === this.state;
  }

  /** True if all changes of the channel and its consumers are synced. */
  get isIdle(): boolean {
    return this.held.size === 0 && this.state.isIdle();
  }

  /** The offset before the oldest message that clients can read. A leader briefly retains more than `size` messages. */
  get beforeOldest(): number {
    return Math.max(this.stream.firstOffset - 1, this.state.committed - this.stream.maxEntries);
  }

  positionAt(offset: number): Position {
    return positionAt(this.stream.epochHistory, offset);
  }

  /** Returns true if the positions are in this channel's log. The epochs of removed messages may be forgotten. */
  contains([epoch, from, to]: PositionRange): boolean {
    const { epochHistory, firstOffset } = this.stream;
    if (to > this.state.committed) return false;
    if (epochIndex(epochHistory, epoch) < 0) return to < firstOffset && to < epochHistory[0].from;
    return to === 0 || (this.positionAt(from).epoch === epoch && this.positionAt(to).epoch === epoch);
  }

  find(id: ConsumerId): ConsumerRecord | undefined {
    const key = attachmentName(id);
    const known = this.decoded.get(key);
    const value = this.stream.attachments.get(key);
    if (known !== undefined || value === undefined) return known;
    const record = decodeRecord(value);
    // The record was stored together with the log, so its offsets are valid after a reset, but messages may be lost.
    if (record.offset > 0 && !this.contains([record.epoch, record.offset, record.offset])) record.gapAt = record.offset;
    if (record.kind === 'pull') this.decoded.set(key, record);
    return record;
  }

  /**
   * Sends the record to all replicas. The changes of a worker pool wait for the end of the tick and for a sync that is in
   * progress, and are then sent together, because the cost of a sync hardly depends on its size.
   */
  save(id: ConsumerId, record: ConsumerRecord): void {
    const name = attachmentName(id);
    record.epoch = this.positionAt(record.offset).epoch;
    const canWait = this.decoded.has(name);
    if (record.kind === 'pull') this.decoded.set(name, record);
    this.held.set(name, record);
    if (!canWait) this.sendHeld();
    else if (this.syncing === 0) this.sendSoon();
  }

  private sendSoon(): void {
    if (this.isSendScheduled) return;
    this.isSendScheduled = true;
    this.stream.pins++;
    this.context.clock.defer(() => {
      this.isSendScheduled = false;
      this.stream.pins--;
      if (this.isLed) this.sendHeld();
      else this.dropHeld();
    });
  }

  remove(id: ConsumerId): void {
    const name = attachmentName(id);
    this.sendHeld();
    this.decoded.delete(name);
    this.term.replicator.attach(this.stream, this.state, { name, value: NO_VALUE, isRemoved: true });
  }

  /**
   * Responds once all replicas have synced the changes so far. This also proves that no other leader had replaced this
   * one, so refusals and queries wait too.
   */
  confirm<Op extends Operation>(outcome: Outcome<Op>, respond: Respond<Op>): void {
    const done = (isSynced: boolean): void => respond(isSynced ? outcome : null);
    if (this.held.size > 0) this.heldResponses.push(done);
    else this.afterSync(done);
  }

  private afterSync(done: (isSynced: boolean) => void): void {
    this.syncing++;
    this.term.replicator.afterSync(this.stream, this.state, (isSynced) => {
      this.syncing--;
      if (isSynced && this.isLed) this.sendHeld();
      else this.dropHeld();
      done(isSynced);
    });
  }

  private sendHeld(): void {
    for (const [name, record] of this.held)
      this.term.replicator.attach(this.stream, this.state, { name, value: encodeRecord(record), isRemoved: false });
    this.held.clear();
    for (const done of this.heldResponses.splice(0)) this.afterSync(done);
  }

  private dropHeld(): void {
    this.held.clear();
    for (const done of this.heldResponses.splice(0)) done(false);
  }
}
