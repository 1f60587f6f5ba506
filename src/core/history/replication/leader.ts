/**
 * The sequencer's desk: gives positions to what is published, and delivers what all keepers have (docs/history.md "Publish"). H2: nothing
 * is delivered or answered before all keepers of the view have it. Which streams are this node's is replication/leadership.ts.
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

/** What an entry takes beside its payload while it waits, about. */
const OPEN_BYTES = 200;
const openBytesOf = (entry: StoredEntry): number => OPEN_BYTES + bytesOf(entry);

/** What may wait for one stream's lead, and entries that may wait for its keepers. */
const MAX_PARKED = 4096;
const MAX_OPEN = 65_536;

export class Leader {
  private readonly streams: StreamStore;
  /** Bytes of the entries that not all keepers are known to have, of all streams. */
  private openBytes = 0;

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {
    this.streams = history.streams;
  }

  // ── append ──

  /** A publish of that peer, or of this node. `answer` is called once: when all keepers have it, or when nothing has come of it. */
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
    // Without a key nobody else publishes the same, and what is there of this one has lower numbers.
    const offset = key === '' && !isSame ? undefined : stream.log.find(entry);
    if (offset === undefined) {
      // It was here, and is so old by now that nothing is left of it.
      if (isSame) return answer({ ...REFUSED, outcome: 'known' });
      this.streams.rule(stream, request);
      return this.add(stream, lead, entry, answer);
    }
    const open = lead.uncommitted.at(offset - lead.committed - 1);
    if (open !== undefined) open.join(answer, isSame);
    // The sequencer before had it, and perhaps not all keepers.
    else if (!lead.ready) this.appendLater(stream, peer, request, answer);
    else answer({ ...REFUSED, outcome: 'known', ...positionAt(stream.epochHistory, offset) });
  }

  /** A channel may outlive thousands of processes that published there. Of who is gone that counts which is still kept, as for the next sequencer. */
  private forgetGone(stream: Stream, last: Map<number, number>): void {
    const members = this.history.peers.view.members;
    if (last.size <= members.length) return;
    const known = new Set([...members.map(({ boot }) => boot), ...stream.log.lastOfEach().keys()]);
    for (const boot of last.keys()) if (!known.has(boot)) last.delete(boot);
  }

  /** An entry of this node's own on a stream that it leads. False: its keepers are too far behind to take more. */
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

  /** What the sequencer before had not delivered when it gave the stream up: its publishers ask again, and hear of it. */
  resume(stream: Stream, lead: LeaderState, delivered: number): void {
    lead.committed = Math.max(delivered, stream.firstOffset - 1);
    for (const entry of stream.log.from(lead.committed + 1)) {
      const open = new UncommittedEntry(entry.offset, { ...entry, ageMs: 0 }, NOBODY);
      lead.uncommitted.push(open);
      this.openBytes += openBytesOf(open.entry);
    }
  }

  // ── deliver (H2) ──

  /** A keeper has more, or fewer have to have it. */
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
      // Whoever has heard of it may have published the next one, and where there is no other keeper nobody else brings that on.
      if (lead.committed === all) all = this.known(stream, lead) ?? all;
    }
    lead.delivering = false;
    if (stream.lead !== lead) return;
    if (lead.committed > before) this.streams.trim(stream);
    this.tellRemoved(stream, lead);
  }

  /** Last offset that all keepers have; null when one has nothing yet, or somebody has what nobody may have. */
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
    // Whoever is interested finds the hole and reads it.
    if (problem !== null) tell({ success: 0, fail: 1, unconfirmed: [this.context.selfId] });
  }

  // ── remove ──

  /** Nothing up to that offset is kept any more. What is under way goes on, and so do positions. */
  remove(stream: Stream, lead: LeaderState, upTo: number, done: PendingPurge['done'] = () => {}): void {
    if (lead.removals.length >= MAX_PARKED) return done(false);
    lead.removals = [...lead.removals, { upTo, done }];
    // Who publishes the last of it once more, because its answer was lost, is still known.
    lead.last ??= stream.log.lastOfEach();
    this.streams.remove(stream, upTo);
    this.history.replicator.removed(stream, lead);
    this.commit(stream);
  }

  /** Whoever waits for it is told, once no node of the view has any of it. */
  private tellRemoved(stream: Stream, lead: LeaderState): void {
    if (lead.removals.length === 0 || this.known(stream, lead) === null) return;
    const isOver = ({ upTo }: PendingPurge): boolean => lead.progress.every(({ purgedOffset }) => purgedOffset >= upTo);
    const over = lead.removals.filter(isOver);
    lead.removals = lead.removals.filter((removal) => !over.includes(removal));
    for (const { done } of over) done(true);
  }

  // ── giving up ──

  /** Their publishers try again. */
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

  /** Runs `then` when there is a lead, or the stream is not this node's any more; `full` when too much waits already. */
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
