/** The removals that have not been erased from the files yet. See "Disk space" in docs/internals/storage-format.md. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isCursorsName } from '../../core/history/consumers/forwarding/cursors.js';
import type { ChannelChange } from '../../core/history/durable/model/store.js';
import { parseJsonOrNull } from '../../core/util/json.js';
import { orIfFailed } from '../files/errors.js';
import { removeTree } from '../files/files.js';
import { NAMES } from '../files/layout.js';
import type { Chunk } from '../records/chunk.js';
import { type HeadRecord, retainedEntries } from '../records/head-record.js';
import { attachmentSpans, type KeySpan, logIdOf, logSpan } from '../records/keys.js';
import type { ChannelHandle } from './channel-handle.js';

const NEVER = Number.POSITIVE_INFINITY;
/** Beyond this many channels and chunks, they are not kept, and the whole store is compacted instead. */
const MAX_CHANNELS = 16_384;
/** Beyond this many channels that have expired whole, the next purge compacts the whole store. */
const MAX_EXPIRED_CHANNELS = 65_536;

interface Saved {
  readonly batch: number;
  /** On the wall clock. */
  readonly expiredSince: number | null;
  readonly logs: readonly (readonly [number, string])[];
  readonly attachments: readonly string[];
  /** Absent if they are unknown. */
  readonly expiredLogs?: readonly (readonly [string, number[]])[];
}

/** An explicit removal is any that retention has not caused, such as a purge or the deletion of a consumer. */
export class Removals {
  /** The times of the first explicit removal and of the first by retention, on the clock of `performance.now`. */
  explicitSince = NEVER;
  expiredSince = NEVER;
  /** The channels with explicit removals from their logs, by log ID, and from their attachments. */
  logs = new Map<number, string>();
  private attachments = new Set<string>();
  /** The keys of the chunks in which entries were erased, in hexadecimal. */
  private chunks = new Set<string>();
  /** False if those lists lack some of the explicit removals. */
  isComplete = true;
  /** The logs that retention has dropped, by channel, because no head leads a purge to them. Null if they are unknown. */
  private expiredLogs: Map<string, number[]> | null = new Map();
  /** The channels that `note` has seen purged. */
  private purged: string[] = [];

  get isEmpty(): boolean {
    return this.explicitSince === NEVER && this.expiredSince === NEVER && this.purged.length === 0;
  }

  private get size(): number {
    return this.logs.size + this.attachments.size + this.chunks.size;
  }

  get spans(): KeySpan[] {
    const spans = [...[...this.logs.keys()].map(logSpan), ...[...this.attachments].flatMap(attachmentSpans)];
    for (const key of [...this.chunks].map((hex) => Buffer.from(hex, 'hex')))
      if (!this.logs.has(logIdOf(key))) spans.push({ from: key, to: key });
    return spans.sort((a, b) => a.from.compare(b.from));
  }

  /** Must precede the call of `note` for the same change. */
  noteErased({ record: [key] }: Chunk): void {
    this.chunks.add(key.toString('hex'));
  }

  /** Records a change after it was applied to the handle. `before` is the channel's previous record. */
  note(change: ChannelChange, before: HeadRecord | null): void {
    const { head, operations, isPurge, isDetach } = change;
    const { channel, record } = change.stored as ChannelHandle;
    const isCut = head === null || operations.some(({ kind }) => kind === 'truncate');
    const isExplicit = isPurge || (isCut && before !== null && retainedEntries(before.head) > 0);
    if (isExplicit && before?.logId) this.logs.set(before.logId, channel);
    else if (before?.logId && before.logId !== record?.logId) this.expiredLogs!.set(channel, [before.logId]);
    if (isPurge && record?.isTrimmed) this.logs.set(record.logId, channel);
    if (isPurge) this.purged.push(channel);
    const losesAttachment = operations.some(
      (one) => one.kind === 'attach' && one.value === null && !isCursorsName(one.name),
    );
    if (before !== null && ((isDetach && losesAttachment) || (head === null && before.attachments !== 'none')))
      this.attachments.add(channel);
    const isTrimmed = isCut || head.firstOffset !== (before?.head.firstOffset ?? 1);
    if (this.expiredSince === NEVER && ((isTrimmed && !isExplicit) || (losesAttachment && !isDetach)))
      this.expiredSince = performance.now();
    if (this.explicitSince === NEVER && this.size > 0) this.explicitSince = performance.now();
  }

