/**
 * Assigns offsets to published messages and delivers them once they are committed. Rule H2: an entry is neither
 * delivered nor acknowledged until all replicas in the view have it. leadership.ts decides which streams this node
 * leads.
 */

import type { CoreContext } from '../../context.js';
import type { Append, StoredEntry } from '../../frames/history.js';
import { bytesOf, type PublishResult } from '../../message.js';
import type { Peer } from '../../peers/peer.js';
import type { History } from '../history.js';
import { positionAt } from '../position.js';
import { NO_DEDUP_KEY } from '../storage/log.js';
import type { Stream } from '../storage/stream.js';
import type { StreamRule, StreamStore } from '../storage/stream-store.js';
import {
  type Answer,
  type AppendResult,
  type LeaderState,
  type PendingPurge,
  UncommittedEntry,
} from './leader-state.js';

export type AppendRequest = Pick<Append, 'channel' | 'key' | 'binary' | 'data' | 'seq' | 'after' | 'headers'> &
  StreamRule;

const REFUSED: AppendResult = {
  outcome: 'refused',
  epoch: '',
  offset: 0,
  success: 0,
  fail: 0,
  unconfirmed: [],
};

const NOWHERE: PublishResult = { success: 0, fail: 0, unconfirmed: [] };
const NOBODY: Answer = () => {};

/** The approximate memory overhead of an uncommitted entry. */
const OPEN_BYTES = 200;
const openBytesOf = (entry: StoredEntry): number => OPEN_BYTES + bytesOf(entry);

/** Per-stream limits on requests that wait for the leader to be ready, and on uncommitted entries. */
const MAX_PARKED = 4096;
const MAX_OPEN = 65_536;

export class Leader {
  private readonly streams: StreamStore;
  /** The size of the uncommitted entries of all streams. */
  private openBytes = 0;

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {
    this.streams = history.streams;
  }

  // ── append ──

  /**
   * Handles a publish from `peer`, or from this node if it is null. `respond` is called once, when the entry is
   * committed or refused.
   */
  append(peer: Peer | null, request: AppendRequest, answer: Answer): void {
    const stream = this.streams.get(request.channel);
    const lead = this.history.leadership.leadOf(stream);
    if (lead !== null) return this.take(stream, lead, peer, request, answer);
    if (!this.history.leadership.isMine(stream)) {
      this.streams.release(stream);
      return answer(REFUSED);
    }
    this.streams.rule(stream, request);
    this.appendLater(stream, peer, request, answer);
  }

  private appendLater(stream: Stream, peer: Peer | null, request: AppendRequest, answer: Answer): void {
    this.park(
      stream,
      () => this.append(peer, request, answer),
      () => answer(REFUSED),
    );
  }

  private take(stream: Stream, lead: LeaderState, peer: Peer | null, request: AppendRequest, answer: Answer): void {
    const by = peer?.record.boot ?? this.context.boot;
    const { seq, after, key } = request;
    lead.last ??= stream.log.lastOfEach();
    const known = lead.last.get(by);
    const last = known ?? 0;
    const isSame = seq <= last;
    if (!isSame && after > last) return answer(REFUSED);
    if (this.isFull(lead)) return answer(REFUSED);
    if (!isSame && known === undefined) this.forgetGone(stream, lead.last);
    if (!isSame) lead.last.set(by, seq);
    const { binary, data, headers } = request;
    const entry =
      key === ''
        ? { key, by, seq, binary, data, ageMs: 0, headers }
        : { key, by: 0, seq: 0, binary, data, ageMs: 0, headers };
    // A publish without a key and with a new sequence number cannot be a duplicate, so skip the lookup.
    const offset = key === '' && !isSame ? undefined : stream.log.find(entry);
    if (offset === undefined) {
      // This is a retry of a publish whose entry has already been trimmed from the log.
      if (isSame) return answer({ ...REFUSED, outcome: 'known' });
      this.streams.rule(stream, request);
      return this.add(stream, lead, entry, answer);
    }
    const open = lead.uncommitted.at(offset - lead.committed - 1);
    if (open !== undefined) open.join(answer, isSame);
    // This duplicates an entry inherited from the previous leader, which may not be on all replicas yet. Retry when the
    // inherited log is fully replicated.
    else if (!lead.ready) this.appendLater(stream, peer, request, answer);
    else answer({ ...REFUSED, outcome: 'known', ...positionAt(stream.epochHistory, offset) });
  }

  /**
   * Removes the sequence numbers of departed processes, since a channel can outlive thousands of them. Processes that
   * still have entries in the log are kept, because the next leader would know them too.
   */
  private forgetGone(stream: Stream, last: Map<number, number>): void {
    const members = this.history.peers.view.members;
    if (last.size <= members.length) return;
    const known = new Set([...members.map(({ boot }) => boot), ...stream.log.lastOfEach().keys()]);
    for (const boot of last.keys()) if (!known.has(boot)) last.delete(boot);
  }

  /** Appends an entry that the leader itself produced. Returns false if too many entries are uncommitted. */
  write(stream: Stream, lead: LeaderState, data: Uint8Array, rule: StreamRule): boolean {
    if (this.isFull(lead)) return false;
    this.streams.rule(stream, rule);
    this.add(stream, lead, { ...NO_DEDUP_KEY, binary: false, data, ageMs: 0, headers: '' }, NOBODY);
    return true;
  }

  private isFull(lead: LeaderState): boolean {
    return lead.uncommitted.length >= MAX_OPEN || this.openBytes > this.context.tuning.historyQueueBytes;
  }

