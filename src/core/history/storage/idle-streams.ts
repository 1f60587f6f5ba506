/**
 * Packs idle streams to save memory, since a stream's objects take as much as ten small messages. A packed stream's
 * state is serialized after its entries and is referenced by a single address. stream-store.ts unpacks it on access.
 */
import type { Epoch } from '../../frames/history.js';
import type { Peer, Session } from '../../peers/peer.js';
import { LeaderState } from '../replication/leader-state.js';
import type { BlockCursor } from './block-cursor.js';
import type { Stream } from './stream.js';

export interface SleeperDeps {
  readonly selfId: string;
  digest(): string;
  /** Returns the channel's replicas in the current view, with the leader first. */
  keepers(channel: string): readonly string[];
}

/** The leader state that packed streams share: the other replicas, their sessions and the view. */
interface ReplicaSet {
  readonly number: number;
  readonly digest: string;
  readonly others: readonly string[];
  readonly copies: readonly { readonly peer: Peer; readonly session: Session }[];
  sleepers: number;
}

export class IdleStreamPacker {
  private readonly crews = new Map<number, ReplicaSet>();
  /**
   * The replica sets of the current view and sessions, keyed by the replica array, which the ring shares among
   * channels.
   */
  private present = new Map<readonly string[], ReplicaSet>();
  private lastCrew = 0;

  constructor(
    private readonly cursor: BlockCursor,
    private readonly deps: SleeperDeps,
  ) {}

  /**
   * Returns true if the stream has no pending work. Presence streams are never packed, because presence holds
   * references to their objects.
   */
  maySleep({
    name,
    hidden,
    waitingForLeader: parked,
    replicaReports: haves,
    epochHistory,
    lead,
    checkedViewDigest: seen,
    lastOffset,
  }: Stream): boolean {
    if (hidden || parked !== null || epochHistory.length === 0) return false;
    const { keepers, selfId, digest } = this.deps;
    const isLooked = seen === digest();
    if (lead === null) return haves === null && (isLooked || seen === '') && keepers(name)[0] !== selfId;
    if (!isLooked || !lead.isIdle(lastOffset)) return false;
    // Reports from current replicas are superseded by their progress and can be discarded.
    for (const peer of haves?.keys() ?? []) if (!lead.replicaIds.includes(peer.nodeId)) return false;
    return true;
  }

  /** Serializes the stream and returns its address. `wakeAt` is the time at which the sweep must visit it. */
  lay(stream: Stream, wakeAt: number): number {
    const { lead, epochHistory, log } = stream;
    const cursor = log.end();
    const { place } = cursor;
    cursor.writeSigned(Math.round(wakeAt));
    cursor.writeNumber(log.length);
    log.save(cursor);
    cursor.writeSigned(Math.floor(stream.touchedAt));
    cursor.writeNumber(stream.lastOffset);
    cursor.writeNumber(stream.maxEntries);
    cursor.writeNumber(stream.ttlMs);
    cursor.writeNumber(stream.purgedOffset);
    cursor.writeNumber(epochHistory.length);
    for (const { epoch, from, unverified } of epochHistory) {
      cursor.writeText(epoch);
      cursor.writeNumber(2 * from + (unverified ? 1 : 0));
    }
    cursor.writeNumber(lead === null ? 0 : this.crewOf(stream.name, lead).number);
    if (lead !== null) writeLast(cursor, lead.last);
    // Disable the object, in case a reference to it remains.
    stream.lead = null;
    stream.replicaReports = null;
    return place;
  }

  /** Returns the next sweep time and the entry count of a packed stream without unpacking it. */
  look(place: number): { readonly wakeAt: number; readonly entries: number } {
    const cursor = this.cursor.to(place);
    return { wakeAt: cursor.readSigned(), entries: cursor.readNumber() };
  }

  wake(stream: Stream, place: number): void {
    const cursor = this.cursor.to(place);
    cursor.readSigned();
    const length = cursor.readNumber();
    stream.log.load(cursor, length);
    stream.touchedAt = cursor.readSigned();
    stream.latestAt = stream.touchedAt;
    stream.lastOffset = cursor.readNumber();
    stream.maxEntries = cursor.readNumber();
    stream.ttlMs = cursor.readNumber();
    stream.purgedOffset = cursor.readNumber();
    const epochHistory: Epoch[] = [];
    for (let left = cursor.readNumber(); left > 0; left--) {
      const epoch = cursor.readText();
      const from = cursor.readNumber();
      epochHistory.push({ epoch, from: Math.floor(from / 2), unverified: from % 2 === 1 });
    }
    stream.epochHistory = epochHistory;
    const crew = this.crews.get(cursor.readNumber());
    if (crew !== undefined) this.resume(stream, crew, readLast(cursor));
    stream.log.open(place);
  }

  private resume(stream: Stream, crew: ReplicaSet, last: Map<number, number> | null): void {
    const { epochHistory, lastOffset, purgedOffset } = stream;
    const lead = new LeaderState(epochHistory[epochHistory.length - 1].epoch, lastOffset);
    lead.ready = true;
    lead.last = last;
    lead.replicaIds = crew.others;
    lead.progress = crew.copies.map(({ peer, session }) => ({
      peer,
      session,
      sent: lastOffset,
      acked: lastOffset,
      purgedOffset,
      asked: 0,
    }));
    stream.lead = lead;
    // If the replica set is outdated, the digest stays empty and leadership.ts rechecks the replicas.
    const isPresent = crew.digest === this.deps.digest() && this.present.get(this.deps.keepers(stream.name)) === crew;
    if (isPresent && lead.isIdle(lastOffset)) stream.checkedViewDigest = crew.digest;
    if (--crew.sleepers === 0 && !isPresent) this.crews.delete(crew.number);
  }

  private crewOf(name: string, { replicaIds: others, progress: copies }: LeaderState): ReplicaSet {
    const keepers = this.deps.keepers(name);
    const digest = this.deps.digest();
    let crew = this.present.get(keepers);
    if (crew?.digest !== digest || !crew.copies.every(({ peer, session }) => peer.session === session)) {
      if (crew !== undefined) this.newEra();
      crew = {
        number: ++this.lastCrew,
        digest,
        others,
        copies: copies.map(({ peer, session }) => ({ peer, session })),
        sleepers: 0,
      };
      this.present.set(keepers, crew);
      this.crews.set(crew.number, crew);
    }
    crew.sleepers++;
    return crew;
  }

  /** Marks all replica sets as outdated, so that packed streams are rechecked when they are unpacked. */
  newEra(): void {
    for (const { number, sleepers } of this.present.values()) if (sleepers === 0) this.crews.delete(number);
    this.present = new Map();
  }
}

function writeLast(cursor: BlockCursor, last: Map<number, number> | null): void {
  cursor.writeNumber(last === null ? 0 : last.size + 1);
  for (const [by, seq] of last ?? []) {
    cursor.writeNumber(by);
    cursor.writeNumber(seq);
  }
}
function readLast(cursor: BlockCursor): Map<number, number> | null {
  const count = cursor.readNumber();
  if (count === 0) return null;
  const last = new Map<number, number>();
  for (let left = count - 1; left > 0; left--) {
    const by = cursor.readNumber();
    last.set(by, cursor.readNumber());
  }
  return last;
}
