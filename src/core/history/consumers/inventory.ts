/**
 * Finds the consumers of the channels that this node leads in one term, including the channels outside the cache. A scan
 * of the store expires idle consumers, counts each user's consumers and selects those that the metrics show.
 */

import type { Position } from '../../message.js';
import type { Head } from '../durable/model/store.js';
import type { Term } from '../durable/term.js';
import { positionAt } from '../log/position.js';
import { runningTime } from './led-channel.js';
import type { ConsumerId } from './protocol.js';
import { attachmentName, type ConsumerRecord, consumersIn, decodeRecord, floorOf } from './record.js';
import { UserCounts } from './user-counts.js';

export interface ConsumerInfo extends ConsumerId {
  readonly kind: ConsumerRecord['kind'];
  /** All messages up to this position are acknowledged. */
  readonly position: Position;
  /** The number of retained messages that are not acknowledged, and how many of them workers have pulled. */
  readonly lag: number;
  readonly pending: number;
  readonly idleMs: number;
}

/** The consumers that follow a cursor. `upTo` is the cursor at which the node stopped, or null if it has no more. */
export interface InventoryPage {
  readonly consumers: readonly ConsumerInfo[];
  readonly upTo: string | null;
}

export interface ListQuery {
  /** A channel name, or an empty string for all channels. */
  readonly channel: string;
  readonly after: string;
  readonly limit: number;
}

const SCAN_PAGE = 250;
const SCAN_PAUSE_MS = 20;
/** The first scan of a term waits this long, so that it does not compete with the takeover of the channels. */
const FIRST_SCAN_MS = 60_000;
/** One list request reads at most this many pages of channels. */
const LIST_PAGES = 40;
const MAX_METERED = 200;

/** The last use of a consumer is recorded only if the stored one is older than this. */
export const usedAtPrecision = (idleMs: number): number => Math.min(60_000, idleMs / 10);

/** Channel names have no spaces, so cursors sort by channel first. A channel name with ` ~` follows all its consumers. */
export const cursorOf = (id: ConsumerId): string => `${id.channel} ${attachmentName(id)}`;

/** Compares in the order of code points, which is the order of the store. */
export function compareCursors(a: string, b: string): number {
  let i = 0;
  while (i < a.length && a.charCodeAt(i) === b.charCodeAt(i)) i++;
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1);
}

export class Inventory {
  private counts = new UserCounts();
  /** The counts of the running scan, and the last channel that they include. */
  private scan: { readonly counts: UserCounts; upTo: string } | null = null;
  private hasScanned = false;
  private scanAt: number;
  /** The backend consumers that have their own metric series, by cursor. */
  private readonly metered = new Map<string, ConsumerId>();

  constructor(
    private readonly term: Term,
    /** Deletes the consumer if it is still idle once its channel is ready. */
    private readonly expire: (id: ConsumerId) => void,
  ) {
    const { clock, tuning } = term.context;
    this.scanAt = clock.now() + Math.min(FIRST_SCAN_MS, tuning.consumerIdleMs);
  }

  countOf(user: string): number {
    if (!this.hasScanned) this.scanAt = 0;
    return this.counts.of(user);
  }

  /** Records the creation or deletion of a consumer. */
  changed(id: ConsumerId, by: 1 | -1): void {
    if (id.user === '') return by > 0 ? this.meter(id) : void this.metered.delete(cursorOf(id));
    this.counts.add(id.user, by);
    if (this.scan !== null && compareCursors(id.channel, this.scan.upTo) <= 0) this.scan.counts.add(id.user, by);
  }

  meter(id: ConsumerId): void {
    if (id.user === '' && this.metered.size < MAX_METERED) this.metered.set(cursorOf(id), id);
  }

  meteredConsumers(): ConsumerInfo[] {
    return [...this.metered.values()].flatMap((id) =>
      this.describe(id.channel, (one) => one.name === id.name && !one.user),
    );
  }

  /** Returns the time until the consumer expires. */
  expiresIn({ usedAt }: ConsumerRecord): number {
    const { consumerIdleMs } = this.term.context.tuning;
    return usedAt + consumerIdleMs + usedAtPrecision(consumerIdleMs) - runningTime(this.term);
  }

