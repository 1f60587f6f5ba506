/** The removals that have not been erased from the files yet. See "Disk space" in docs/internals/storage-format.md. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ChannelChange } from '../../core/history/durable/model/store.js';
import { parseJsonOrNull } from '../../core/util/json.js';
import { orIfFailed } from '../files/errors.js';
import { removeTree } from '../files/files.js';
import { NAMES } from '../files/layout.js';
import { retainedEntries } from '../records/head-record.js';
import { attachmentSpans, type KeySpan, logSpan } from '../records/keys.js';
import type { ChannelHandle } from './channel-handle.js';

const NEVER = Number.POSITIVE_INFINITY;
/** Beyond this many channels, their names are not kept, and the whole store is compacted instead. */
const MAX_CHANNELS = 16_384;

interface Saved {
  readonly batch: number;
  /** On the wall clock. */
  readonly expiredSince: number | null;
  readonly logs: readonly (readonly [number, string])[];
  readonly attachments: readonly string[];
}

/** An explicit removal is any that retention has not caused, such as a purge or the deletion of a consumer. */
export class Removals {
  /** The times of the first explicit removal and of the first by retention, on the clock of `performance.now`. */
  explicitSince = NEVER;
  expiredSince = NEVER;
  /** The channels with explicit removals from their logs, by log ID, and from their attachments. */
  logs = new Map<number, string>();
  private attachments = new Set<string>();
  /** False if those lists lack some of the explicit removals. */
  isComplete = true;

  get isEmpty(): boolean {
    return this.explicitSince === NEVER && this.expiredSince === NEVER;
  }

  get spans(): KeySpan[] {
    const spans = [...[...this.logs.keys()].map(logSpan), ...[...this.attachments].flatMap(attachmentSpans)];
    return spans.sort((a, b) => a.from.compare(b.from));
  }

  /** Records a change after it was applied to the handle. `before` is the channel's previous record. */
  note({ stored, head, operations, isPurge }: ChannelChange, before: ChannelHandle['record']): void {
    const { channel, record } = stored as ChannelHandle;
    const isCut = head === null || operations.some(({ kind }) => kind === 'truncate');
    const losesAttachment = head === null || operations.some((one) => one.kind === 'attach' && one.value === null);
    const losesEntries = isPurge || (isCut && before !== null && retainedEntries(before.head) > 0);
    if (losesEntries) for (const one of [before, record]) if (one?.logId) this.logs.set(one.logId, channel);
    if (losesAttachment && before !== null && before.attachments !== 'none') this.attachments.add(channel);
    if (this.explicitSince === NEVER && this.logs.size + this.attachments.size > 0)
      this.explicitSince = performance.now();
    if (this.expiredSince === NEVER && (isCut || (!isPurge && head!.firstOffset !== (before?.head.firstOffset ?? 1))))
      this.expiredSince = performance.now();
  }

  add(other: Removals): void {
    this.expiredSince = Math.min(this.expiredSince, other.expiredSince);
    this.explicitSince = Math.min(this.explicitSince, other.explicitSince);
    for (const [logId, channel] of other.logs) this.logs.set(logId, channel);
    for (const channel of other.attachments) this.attachments.add(channel);
    this.isComplete &&= other.isComplete && this.logs.size + this.attachments.size <= MAX_CHANNELS;
    if (this.isComplete) return;
    this.logs.clear();
    this.attachments.clear();
  }

  /** Moves the explicit removals, or all of them, to a new object. */
  take(which: 'explicit' | 'all'): Removals {
    const taken = Object.assign(new Removals(), this);
    Object.assign(this, new Removals());
    if (which === 'explicit') [this.expiredSince, taken.expiredSince] = [taken.expiredSince, NEVER];
    return taken;
  }

  /** Informs the next start, which would otherwise have to compact the whole store. */
  async save(directory: string, batch: number): Promise<void> {
    if (!this.isComplete) return;
    const expiredSince = this.expiredSince === NEVER ? null : Date.now() - (performance.now() - this.expiredSince);
    const saved: Saved = { batch, expiredSince, logs: [...this.logs], attachments: [...this.attachments] };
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
    removals.attachments = new Set(saved.attachments);
    if (removals.logs.size + removals.attachments.size > 0) removals.explicitSince = -NEVER;
    if (saved.expiredSince) removals.expiredSince = performance.now() - Math.max(0, Date.now() - saved.expiredSince);
    return removals;
  }
}
