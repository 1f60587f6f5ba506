/**
 * The hidden stream of one channel as its sequencer writes it. The stream alone tells who is there: it begins with the first change, or
 * with a whole list that is written anew now and then, so that what came before can go.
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

/** A whole list is written when so many entries came since the last one, and two for each member. */
const LIST_AFTER = 16;
/** Entries that stay for who comes back with a position. */
const KEPT = 16;
/** Without members the stream stays so long, for who comes back. */
const EMPTY_MS = 300_000;
/** Bytes of members in one entry, about. */
const ENTRY_BYTES = 262_144;
/** So many hand-overs after a list was written it is written anew; sequencers may come and go while it is. */
const OLD_EPOCHS = MAX_EPOCHS / 2;
/** Entries that stay because the world outside was not told of them; older ones it never hears of. */
const MAX_UNTOLD = 10_000;

export class PresenceLog {
  roster = new MemberSet();
  /** Entries from here on tell who is there, and all keepers have them. */
  private floor: number;
  /** Where the last whole list ends. */
  private listedAt: number;
  /** One that not all keepers are known to have. */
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

  /** Who is there, from what is written. A list that its author did not finish does not count. */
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

  /** False: the keepers are too far behind. Then this sheet is not true any more. */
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

  /** Everybody who is there, anew. */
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

  /** Epochs are forgotten with what was written in them: before that, who is there is written anew. */
  renew(): void {
    const { epochHistory } = this.led.stream;
    if (this.roster.clients > 0 && placeAt(epochHistory, this.floor) < epochHistory.length - OLD_EPOCHS) this.list();
  }

  /** All keepers have that entry. */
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