  /** Runs about once per second. */
  tick(): void {
    const { clock, tuning } = this.term.context;
    if (this.scan !== null || clock.now() < this.scanAt || !this.term.leadership.review.isComplete) return;
    this.hasScanned = true;
    this.scan = { counts: new UserCounts(), upTo: '' };
    // A consumer that is created after this moment cannot expire earlier.
    this.scanAt = clock.now() + tuning.consumerIdleMs;
    this.scanPage(this.scan);
  }

  private scanPage(scan: NonNullable<Inventory['scan']>): void {
    const { term } = this;
    const { clock, tuning } = term.context;
    term.deps.store.list(scan.upTo, SCAN_PAGE, (page) => {
      if (term.hasEnded) return;
      const earliest = clock.now() + tuning.consumerIdleMs / 20;
      const idle: ConsumerId[] = [];
      for (const { channel, head } of page) {
        if (!this.mayHaveConsumers(channel, head)) continue;
        const { attachments } = this.read(channel);
        for (const id of consumersIn(channel, attachments)) {
          const expiresIn = this.expiresIn(decodeRecord(attachments.get(attachmentName(id))!));
          if (id.user === '') this.meter(id);
          else scan.counts.add(id.user, 1);
          if (expiresIn <= 0) idle.push(id);
          this.scanAt = Math.min(this.scanAt, Math.max(earliest, clock.now() + expiresIn));
        }
      }
      scan.upTo = page.at(-1)?.channel ?? scan.upTo;
      for (const id of idle) this.expire(id);
      if (page.length === SCAN_PAGE)
        return term.journal.afterSync(() => clock.after(SCAN_PAUSE_MS, () => term.hasEnded || this.scanPage(scan)));
      this.counts = scan.counts;
      this.scan = null;
    });
  }

  private leads(channel: string): boolean {
    return this.term.replicasOf(channel)[0] === this.term.context.selfId;
  }

  private mayHaveConsumers(channel: string, head: Head): boolean {
    return (head.revision > 0 || this.term.cache.find(channel) !== undefined) && this.leads(channel);
  }

  /** Reads a channel without adding it to the cache. */
  private read(channel: string): { head: Head | null; attachments: ReadonlyMap<string, Uint8Array> } {
    const cached = this.term.cache.find(channel);
    return cached ? { head: cached.head(), attachments: cached.attachments } : this.term.deps.store.open(channel);
  }

  private describe(channel: string, isWanted: (id: ConsumerId) => boolean): ConsumerInfo[] {
    const { head, attachments } = this.read(channel);
    if (head === null) return [];
    const { lastOffset, firstOffset, size, epochHistory } = head;
    const beforeOldest = Math.max(firstOffset - 1, lastOffset - size);
    return consumersIn(channel, attachments)
      .filter(isWanted)
      .map((id) => {
        const record = decodeRecord(attachments.get(attachmentName(id))!);
        const pending = record.pending.size;
        return {
          ...id,
          kind: record.kind,
          position: positionAt(epochHistory, floorOf(record)),
          lag: lastOffset - Math.max(record.offset, beforeOldest) + pending,
          pending,
          idleMs: Math.max(0, runningTime(this.term) - record.usedAt),
        };
      });
  }

  /** Lists the consumers after the cursor, of whole channels, until there are at least `limit`. */
  list({ channel: only, after, limit }: ListQuery, done: (page: InventoryPage) => void): void {
    const isLater = (id: ConsumerId): boolean => compareCursors(cursorOf(id), after) > 0;
    const first = only || after.split(' ')[0];
    const consumers = first !== '' && this.leads(first) ? this.describe(first, isLater) : [];
    if (only !== '') return done({ consumers, upTo: null });
    const continueAfter = (last: string, pages: number): void =>
      this.term.deps.store.list(last, SCAN_PAGE, (page) => {
        for (const { channel, head } of page) {
          if (this.mayHaveConsumers(channel, head)) consumers.push(...this.describe(channel, isLater));
          if (consumers.length > limit) return done({ consumers, upTo: `${channel} ~` });
        }
        if (page.length < SCAN_PAGE) done({ consumers, upTo: null });
        else if (pages === 1) done({ consumers, upTo: `${page.at(-1)!.channel} ~` });
        else continueAfter(page.at(-1)!.channel, pages - 1);
      });
    continueAfter(first, LIST_PAGES);
  }
}
