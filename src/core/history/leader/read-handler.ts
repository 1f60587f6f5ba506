/**
 * Serves reads on the leader. Responses contain only committed entries, and a position is recoverable only if the epoch
 * history proves it.
 */

import type { CoreContext } from '../../context.js';
import type { Read, ReadAnswer } from '../../frames/history.js';
import { isTombstone } from '../../message/erasure.js';
import { decodeExclusion } from '../../message/exclusion.js';
import { withoutSnapshotData } from '../../message/map-headers.js';
import type { Message } from '../../message/message.js';
import type { AnyChannelLog } from '../log/channel-log.js';
import { type Entry, NO_DEDUP_KEY } from '../log/entry-log.js';
import { offsetsOf } from '../log/erasure.js';
import type { LeaderState } from '../log/leader-state.js';
import { endOf, epochIndex, positionAt, precedesEpochs, withoutOldEpochs } from '../log/position.js';
import { CHUNK_BYTES, chunks, toWireEntries } from '../log/wire-entries.js';
import type { HistoryHost } from '../ports.js';
import { OutlineCache } from './outline-cache.js';
import type { PageResult } from './page-loader.js';
import type { ChannelLogs, ReplicationProtocol } from './protocol.js';

export type ReadRequest = Omit<Read, 'kind' | 'id'>;
export type ReadReply = Omit<ReadAnswer, 'kind' | 'id'>;

export const READ_REFUSED: ReadReply = {
  outcome: 'refused',
  epochHistory: [],
  lastOffset: 0,
  firstOffset: 1,
  entries: [],
};

/**
 * The reply to a purge of a name that has `*` and no messages. It has an empty epoch, because a frame without any is
 * invalid.
 */
export const NOTHING_PURGED: ReadReply = {
  ...READ_REFUSED,
  outcome: 'ok',
  epochHistory: [{ epoch: '', from: 1, unverified: false }],
};

/**
 * Returns true if a reply includes messages older than the newest `size`. A leader briefly retains more than `size`
 * messages for publish retries and backfills, but clients must not see them.
 */
export function exceedsSize({ outcome, firstOffset: first, lastOffset }: ReadReply, size: number): boolean {
  return outcome === 'ok' && lastOffset - first >= size;
}

/** Converts the entries of a reply to messages with their positions. */
export function messagesOf(channel: string, { epochHistory, firstOffset: first, entries }: ReadReply): Message[] {
  return entries.map(({ data, binary, headers }, i) => {
    return decodeExclusion({ channel, data, binary, position: positionAt(epochHistory, first + i), headers });
  });
}

function withoutEntries(outcome: ReadReply['outcome'], { epochHistory }: AnyChannelLog, lastOffset: number): ReadReply {
  return { outcome, epochHistory, lastOffset, firstOffset: lastOffset + 1, entries: [] };
}

/** Omits the epochs that the requester does not need, because a channel with old messages can have hundreds. */
function withNeededEpochs(reply: ReadReply, { lookBack, durable }: ReadRequest): ReadReply {
  const { outcome, epochHistory, firstOffset } = reply;
  if (!lookBack || !durable || outcome !== 'ok' || epochHistory.some(({ unverified }) => unverified)) return reply;
  return { ...reply, epochHistory: withoutOldEpochs(epochHistory, firstOffset - lookBack + 1) };
}

export class ReadHandler {
  private readonly logs: ChannelLogs;
  private readonly outlines: OutlineCache;
  constructor(
    private readonly context: CoreContext,
    private readonly host: HistoryHost,
    private readonly protocol: ReplicationProtocol,
  ) {
    this.logs = protocol.logs;
    this.outlines = new OutlineCache(protocol.pages);
  }

