/**
 * The oracle's reference log of each durable channel. Everything that a client has seen at a position is committed: it
 * must stay at that offset until retention or a purge removes it, whichever node answers and whatever has failed.
 */

import type { StoreBatch } from '../../core/history/durable/model/store.js';
import type { Message, Position } from '../../core/message.js';
import type { DurableChannel } from './scenario.js';

/** A message may expire this much early, because each copy of it rounds its timestamp. No clock runs fast. */
const TTL_ROUNDING_MS = 100;

/** One message of the workload, which may be sent several times with the same key. */
export interface Publication {
  readonly id: number;
  readonly channel: DurableChannel;
  readonly key: string | undefined;
  readonly bytes: number;
  /** The virtual time of the first attempt. */
  readonly requestedAt: number;
}

/** A history from its start or its last reset. Its offsets continue across epochs. */
class ReferenceLog {
  /** The epoch of each offset that a client has seen. */
  readonly epochs = new Map<number, string>();
  readonly messages = new Map<number, Publication>();
  readonly offsets = new Map<Publication, number[]>();
  /** The highest offset that a client has seen. */
  head = 0;
  /** The highest offset that a confirmed purge has certainly removed. */
  purgedUpTo = 0;
}

/** What clients knew about a channel when a request began. */
export interface Baseline {
  readonly log: ReferenceLog | null;
  readonly head: number;
  readonly purgedUpTo: number;
  /** True if a replaced leader may still answer, with an older state of the channel. */
  readonly mayBeStale: boolean;
}

export interface LogModelDeps {
  now(): number;
  /** Returns how much older than it is a node may consider a message, because monotonic clocks run at different rates. */
  clockDriftMs(): number;
  hasReplacedLeader(channel: string): boolean;
  mayReset(channel: string): boolean;
  /** Returns the newest entry whose only copies an operator has forgotten while a replica was receiving it. */
  lastUncopied(channel: string): Position | undefined;
  report(invariant: string, text: string, channel: string): void;
  /** True if empty streams can expire during the run. */
  readonly expiresStreams: boolean;
}

const show = ({ epoch, offset }: Position): string => `${epoch}:${offset}`;

export class LogModel {
  /** The newest history that a client has seen, or null. */
  current: ReferenceLog | null = null;
  /** The highest offset that any node has written, which no leader can have exceeded. */
  private highestWritten = 0;
  /** The number of histories that began after the first one. */
  restarts = 0;
  private readonly byEpoch = new Map<string, ReferenceLog>();
  private readonly seen = new Set<ReferenceLog>();
  /** The number of purges that may still take effect, and how many of them failed without a known result. */
  private openPurges = 0;
  private failedPurges = 0;
  private lastPurgeAt = Number.NEGATIVE_INFINITY;

  constructor(
    readonly channel: DurableChannel,
    private readonly deps: LogModelDeps,
  ) {}

  private report(invariant: string, text: string): void {
    this.deps.report(invariant, text, this.channel.name);
  }

  /** Learns from the written heads which epochs belong to the same history. */
  observe({ changes }: StoreBatch): void {
    const head = changes.find(({ stored }) => stored.channel === this.channel.name)?.head;
    if (!head) return;
    this.highestWritten = Math.max(this.highestWritten, head.lastOffset);
    const known = head.epochHistory.find(({ epoch }) => this.byEpoch.has(epoch));
    const log = known === undefined ? new ReferenceLog() : this.byEpoch.get(known.epoch)!;
    for (const { epoch } of head.epochHistory) this.byEpoch.set(epoch, log);
  }

  /** Returns the history of the position. An epoch that no node has written counts as part of the current history. */
  logOf({ epoch }: Position): ReferenceLog {
    const log = this.byEpoch.get(epoch) ?? this.current ?? new ReferenceLog();
    this.byEpoch.set(epoch, log);
    return log;
  }

  /** Records a position that a client has seen, and returns its history. */
  seePosition(position: Position): ReferenceLog {
    const log = this.logOf(position);
    if (!this.seen.has(log)) this.begin(log, position);
    const { epoch, offset } = position;
    const known = log.epochs.get(offset);
    // A position without a message names the oldest epoch that the leader still knows.
    if (known !== undefined && known !== epoch && offset > 0)
      this.report('committed offsets are final', `offset ${offset} was in epoch ${known} and is now in epoch ${epoch}`);
    log.epochs.set(offset, epoch);
    log.head = Math.max(log.head, offset);
    return log;
  }

  private begin(log: ReferenceLog, position: Position): void {
    const { current, deps } = this;
    this.seen.add(log);
    this.current = log;
    if (current === null) return;
    this.restarts++;
    if (deps.mayReset(this.channel.name)) return;
    if (deps.expiresStreams && this.firstRequired(current, 1, current.head) === null) return;
    this.report(
      'only forget resets a channel',
      `the history had reached offset ${current.head}, but it started again at ${show(position)}`,
    );
  }

