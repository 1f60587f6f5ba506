/**
 * Serves the requests for the resumable streams that this node leads in one term. A request is judged against the newest
 * state, including uncommitted changes, so every result waits until the replicas have confirmed that state.
 */

import { resumableChannelOf } from '../../../internal-names.js';
import type { Position } from '../../../message.js';
import { NO_DEDUP_KEY } from '../../log/entry-log.js';
import { RESUMABLE_RULE } from '../../log/policy.js';
import { positionAt } from '../../log/position.js';
import { CHUNK_BYTES } from '../../log/wire-entries.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { type DurableLeaderState, stateOf } from '../replication/durable-leader-state.js';
import { Lifetime, NO_DATA } from './lifetime.js';
import { type Append, type Create, MARKS, type Read, type StreamRequest, type StreamResult } from './requests.js';
import { type Found, findEarlierAttempt } from './retry-finder.js';
import {
  addData,
  checkAppend,
  decodeState,
  ENTRY_BYTES,
  isSameStream,
  latestOf,
  newState,
  recordAppend,
  type StreamState,
  sizeProblem,
} from './state.js';
import { STREAM_BYTES, Sweeper } from './sweeper.js';
import type { TermParts } from './term-parts.js';

/** Receives null if the sender must retry, possibly with another leader. */
export type Respond = (result: StreamResult | null) => void;

/** A write with the stream that it applies to. */
interface Writing {
  readonly stream: ChannelReplica;
  readonly leading: DurableLeaderState;
  readonly request: StreamRequest;
  readonly data: Uint8Array;
  /** Why the replicas' disks accept no more data, or null. */
  readonly diskProblem: string | null;
}

const NOT_FOUND: StreamResult = { outcome: 'not_found' };

export class ResumableLeader {
  readonly sweeper: Sweeper;
  private readonly lifetime: Lifetime;
  /** The writes that wait for a search of their earlier attempts, by sender and ID. */
  private readonly searching = new Set<string>();

  constructor(private readonly parts: TermParts) {
    this.lifetime = new Lifetime(parts);
    this.sweeper = new Sweeper(parts.term, this.lifetime, (channel) => this.sweep(channel));
  }

  serve(request: StreamRequest, data: Uint8Array, diskProblem: string | null, respond: Respond): void {
    const { term, leadership, reader } = this.parts;
    const { action } = request;
    const stream = term.cache.get(resumableChannelOf(request.name));
    if (!leadership.isAssigned(stream)) return respond(null);
    const leading = leadership.leaderStateOf(stream);
    if (leading === null) {
      // Taking over a channel creates it, so a request that would store nothing is answered without a takeover.
      const result = action.op === 'create' ? this.roomFailure(diskProblem) : NOT_FOUND;
      if (result !== null && leadership.isAbsent(stream)) return this.settle(stream, result, respond);
      const retry = (): void => this.serve(request, data, diskProblem, respond);
      return term.leader.park(stream, retry, () => respond(null));
    }
    if (action.op === 'read') return this.read(stream, leading, action, respond);
    const key = `${request.by} ${request.id}`;
    if (this.searching.has(key)) return respond(null);
    this.searching.add(key);
    findEarlierAttempt(reader, stream, request, (found) => {
      this.searching.delete(key);
      if (found === 'unreadable' || stream.leaderState !== leading || term.leader.isFull(leading)) respond(null);
      else this.settle(stream, this.write({ stream, leading, request, data, diskProblem }, found), respond);
    });
  }

  /** Returns the stream's state, after deleting the stream if it has expired. */
  private currentState(stream: ChannelReplica, leading: DurableLeaderState): StreamState | null {
    const state = decodeState(stream.attachments);
    if (state === null || !this.lifetime.hasExpired(state, stream.idleMs, leading)) return state;
    this.lifetime.delete(stream, leading);
    this.parts.term.context.meter.count('stream_changes_total', 1, 'expired');
    return null;
  }

  private sweep(channel: string): void {
    const { term, leadership } = this.parts;
    const stream = term.cache.get(channel);
    const leading = leadership.leaderStateOf(stream);
    // Under an unsettled roster, a missing disk may know of a later use.
    if (!leading?.ready || !term.isSettled) return;
    const state = this.currentState(stream, leading);
    if (leading.isIdle()) this.lifetime.purge(stream, leading, state === null ? stream.lastOffset : state.start - 1);
  }

  /** Responds once all replicas have synced the changes so far and have confirmed that this node still leads. */
  private settle(stream: ChannelReplica, result: StreamResult, respond: Respond): void {
    const { term, replicator, reader } = this.parts;
    const leading = stateOf(stream);
    if (leading !== null && !leading.isIdle())
      return replicator.afterSync(stream, leading, (isSynced) => respond(isSynced ? result : null));
    const followers = term.followersOf(stream.name);
    let remaining = followers.length;
    if (remaining === 0) return respond(result);
    // A replica answers only within the term, and this request needs no sync.
    for (const nodeId of followers)
      reader.findKey(nodeId, stream, PROBE_KEY, () => --remaining === 0 && respond(term.hasEnded ? null : result));
  }

  // ── writes ──

  private write(writing: Writing, found: Found): StreamResult {
    const { stream, leading, request, data } = writing;
    const { action, by, id } = request;
    const state = this.currentState(stream, leading);
    if (found === 'unknown')
      return { outcome: 'unavailable', problem: 'the stream was deleted while the request was being retried' };
    if (typeof found === 'number') {
      const tail = positionOf(stream, data.length === 0 && state !== null ? Math.min(found, state.tail) : found);
      const producer = (action.op === 'append' && action.producer) || undefined;
      return { outcome: 'written', tail, closed: 'close' in action && action.close, producer };
    }
    if (action.op === 'create') return this.create(writing, state, action);
    if (state === null) return NOT_FOUND;
    if (action.op === 'append') return this.append(writing, state, action);
    this.lifetime.delete(stream, leading, { key: '', by, seq: id });
    this.parts.term.context.meter.count('stream_changes_total', 1, 'deleted');
    return { outcome: 'written', tail: positionOf(stream, state.tail), closed: state.closed };
  }