  /**
   * Calls `reply` once, waiting until the leader is ready if necessary. `isConfirmed` is true if the request has
   * already waited.
   */
  read(request: ReadRequest, reply: (response: ReadReply) => void, isConfirmed = false): void {
    const channelLog = this.logs.get(request.channel);
    const leaderState = this.protocol.leadership.leaderStateOf(channelLog);
    if (!this.protocol.leadership.isAssigned(channelLog)) {
      this.logs.release(channelLog);
      return reply(READ_REFUSED);
    }
    if (leaderState === null || !leaderState.ready) {
      if (channelLog.epochHistory.length === 0) this.logs.applyRule(channelLog, request);
      return this.park(channelLog, request, reply);
    }
    if (leaderState.isDisplacing) return this.park(channelLog, request, reply);
    channelLog.touchedAt = this.context.clock.now();
    this.logs.trim(channelLog);
    if (request.what === 'members') this.snapshot(channelLog, leaderState, request.limit, reply);
    else if (!isConfirmed && this.isUnknownPosition(channelLog, leaderState, request)) {
      this.protocol.replicator.confirmLeadership(channelLog, leaderState);
      this.park(channelLog, request, reply);
    } else if (request.what === 'remove') this.remove(channelLog, leaderState, request, reply);
    else this.serve(channelLog, leaderState, request, (response) => reply(withNeededEpochs(response, request)));
  }

  private park(channelLog: AnyChannelLog, request: ReadRequest, reply: (response: ReadReply) => void): void {
    this.protocol.leader.park(
      channelLog,
      () => this.read(request, reply, true),
      () => reply(READ_REFUSED),
    );
  }

  /**
   * Returns true if the requested position is not in this leader's committed log. A newer leader may have issued it
   * while this process was stalled, so the caller must confirm leadership with the replicas before it rejects the
   * position.
   */
  private isUnknownPosition(
    { epochHistory }: AnyChannelLog,
    leaderState: LeaderState,
    { what, epoch, offset }: ReadRequest,
  ): boolean {
    if ((what !== 'after' && what !== 'remove') || epoch === '' || leaderState.replicaIds.length === 0) return false;
    return epochIndex(epochHistory, epoch) < 0 || offset > leaderState.committed;
  }

  /**
   * Responds with the state of an internal log as of the last entry, once that entry is committed. No later leader can then have a
   * different state at that position.
   */
  private snapshot(
    channelLog: AnyChannelLog,
    leaderState: LeaderState,
    limit: number,
    reply: (response: ReadReply) => void,
  ): void {
    const data = this.host.logConsumer.snapshot(channelLog.name, limit);
    if (data === null) return reply(READ_REFUSED);
    const { epochHistory, lastOffset } = channelLog;
    const entries = [{ ...NO_DEDUP_KEY, binary: false, data, ageMs: 0, headers: '' }];
    const response: ReadReply = { outcome: 'ok', epochHistory, lastOffset, firstOffset: lastOffset + 1, entries };
    this.replyWhenCommitted(leaderState, response, reply);
  }

  /** Sends the reply once all entries appended so far are committed, or a refusal if the leader steps down first. */
  replyWhenCommitted(leaderState: LeaderState, response: ReadReply, reply: (response: ReadReply) => void): void {
    const last = leaderState.uncommitted.last();
    if (last === undefined) reply(response);
    else last.join(({ outcome }) => reply(outcome === 'refused' ? READ_REFUSED : response), true);
  }

  /**
   * Purges the committed entries, and then the uncommitted ones that another leader may have confirmed (`inDoubtOffset`).
   * Those are known only once every replica has responded. Other uncommitted entries remain, because a publish that a
   * backend sends right after a purge can reach the leader first. A request with a position purges only up to it.
   */
  private remove(
    channelLog: AnyChannelLog,
    leaderState: LeaderState,
    request: ReadRequest,
    reply: (response: ReadReply) => void,
  ): void {
    const { leader } = this.protocol;
    const { name, firstOffset, lastOffset } = channelLog;
    const { committed } = leaderState;
    const last = request.epoch === '' ? lastOffset : request.offset && offsetsOf(channelLog, [request])[0];
    const isPattern = name.includes('*') && firstOffset > lastOffset;
    if (last === undefined || (request.epoch !== '' && last > committed))
      return reply(withoutEntries('unknown_epoch', channelLog, committed));
    const purge = (upTo: number): void =>
      leader.remove(channelLog, leaderState, upTo, (isPurged) => {
        if (!isPurged) return reply(READ_REFUSED);
        const inDoubtOffset = Math.min(leaderState.inDoubtOffset, last);
        if (inDoubtOffset <= upTo) return reply(isPattern ? NOTHING_PURGED : withoutEntries('ok', channelLog, upTo));
        leader.whenCommitted(leaderState, (isCommitted) =>
          isCommitted && channelLog.leaderState === leaderState ? purge(inDoubtOffset) : reply(READ_REFUSED),
        );
      });
    const upTo = Math.min(committed, last);
    if (this.protocol.preparePurge === undefined) purge(upTo);
    else this.protocol.preparePurge(channelLog, (isLeader) => (isLeader ? purge(upTo) : reply(READ_REFUSED)));
  }