  /** Records that a client has seen the message at the position, in an acknowledgement, a delivery or a read. */
  seeMessage(publication: Publication, position: Position): void {
    const log = this.seePosition(position);
    const { offset } = position;
    const known = log.messages.get(offset);
    if (known === publication) return;
    if (known !== undefined)
      return this.report('unique positions', `${show(position)} is both #${known.id} and #${publication.id}`);
    log.messages.set(offset, publication);
    const others = log.offsets.get(publication) ?? [];
    const twin = others.find((other) => Math.abs(other - offset) <= this.channel.size);
    if (twin !== undefined && this.isRetained(publication))
      this.report('a message is stored once', `#${publication.id} is at offsets ${twin} and ${offset}`);
    log.offsets.set(publication, [...others, offset]);
  }

  /** Returns true if neither the TTL nor a purge can have removed the message. */
  private isRetained({ requestedAt }: Publication): boolean {
    if (this.openPurges > 0 || this.lastPurgeAt >= requestedAt) return false;
    return this.deps.now() - requestedAt + this.deps.clockDriftMs() < this.channel.ttlMs - TTL_ROUNDING_MS;
  }

  /** Returns the first offset from `from` to `to` that a log ending at `head` must hold, or null. */
  firstRequired(log: ReferenceLog, from: number, to: number, head = to): number | null {
    const uncopied = this.deps.lastUncopied(this.channel.name);
    const lostUpTo = uncopied !== undefined && this.byEpoch.get(uncopied.epoch) === log ? uncopied.offset : 0;
    for (let offset = Math.max(from, head - this.channel.size + 1, lostUpTo + 1); offset <= to; offset++) {
      const publication = log.messages.get(offset);
      if (publication !== undefined && this.isRetained(publication)) return offset;
    }
    return null;
  }

  baseline(): Baseline {
    const { current: log } = this;
    return {
      log,
      head: log?.head ?? 0,
      purgedUpTo: log?.purgedUpTo ?? 0,
      mayBeStale: this.deps.hasReplacedLeader(this.channel.name),
    };
  }

  // ── Purges ──

  /** Records a purge request. Call the returned function with the result. */
  purge(): (isConfirmed: boolean) => void {
    const { log, head } = this.baseline();
    this.openPurges++;
    return (isConfirmed) => {
      if (!isConfirmed) return void this.failedPurges++;
      this.openPurges--;
      this.lastPurgeAt = this.deps.now();
      if (log !== null) log.purgedUpTo = Math.max(log.purgedUpTo, head);
    };
  }

  /** Ends the period in which failed purges may take effect. Call it when no request can be in flight. */
  closeFailedPurges(): void {
    if (this.failedPurges === 0) return;
    this.openPurges -= this.failedPurges;
    this.failedPurges = 0;
    this.lastPurgeAt = this.deps.now();
  }

  // ── Reads ──

  /** Checks that a read or replay includes no message that was purged before it began. */
  checkNotPurged(reader: string, before: Baseline, [first]: readonly Pick<Message, 'position'>[]): void {
    if (first === undefined || before.mayBeStale || this.logOf(first.position!) !== before.log) return;
    if (first.position!.offset <= before.purgedUpTo)
      this.report(
        'purged messages stay deleted',
        `${reader} found ${show(first.position!)}, but offsets up to ${before.purgedUpTo} were purged`,
      );
  }

  /** Checks a read of the whole channel, whose messages have been passed to `seeMessage`. */
  checkRead(reader: string, before: Baseline, end: Position, messages: readonly Pick<Message, 'position'>[]): void {
    const log = this.seePosition(end);
    const first = end.offset - messages.length + 1;
    if (messages.some(({ position }, i) => position!.offset !== first + i))
      return this.report('contiguous offsets', `${reader} found a gap before ${show(end)}`);
    this.checkNotPurged(reader, before, messages);
    if (!before.mayBeStale && log !== before.log && log !== this.current)
      return this.report('a reset is final', `${reader} found ${show(end)}, which is in a discarded history`);
    if (!before.mayBeStale && log === before.log && end.offset < before.head)
      return this.report(
        'committed messages survive',
        `${reader} found the end at ${show(end)}, not at ${before.head}`,
      );
    const lost = this.firstRequired(log, 1, first - 1, end.offset);
    if (lost !== null)
      this.report(
        'committed messages survive',
        `${reader} found offsets ${first} to ${end.offset}, but not #${log.messages.get(lost)!.id} at offset ${lost}`,
      );
  }

  /** Checks that a recovery from `since`, which failed with the channel at `end`, had a reason to fail. */
  checkFailedRecovery(client: string, since: Position, end: Position, reason: string): void {
    const log = this.seePosition(end);
    // The node's own position may still be in a history that has just been reset. Resets are checked separately.
    if (log !== this.logOf(since) || log !== this.current) return;
    if (reason === 'unknown_epoch' && this.deps.mayReset(this.channel.name)) return;
    const next = since.offset + 1;
    // The leader may be ahead of the node, and applies the size limit to its own last offset.
    const last = reason === 'too_old' ? Math.max(end.offset, this.highestWritten) : end.offset;
    if (last >= next && this.firstRequired(log, next, next, last) === null) return;
    this.report('retained positions are recoverable', `${client} got ${reason} for ${show(since)} at ${show(end)}`);
  }
}