  private create(writing: Writing, existing: StreamState | null, action: Create): StreamResult {
    const { stream, leading, data } = writing;
    const { term } = this.parts;
    if (existing !== null) {
      if (!isSameStream(existing, action)) return { outcome: 'settings_differ' };
      this.lifetime.touch(stream, leading, existing);
      return { outcome: 'unchanged', tail: positionOf(stream, existing.tail), closed: existing.closed };
    }
    const state = newState(action, stream.lastOffset + 1, term.context.tuning.streamTtlMs);
    const failure = this.sizeFailure(writing, state) ?? this.roomFailure(writing.diskProblem);
    if (failure !== null) return failure;
    // The first entry has no data, so that its position is the start of the stream.
    if (data.length === 0) this.store(writing, state, MARKS.create);
    else {
      const first = { ...NO_DEDUP_KEY, binary: true, data: NO_DATA, ageMs: 0, headers: MARKS.create };
      term.leader.add(stream, leading, first);
      this.store(writing, state, action.close ? MARKS.close : '');
    }
    this.sweeper.totals.streams++;
    this.sweeper.totals.bytes += STREAM_BYTES;
    term.context.meter.count('stream_changes_total', 1, 'created');
    return { outcome: 'written', tail: positionOf(stream, state.tail), closed: state.closed };
  }

  private append(writing: Writing, state: StreamState, action: Append): StreamResult {
    const { stream, leading, data } = writing;
    const outcome = checkAppend(state, action, data.length);
    if (outcome !== null) {
      if (outcome === 'unchanged') this.lifetime.touch(stream, leading, state);
      const producer = latestOf(state, action.producer);
      return { outcome, tail: positionOf(stream, state.tail), closed: state.closed, producer };
    }
    const failure = this.sizeFailure(writing, state) ?? (data.length > 0 && this.roomFailure(writing.diskProblem));
    if (failure) return failure;
    recordAppend(state, action);
    this.store(writing, state, action.close ? MARKS.close : '');
    this.parts.term.context.meter.count('stream_changes_total', 1, action.close ? 'closed' : 'appended');
    const producer = action.producer ?? undefined;
    return { outcome: 'written', tail: positionOf(stream, state.tail), closed: state.closed, producer };
  }

  private store({ stream, leading, request, data }: Writing, state: StreamState, headers: string): void {
    addData(state, stream.lastOffset + 1, data.length);
    this.lifetime.save(stream, leading, state);
    const entry = { key: '', by: request.by, seq: request.id, binary: true, data, ageMs: 0, headers };
    this.parts.term.leader.add(stream, leading, entry);
    this.sweeper.totals.bytes += data.length + ENTRY_BYTES;
  }

  private sizeFailure({ data }: Writing, state: StreamState): StreamResult | null {
    const problem = sizeProblem(state, data.length, this.parts.term.context.tuning.streamBytes);
    return problem === null ? null : { outcome: 'stream_full', problem };
  }

  private roomFailure(diskProblem: string | null): StreamResult | null {
    const { tuning, selfId } = this.parts.term.context;
    if (diskProblem !== null) return { outcome: 'node_full', problem: diskProblem };
    if (this.sweeper.totals.bytes < tuning.allStreamsBytes) return null;
    const problem = `the streams on ${selfId} have reached ${tuning.allStreamsBytes} bytes (streams.maxBytes); raise it, delete streams or shorten their TTL`;
    return { outcome: 'node_full', problem };
  }

  // ── reads ──

  private read(stream: ChannelReplica, leading: DurableLeaderState, { from: wanted }: Read, respond: Respond): void {
    const state = this.currentState(stream, leading);
    if (state === null) return this.settle(stream, NOT_FOUND, respond);
    const { settings, idleLimitMs, start, tail, closed } = state;
    const from = positionOf(stream, typeof wanted !== 'string' ? wanted.offset : wanted === 'start' ? start : tail);
    if (typeof wanted !== 'string' && (from.epoch !== wanted.epoch || from.offset < start || from.offset > tail))
      return this.settle(stream, { outcome: 'gone' }, respond);
    if (wanted !== 'head') this.lifetime.touch(stream, leading, state);
    const end = {
      outcome: 'page',
      settings,
      idleLimitMs,
      from,
      next: from,
      chunks: [],
      isAtEnd: true,
      closed,
    } as const;
    this.settle(stream, end, (result) => {
      if (result === null || from.offset === tail) return respond(result);
      const { size, ttlMs } = RESUMABLE_RULE;
      const request = { ...from, channel: stream.name, limit: tail - from.offset, size, ttlMs, durable: true };
      this.parts.readHandler.read(
        { ...request, what: 'after', maxBytes: CHUNK_BYTES },
        ({ outcome, entries, epochHistory }) => {
          if (outcome !== 'ok') return respond(outcome === 'refused' ? null : { outcome: 'gone' });
          const next = positionAt(epochHistory, from.offset + entries.length);
          const isAtEnd = next.offset === tail;
          respond({ ...end, next, chunks: entries.map(({ data }) => data), isAtEnd, closed: closed && isAtEnd });
        },
      );
    });
  }
}

/** Streams have no idempotency keys, so a search for any key returns at once. */
const PROBE_KEY = 'probe';

const positionOf = ({ epochHistory }: ChannelReplica, offset: number): Position => positionAt(epochHistory, offset);
