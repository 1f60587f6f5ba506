/**
 * Writes one channel's presence stream on its leader. The stream alone determines the member list. It starts with the
 * first change or with a snapshot, and periodic snapshots allow older entries to be trimmed.
 */
import type { InternalStreams, LedStream } from '../history/internal-streams.js';
import { MAX_EPOCHS, placeAt } from '../history/position.js';
import { FOREVER } from '../history/storage/stream-store.js';
import {
  type PresenceChangeEntry,
  type PresenceMember,
  readEntry,
  writeChange,
  writeCorrection,
  writeListing,
} from './entry-codec.js';
import { MemberSet } from './member-set.js';

/** A snapshot is written after this many entries plus two per member. */
const LIST_AFTER = 16;
/** The minimum number of entries retained for subscribers that recover from a position. */
const KEPT = 16;
/** The TTL of the entries once the channel has no members. */
const EMPTY_MS = 300_000;
/** The approximate maximum size of one snapshot entry. */
const ENTRY_BYTES = 262_144;
/**
 * A snapshot is rewritten after this many leadership transfers. The margin below `MAX_EPOCHS` allows for further
 * transfers while it is being written.
 */
const OLD_EPOCHS = MAX_EPOCHS / 2;
/** The maximum number of entries retained for hooks that are lagging. Older notifications are dropped. */
const MAX_UNTOLD = 10_000;

export class PresenceLog {
  roster = new MemberSet();
  /** The first offset needed to rebuild the member list. It advances only to committed snapshots. */
  private floor: number;
  /** The last offset of the latest snapshot. */
  private listedAt: number;
  /** The offsets of a snapshot that is not yet committed. */
  private listing: { readonly from: number; readonly to: number } | null = null;

  constructor(
    readonly channel: string,
    readonly led: LedStream,
    private readonly streams: Pick<InternalStreams, 'write'>,
  ) {
    const { stream } = led;
    this.floor = stream.firstOffset;
    this.listedAt = stream.firstOffset - 1;
    this.read();
  }

  /** Rebuilds the member list from the stream. Incomplete snapshots are ignored. */
  private read(): void {
    const { stream } = this.led;
    let list: MemberSet | null = null;
    let from = 0;
    for (const { offset, data } of stream.log.from(stream.firstOffset)) {
      const entry = readEntry(data);
      if (entry === null) continue;
      if ('event' in entry) {
        list = null;
        if (entry.event === 'leave') this.roster.remove(entry.client);
        else this.roster.put({ client: entry.client, user: entry.user, info: entry.info });
        continue;
      }
      if (list === null) {
        list = new MemberSet();
        from = offset;
      }
      for (const member of entry.members) list.put(member);
      if (entry.more) continue;
      this.roster = list;
      this.floor = from;
      this.listedAt = offset;
      list = null;
    }
  }

  /**
   * Applies and appends a change. Returns false if the replicas are too far behind, in which case this object must be
   * discarded.
   */
  write(event: PresenceChangeEntry['event'], member: PresenceMember): boolean {
    const { roster } = this;
    if (event === 'leave') roster.remove(member.client);
    else roster.put(member);
    const { clients, users } = roster;
    return this.append(writeChange({ event, ...member, clients, users })) && this.listIfDue();
  }

  /** Writes an event for hooks without changing the roster. Returns false as `write` does. */
  correct(event: PresenceChangeEntry['event'], { client, user, info }: PresenceMember): boolean {
    const { clients, users } = this.roster;
    return this.append(writeCorrection({ event, client, user, info, clients, users })) && this.listIfDue();
  }

  /** Calls `done` when all replicas have what was written so far, or with false if this node stops leading first. */
  whenReplicated(done: (replicated: boolean) => void): void {
    const last = this.led.lead.uncommitted.last();
    if (last === undefined) done(true);
    else last.join(({ outcome }) => done(outcome !== 'refused'), false);
  }

  private listIfDue(): boolean {
    return this.led.stream.lastOffset - this.listedAt < LIST_AFTER + 2 * this.roster.clients || this.list();
  }

  private append(data: Uint8Array): boolean {
    const { stream } = this.led;
    const next = stream.lastOffset + 1;
    const due = stream.notifyOffset === 0 ? next : Math.max(stream.notifyOffset, next - MAX_UNTOLD);
    const size = Math.max(KEPT, next + 1 - Math.min(this.floor, due));
    return this.streams.write(this.led, data, { size, ttlMs: this.roster.clients > 0 ? FOREVER : EMPTY_MS });
  }

  /** Writes a snapshot of all members. */
  private list(): boolean {
    const { roster, led } = this;
    const { clients, users } = roster;
    const pieces = inPieces(roster.all());
    const from = led.stream.lastOffset + 1;
    this.listedAt = from - 1 + pieces.length;
    this.listing = { from, to: this.listedAt };
    return pieces.every((members, i) =>
      this.append(writeListing({ members, more: i + 1 < pieces.length, clients, users })),
    );
  }

  /**
   * Writes a new snapshot before the epoch of the current one, and with it its entries, is removed from the epoch
   * history.
   */
  renew(): void {
    const { epochHistory } = this.led.stream;
    if (this.roster.clients > 0 && placeAt(epochHistory, this.floor) < epochHistory.length - OLD_EPOCHS) this.list();
  }

  /** Called when an entry is committed. */
  committed(offset: number): void {
    if (this.listing?.to !== offset) return;
    this.floor = this.listing.from;
    this.listing = null;
  }
}

function inPieces(members: Iterable<PresenceMember>): PresenceMember[][] {
  const pieces: PresenceMember[][] = [[]];
  let bytes = 0;
  for (const member of members) {
    if (bytes > ENTRY_BYTES) {
      pieces.push([]);
      bytes = 0;
    }
    pieces.at(-1)!.push(member);
    bytes += 40 + member.user.length + member.info.length;
  }
  return pieces;
}
