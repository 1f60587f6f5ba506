/**
 * The ordered exchange of segments with one peer during one term. A link never resends: if its session is replaced or a
 * batch is missing, the term ends and the next one repairs all replicas.
 */

import { invariant } from '../../../../errors.js';
import type { DurableBatch, LogSegment, ReplicaSummary, ReportDigest } from '../../../frames/durable.js';
import type { StoredEntry } from '../../../frames/history.js';
import type { Peer, Session } from '../../../peers/peer.js';
import { Fifo } from '../../../util/fifo.js';
import { CHUNK_BYTES, chunks, entryBytes } from '../../log/wire-entries.js';
import type { Segment } from '../model/segment.js';
import { frameOf, segmentOf, stageOf } from './segment-frames.js';

/** The approximate encoded size of a segment or report without its name and lists, and of an epoch. */
const ITEM_BYTES = 48;
const EPOCH_BYTES = 32;

const NOTHING: readonly never[] = [];

export class TermLink {
  /** The entries that the peer has staged for its next segment. */
  private staged: StoredEntry[] = [];
  private readonly session: Session | null;
  /** The contents of the next batch, and the callbacks that wait for the peer to sync it. */
  private segments: LogSegment[] = [];
  private reports: ReplicaSummary[] = [];
  private digests: ReportDigest[] = [];
  private wanted: string[] = [];
  private hasReported = false;
  private reported = '';
  private reviewed = '';
  private queries: string[] = [];
  private answers: ReplicaSummary[] = [];
  private bytes = 0;
  private callbacks: (() => void)[] = [];
  private isDirty = false;
  /** The callbacks of the unacknowledged batches. The last element belongs to `lastSent`. */
  private readonly inFlight = new Fifo<readonly (() => void)[]>();
  private lastSent = 0;
  private lastReceived = 0;
  private lastSynced = 0;

  constructor(
    private readonly term: number,
    private readonly peer: Peer,
    /** Schedules a call of `flush` at the end of the tick. */
    private readonly flushSoon: () => void,
  ) {
    this.session = peer.session;
  }

  /** Sends a segment, split into several if it is large. Calls `synced` when the peer has it on disk. */
  send(segment: Segment, synced?: () => void): void {
    const frame = frameOf(segment);
    const parts = chunks(frame.entries);
    if (parts.length === 1) this.queue(frame);
    else {
      const { action, channel, attachments } = frame;
      let { from } = frame;
      for (const entries of parts) {
        // Attachments must not be applied without the entries of their tick, so such an append is staged too.
        if (action === 'append' && attachments.length === 0) this.queue({ ...frame, from, entries });
        else this.queue(entries === parts.at(-1) ? { ...frame, entries } : stageOf(channel, entries));
        from += entries.length;
      }
    }
    if (synced !== undefined) this.callbacks.push(synced);
  }

  report(summary: ReplicaSummary): void {
    this.reserve(summary, 0);
    this.reports.push(summary);
  }

  /** Digests never start a new batch, so a batch has all digests of a page together with its progress. */
  digest(digest: ReportDigest): void {
    this.digests.push(digest);
    this.markDirty();
  }

  requestReports(upTo: string): void {
    this.wanted.push(upTo);
    this.markDirty();
  }

  reportedUpTo(name: string): void {
    this.reported = name;
    this.markDirty();
  }

  reviewedUpTo(name: string): void {
    this.reviewed = name;
    this.markDirty();
  }

  query(channel: string): void {
    this.reserve({ channel, epochHistory: NOTHING }, 0);
    this.queries.push(channel);
  }

  answer(summary: ReplicaSummary): void {
    this.reserve(summary, 0);
    this.answers.push(summary);
  }

  endReports(): void {
    this.hasReported = true;
    this.markDirty();
  }

  /** Tells the peer that its batches up to `id` are on disk. Unless the peer is waiting, that goes with the next batch. */
  acknowledge(id: number, isAwaited = true): void {
    invariant(id > this.lastSynced, 'batches are acknowledged in order');
    this.lastSynced = id;
    if (isAwaited) this.markDirty();
  }

  private queue(segment: LogSegment): void {
    let bytes = 0;
    for (const entry of segment.entries) bytes += entryBytes(entry);
    for (const { name, value } of segment.attachments) bytes += name.length + value.length;
    this.reserve(segment, bytes);
    this.segments.push(segment);
  }

  private reserve({ channel, epochHistory }: Pick<LogSegment, 'channel' | 'epochHistory'>, entryBytes: number): void {
    const bytes = ITEM_BYTES + channel.length + epochHistory.length * EPOCH_BYTES + entryBytes;
    if (this.bytes + bytes > CHUNK_BYTES) this.flush();
    this.bytes += bytes;
    this.markDirty();
  }

  private markDirty(): void {
    if (this.isDirty) return;
    this.isDirty = true;
    this.flushSoon();
  }

  flush(): void {
    if (!this.isDirty) return;
    const { segments, reports, queries, answers, digests, wanted } = this;
    const id = segments.length === 0 ? 0 : ++this.lastSent;
    if (id !== 0) this.inFlight.push(this.callbacks);
    if (this.session !== null && this.peer.session === this.session)
      this.peer.sendQueue.sendUnsequenced({
        kind: 'durableBatch',
        term: this.term,
        id,
        segments,
        synced: this.lastSynced,
        reports,
        hasReported: this.hasReported,
        reportedUpTo: this.reported,
        reviewedUpTo: this.reviewed,
        queries,
        answers,
        digests,
        wanted,
      });
    this.segments = [];
    this.reports = [];
    this.callbacks = [];
    this.hasReported = false;
    this.reported = '';
    this.reviewed = '';
    this.queries = [];
    this.answers = [];
    this.digests = [];
    this.wanted = [];
    this.bytes = 0;
    this.isDirty = false;
  }

  /** Handles the numbering and acknowledgement in a received batch. Returns false if an earlier batch is missing. */
  receive({ id, synced }: DurableBatch): boolean {
    if (id !== 0 && id !== ++this.lastReceived) return false;
    while (this.inFlight.length > 0 && this.lastSent - this.inFlight.length < synced)
      for (const done of this.inFlight.shift()!) done();
    return true;
  }

  /** Collects the parts of a segment. Returns the whole segment after its last part, and null before. */
  assemble(part: LogSegment): Segment | null {
    if (part.action !== 'stage' && this.staged.length === 0) return segmentOf(part);
    for (const entry of part.entries) this.staged.push(entry);
    if (part.action === 'stage') return null;
    const entries = this.staged;
    this.staged = [];
    return segmentOf({ ...part, entries });
  }
}