  /** Makes the expired logs of a purged channel explicit removals. */
  private expedite(channel: string): void {
    if (this.expiredLogs === null) this.isComplete = false;
    else if (!this.expiredLogs.has(channel)) return;
    for (const logId of this.expiredLogs?.get(channel) ?? []) this.logs.set(logId, channel);
    this.expiredLogs?.delete(channel);
    this.explicitSince = Math.min(this.explicitSince, performance.now());
  }

  add(other: Removals): void {
    for (const [channel, logIds] of other.expiredLogs ?? [])
      this.expiredLogs?.set(channel, logIds.concat(this.expiredLogs.get(channel) ?? []));
    if (other.expiredLogs === null || (this.expiredLogs?.size ?? 0) > MAX_EXPIRED_CHANNELS) this.expiredLogs = null;
    for (const channel of other.purged) this.expedite(channel);
    this.expiredSince = Math.min(this.expiredSince, other.expiredSince);
    this.explicitSince = Math.min(this.explicitSince, other.explicitSince);
    for (const [logId, channel] of other.logs) this.logs.set(logId, channel);
    for (const channel of other.attachments) this.attachments.add(channel);
    for (const key of other.chunks) this.chunks.add(key);
    this.isComplete &&= other.isComplete && this.size <= MAX_CHANNELS;
    if (this.isComplete) return;
    this.logs.clear();
    this.chunks.clear();
    this.attachments.clear();
  }

  /** Moves the explicit removals, or all of them, to a new object. */
  take(which: 'explicit' | 'all'): Removals {
    const taken = Object.assign(new Removals(), this);
    Object.assign(this, new Removals());
    if (which === 'all') return taken;
    [this.expiredSince, taken.expiredSince] = [taken.expiredSince, NEVER];
    [this.expiredLogs, taken.expiredLogs] = [taken.expiredLogs, new Map()];
    return taken;
  }

  /** Informs the next start, which would otherwise have to compact the whole store. */
  async save(directory: string, batch: number): Promise<void> {
    if (!this.isComplete) return;
    const expiredSince = this.expiredSince === NEVER ? null : Date.now() - (performance.now() - this.expiredSince);
    // The next start may be of a release that knows only whole logs.
    const erasedFrom = [...this.chunks].map((hex) => [logIdOf(Buffer.from(hex, 'hex')), ''] as const);
    const saved: Saved = {
      batch,
      expiredSince,
      logs: [...erasedFrom, ...this.logs],
      attachments: [...this.attachments],
      expiredLogs: this.expiredLogs === null ? undefined : [...this.expiredLogs],
    };
    await orIfFailed(writeFile(join(directory, NAMES.removals), JSON.stringify(saved)), undefined);
  }

  /** Returns the removals of a store with garbage. The explicit ones are due at once, and so are unknown ones. */
  static async load(directory: string, batch: number): Promise<Removals> {
    const path = join(directory, NAMES.removals);
    const saved = parseJsonOrNull(await orIfFailed(readFile(path, 'utf8'), '')) as Saved | null;
    await removeTree(path);
    const removals = new Removals();
    if (saved?.batch !== batch || !Array.isArray(saved.logs) || !Array.isArray(saved.attachments))
      return Object.assign(removals, { explicitSince: -NEVER, isComplete: false });
    removals.logs = new Map(saved.logs);
    if (saved.expiredSince) removals.expiredLogs = Array.isArray(saved.expiredLogs) ? new Map(saved.expiredLogs) : null;
    removals.attachments = new Set(saved.attachments);
    if (removals.size > 0) removals.explicitSince = -NEVER;
    if (saved.expiredSince) removals.expiredSince = performance.now() - Math.max(0, Date.now() - saved.expiredSince);
    return removals;
  }
}