  private serve(
    channelLog: AnyChannelLog,
    leaderState: LeaderState,
    request: ReadRequest,
    reply: (response: ReadReply) => void,
  ): void {
    const { committed } = leaderState;
    const { what, limit } = request;
    if (what === 'head') return reply(withoutEntries('ok', channelLog, committed));
    const failure = what === 'newest' ? null : this.recoveryFailure(channelLog, committed, request);
    if (failure !== null) return reply(withoutEntries(failure, channelLog, committed));
    const from =
      what === 'newest'
        ? Math.max(channelLog.firstOffset, committed - Math.min(limit, channelLog.maxEntries) + 1)
        : request.offset + 1;
    const maxBytes = Math.min(request.maxBytes || CHUNK_BYTES, CHUNK_BYTES);
    const loaded = (page: PageResult): void => {
      // The requester retries a refused read until its timeout, so an unreadable page never looks like an expired one.
      if (typeof page === 'string' || this.protocol.leadership.leaderStateOf(channelLog) !== leaderState)
        return reply(READ_REFUSED);
      // Entries were removed while the page was being read. The reply must not skip them silently.
      if (page.first > from && what === 'after')
        return reply(withoutEntries('too_old', channelLog, leaderState.committed));
      if (page.first > from && page.entries.length === 0) return reply(READ_REFUSED);
      const visible = channelLog.log.withoutErased?.(page.entries, leaderState.committed) ?? page.entries;
      if (hasErasureInDoubt(channelLog, leaderState, visible)) return reply(READ_REFUSED);
      const [entries] = chunks(toWireEntries(visible.map(withoutSnapshotData), this.context.clock.now()), maxBytes);
      const { epochHistory } = channelLog;
      reply({ outcome: 'ok', epochHistory, lastOffset: leaderState.committed, firstOffset: page.first, entries });
    };
    const to = Math.min(committed, from + limit - 1);
    if (request.withoutData) this.outlines.loadPage(channelLog, from, to, loaded);
    else this.protocol.pages.loadPage(channelLog, from, to, loaded, maxBytes);
  }

  /** Returns the reason why the position cannot be recovered, or null if it can. */
  private recoveryFailure(
    channelLog: AnyChannelLog,
    lastOffset: number,
    { epoch, offset, durable }: ReadRequest,
  ): Exclude<ReadReply['outcome'], 'ok' | 'refused'> | null {
    const { epochHistory } = channelLog;
    if (this.protocol.rulesDiffer(channelLog)) return 'rules_differ';
    const at = epoch === '' && offset === 0 ? 0 : epochIndex(epochHistory, epoch);
    // The consumers of a durable channel must treat every unknown epoch as a possible reset.
    if (at < 0) return !durable && precedesEpochs(epochHistory, offset) ? 'too_old' : 'unknown_epoch';
    if (epochHistory.slice(at).some(({ unverified }) => unverified)) return 'rules_differ';
    if (epoch === '') return epochHistory[0].from === 1 && channelLog.firstOffset === 1 ? null : 'too_old';
    if (offset > endOf({ epochHistory, lastOffset }, at))
      return at === epochHistory.length - 1 ? 'future' : 'unknown_epoch';
    if (offset < epochHistory[at].from - 1) return 'unknown_epoch';
    return offset + 1 < channelLog.firstOffset ? 'too_old' : null;
  }
}

/** Returns true if an uncommitted entry that another leader may have confirmed erases one of these messages. */
function hasErasureInDoubt({ log }: AnyChannelLog, state: LeaderState, visible: readonly Entry[]): boolean {
  if (state.inDoubtOffset <= state.committed) return false;
  const later = log.withoutErased?.(visible, state.inDoubtOffset) ?? visible;
  return later.some((entry, i) => isTombstone(entry) && !isTombstone(visible[i]));
}
