/**
 * Serves reads on the leader. Responses contain only committed entries, and a position is recoverable only if the epoch
 * history proves it.
 */

import type { CoreContext } from '../../context.js';
import type { Read, ReadAnswer } from '../../frames/history.js';
import type { Message } from '../../message.js';
import type { History } from '../history.js';
import { endOf, epochIndex, positionAt, positionIn } from '../position.js';
import { NO_DEDUP_KEY } from '../storage/log.js';
import type { Stream } from '../storage/stream.js';
import type { StreamStore } from '../storage/stream-store.js';
import type { LeaderState } from './leader-state.js';
import { CHUNK_BYTES, chunks } from './replica.js';

export type ReadRequest = Omit<Read, 'kind' | 'id'>;
export type ReadReply = Omit<ReadAnswer, 'kind' | 'id'>;

const REFUSED: ReadReply = { outcome: 'refused', epochHistory: [], lastOffset: 0, firstOffset: 1, entries: [] };

/**
 * Whether a reply starts before the newest `size` messages. A sequencer briefly retains more than `size` messages for publish retries
 * and for nodes that repair a gap, but clients must not see them.
 */
export function exceedsSize({ outcome, firstOffset: first, lastOffset }: ReadReply, size: number): boolean {
  return outcome === 'ok' && lastOffset - first >= size;
}

/** Converts the entries of a reply to messages with their positions. */
export function messagesOf(channel: string, { epochHistory, firstOffset: first, entries }: ReadReply): Message[] {
  return entries.map(({ data, binary, headers }, i) => {
    return { channel, data, binary, position: positionAt(epochHistory, first + i), headers };
  });
}

export class ReadHandler {
  private readonly streams: StreamStore;
  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {
    this.streams = history.streams;
  }

  /**
   * Calls `reply` once, waiting until the leader is ready if necessary. `isConfirmed` is true if the request has
   * already waited.
   */
  read(request: ReadRequest, reply: (answer: ReadReply) => void, isSure = false): void {
    const stream = this.streams.get(request.channel);
    const lead = this.history.leadership.leadOf(stream);
    if (!this.history.leadership.isMine(stream)) {
      this.streams.release(stream);
      return reply(REFUSED);
    }
    if (lead === null || !lead.ready) {
      if (stream.epochHistory.length === 0) this.streams.rule(stream, request);
      return this.park(stream, request, reply);
    }
    stream.touchedAt = this.context.clock.now();
    this.streams.trim(stream);
    if (request.what === 'members') this.members(stream, lead, request.limit, reply);
    else if (request.what === 'remove') this.remove(stream, lead, reply);
    else if (isSure || !this.isStrange(stream, lead, request)) reply(this.answer(stream, lead, request));
    else {
      this.history.replicator.confirmLeadership(stream, lead);
      this.park(stream, request, reply);
    }
  }

  private park(stream: Stream, request: ReadRequest, reply: (answer: ReadReply) => void): void {
    this.history.leader.park(
      stream,
      () => this.read(request, reply, true),
      () => reply(REFUSED),
    );
  }

  /**
   * Returns true if the requested position is not in this leader's committed log. A newer leader may have issued it
   * while this process was stalled, so the caller must confirm leadership with the replicas before it rejects the
   * position.
   */
  private isStrange({ epochHistory }: Stream, lead: LeaderState, { what, epoch, offset }: ReadRequest): boolean {
    if (what !== 'after' || epoch === '' || lead.replicaIds.length === 0) return false;
    return positionIn({ epochHistory, lastOffset: lead.committed }, { epoch, offset }) === null;
  }

  /**
   * Responds with the member list as of the last entry, once that entry is committed. No later leader can then have a
   * different list at that position.
   */
  private members(stream: Stream, lead: LeaderState, limit: number, reply: (answer: ReadReply) => void): void {
    const data = this.history.presence.members(stream.name, limit);
    if (data === null) return reply(REFUSED);
    const { epochHistory, lastOffset } = stream;
    const entries = [{ ...NO_DEDUP_KEY, binary: false, data, ageMs: 0, headers: '' }];
    const answer: ReadReply = { outcome: 'ok', epochHistory, lastOffset, firstOffset: lastOffset + 1, entries };
    this.replyWhenCommitted(lead, answer, reply);
  }

  /** Sends the reply once all entries appended so far are committed, or a refusal if the leader steps down first. */
  replyWhenCommitted(lead: LeaderState, answer: ReadReply, reply: (answer: ReadReply) => void): void {
    const last = lead.uncommitted.last();
    if (last === undefined) reply(answer);
    else last.join(({ outcome }) => reply(outcome === 'refused' ? REFUSED : answer), true);
  }

  private remove(stream: Stream, lead: LeaderState, reply: (answer: ReadReply) => void): void {
    const lastOffset = lead.committed;
    this.history.leader.remove(stream, lead, lastOffset, (isGone) =>
      reply(isGone ? this.found(stream, lastOffset, lastOffset + 1, 0) : REFUSED),
    );
  }

  private answer(stream: Stream, lead: LeaderState, request: ReadRequest): ReadReply {
    const { committed } = lead;
    const { what, limit } = request;
    if (what === 'newest') {
      const from = Math.max(stream.firstOffset, committed - Math.min(limit, stream.maxEntries) + 1);
      return this.found(stream, committed, from, limit);
    }
    const why = what === 'head' ? null : this.problem(stream, committed, request);
    if (why !== null)
      return {
        outcome: why,
        epochHistory: stream.epochHistory,
        lastOffset: committed,
        firstOffset: committed + 1,
        entries: [],
      };
    return this.found(stream, committed, what === 'head' ? committed + 1 : request.offset + 1, limit);
  }

  private found(stream: Stream, lastOffset: number, from: number, limit: number): ReadReply {
    const wanted = Math.max(0, Math.min(limit, lastOffset - from + 1));
    const [entries] = chunks(this.history.replica.toWireEntries(stream.log.from(from, wanted, CHUNK_BYTES)));
    return { outcome: 'ok', epochHistory: stream.epochHistory, lastOffset, firstOffset: from, entries };
  }

  /** Returns the reason why the position cannot be recovered, or null if it can. */
  private problem(
    stream: Stream,
    lastOffset: number,
    { epoch, offset }: ReadRequest,
  ): Exclude<ReadReply['outcome'], 'ok' | 'refused'> | null {
    const { epochHistory } = stream;
    if (!stream.hidden && this.history.policyCheck.differs) return 'rules_differ';
    const at = epoch === '' && offset === 0 ? 0 : epochIndex(epochHistory, epoch);
    if (at < 0) return 'unknown_epoch';
    if (epochHistory.slice(at).some(({ unverified }) => unverified)) return 'rules_differ';
    if (epoch === '') return epochHistory[0].from === 1 && stream.firstOffset === 1 ? null : 'too_old';
    if (offset > endOf({ epochHistory, lastOffset }, at))
      return at === epochHistory.length - 1 ? 'future' : 'unknown_epoch';
    if (offset < epochHistory[at].from - 1) return 'unknown_epoch';
    return offset + 1 < stream.firstOffset ? 'too_old' : null;
  }
}