  private add(stream: Stream, lead: LeaderState, entry: StoredEntry, answer: Answer): void {
    const offset = this.streams.append(stream, entry);
    lead.uncommitted.push(new UncommittedEntry(offset, entry, answer));
    this.openBytes += openBytesOf(entry);
    this.context.meter.count('history_appends_total');
    this.history.replicator.appended(stream, lead);
    if (lead.replicaIds.length === 0) this.commit(stream);
  }

  /**
   * Marks the entries that the previous leader had not delivered as uncommitted. This leader delivers them, and their
   * publishers get the result when they retry.
   */
  resume(stream: Stream, lead: LeaderState, delivered: number): void {
    lead.committed = Math.max(delivered, stream.firstOffset - 1);
    for (const entry of stream.log.from(lead.committed + 1)) {
      const open = new UncommittedEntry(entry.offset, { ...entry, ageMs: 0 }, NOBODY);
      lead.uncommitted.push(open);
      this.openBytes += openBytesOf(open.entry);
    }
  }

  // ── commit (rule H2) ──

  /** Delivers newly committed entries. Called after an acknowledgement or a change of the replica set. */
  commit(stream: Stream): void {
    const lead = this.history.leadership.leadOf(stream);
    if (lead === null || lead.delivering) return;
    let all = this.known(stream, lead);
    if (all === null || all < lead.begin) return;
    if (!lead.ready) {
      lead.ready = true;
      this.history.leadershipBegan(stream);
    }
    if (stream.waitingForLeader !== null && !lead.isDoubted) this.unpark(stream);
    lead.delivering = true;
    const before = lead.committed;
    while (lead.uncommitted.length > 0 && lead.committed < all && stream.lead === lead) {
      this.deliver(stream, lead);
      // A callback may have published another message. Without other replicas, no acknowledgement would trigger its
      // commit.
      if (lead.committed === all) all = this.known(stream, lead) ?? all;
    }
    lead.delivering = false;
    if (stream.lead !== lead) return;
    if (lead.committed > before) this.streams.trim(stream);
    this.tellRemoved(stream, lead);
  }

  /**
   * Returns the last offset that all replicas have, or null if a replica has not started syncing or a former replica
   * still has a log.
   */
  known(stream: Stream, lead: LeaderState): number | null {
    return lead.pendingDrops.size > 0 ? null : this.history.replicator.ackedByAll(stream, lead);
  }

  private deliver(stream: Stream, lead: LeaderState): void {
    const open = lead.uncommitted.shift()!;
    const { offset, entry } = open;
    this.openBytes -= openBytesOf(entry);
    lead.committed = offset;
    const position = positionAt(stream.epochHistory, offset);
    const { epoch } = position;
    const tell = ({ success, fail, unconfirmed }: PublishResult): void =>
      open.tellPublisher({ outcome: 'accepted', epoch, offset, success, fail, unconfirmed });
    if (open.isShared) open.tellOthers({ ...REFUSED, outcome: 'known', epoch, offset });
    const message = { channel: stream.name, data: entry.data, binary: entry.binary, position, headers: entry.headers };
    if (stream.hidden && !this.history.presence.committed(message)) return tell(NOWHERE);
    const problem = this.history.node.router.publish(message, tell);
    // If routing is refused, the interested nodes detect the offset gap and backfill it.
    if (problem !== null) tell({ success: 0, fail: 1, unconfirmed: [this.context.selfId] });
  }

  // ── purge ──

  /** Purges the entries up to `upTo`. Uncommitted entries and offset numbering are not affected. */
  remove(stream: Stream, lead: LeaderState, upTo: number, done: PendingPurge['done'] = () => {}): void {
    if (lead.removals.length >= MAX_PARKED) return done(false);
    lead.removals = [...lead.removals, { upTo, done }];
    // Read the sequence numbers before the entries are deleted, so that retries are still recognized.
    lead.last ??= stream.log.lastOfEach();
    this.streams.remove(stream, upTo);
    this.history.replicator.removed(stream, lead);
    this.commit(stream);
  }

  /** Completes the purges that all replicas have acknowledged. */
  private tellRemoved(stream: Stream, lead: LeaderState): void {
    if (lead.removals.length === 0 || this.known(stream, lead) === null) return;
    const isOver = ({ upTo }: PendingPurge): boolean => lead.progress.every(({ purgedOffset }) => purgedOffset >= upTo);
    const over = lead.removals.filter(isOver);
    lead.removals = lead.removals.filter((removal) => !over.includes(removal));
    for (const { done } of over) done(true);
  }

  // ── stepping down ──

  /** Refuses all uncommitted entries and pending purges, so that their senders retry. */
  refuse(lead: LeaderState): void {
    for (let open = lead.uncommitted.shift(); open !== undefined; open = lead.uncommitted.shift()) {
      this.openBytes -= openBytesOf(open.entry);
      open.tellPublisher(REFUSED);
      open.tellOthers(REFUSED);
    }
    const { removals } = lead;
    lead.removals = [];
    for (const { done } of removals) done(false);
  }

  /**
   * Calls `then` when the leader is ready or the stream is reassigned. Calls `full` instead if too many requests are
   * waiting.
   */
  park(stream: Stream, then: () => void, full: () => void): void {
    stream.waitingForLeader ??= [];
    if (stream.waitingForLeader.length >= MAX_PARKED) return full();
    stream.waitingForLeader.push(then);
    if (stream.waitingForLeader.length === 1) this.history.leadership.start(stream);
  }

  unpark(stream: Stream): void {
    const { waitingForLeader: parked } = stream;
    stream.waitingForLeader = null;
    for (const then of parked ?? []) then();
  }
}
