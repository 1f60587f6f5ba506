/** Serves the consumer requests for the channels that this node leads in one term. */

import { validateChannelName } from '../../channel-name.js';
import type { ConsumerEnd } from '../../message.js';
import type { DurableLeaderState } from '../durable/replication/durable-leader-state.js';
import type { Term } from '../durable/term.js';
import { formatPosition } from '../log/position.js';
import { deadLetterChannelOf, maxAttemptsOf } from './dead-letter.js';
import { Dispatcher, type DispatcherDeps } from './dispatcher.js';
import { Inventory, usedAtPrecision } from './inventory.js';
import { LedChannel, runningTime } from './led-channel.js';
import { Pending } from './pending.js';
import { changeLeases, takeBackUnseen } from './pool.js';
import {
  type ConsumerId,
  describe,
  type Failure,
  failure,
  type Outcome,
  type PositionRange,
  type Request,
  type Respond,
} from './protocol.js';
import { ReadAhead } from './read-ahead.js';
import { type ConsumerRecord, consumersIn } from './record.js';
import { earlierResult, forgetResults, hasRoomForResult, keepResult } from './repeats.js';

export interface LeaderDeps extends Pick<DispatcherDeps, 'publish'> {
  /** Tells the node of a subscription that the subscription no longer holds its consumer. */
  endSubscription(holder: string, why: ConsumerEnd): void;
  /** Returns true if the disk of one of the channel's replicas is nearly full. */
  isFull(channel: string): boolean;
}

/** A channel and the dispatchers of its pull consumers, by name. */
interface Served {
  readonly channel: LedChannel;
  readonly dispatchers: Map<string, Dispatcher>;
}

const OK = { ok: true } as const;
/** A result is kept for this many times the timeout of its request, in case the sender's clock is slow. */
const RESULT_TIMEOUTS = 4;
const MAX_OPEN_RESULTS = 8;

export class ConsumerLeader {
  readonly inventory: Inventory;
  private readonly readAhead = new ReadAhead();
  private readonly served = new WeakMap<DurableLeaderState, Served>();

  constructor(
    readonly term: Term,
    private readonly deps: LeaderDeps,
  ) {
    this.inventory = new Inventory(term, (id) => this.expire(id));
  }

  handle(request: Request, respond: Respond): void {
    const { id } = request;
    const isAssigned = (): boolean => this.term.leadership.isAssigned(this.term.cache.get(id.channel));
    if (request.op === 'delete' && isAssigned() && !this.term.owner.policies.of(id.channel)?.durable) {
      const stream = this.term.cache.get(id.channel);
      // A channel without a durable rule must not be created.
      if (stream.term === 0)
        return respond(this.term.leadership.isAbsent(stream) ? { ok: true, deleted: false } : null);
    }
    // Like a read, any request creates the channel.
    if (this.deps.isFull(id.channel) && isAssigned() && this.term.cache.get(id.channel).term === 0)
      return respond(diskFull(id));
    this.whenReady(id.channel, respond, (served) => {
      const { channel, dispatchers } = served;
      if (request.op === 'pull') return this.pull(served, request, respond);
      const outcome = this.apply(channel, request);
      if (outcome === null) return respond(null);
      channel.confirm(outcome, respond);
      if (id.user !== '') return;
      if (request.op === 'release' && request.unseenBefore !== undefined)
        dispatchers.get(id.name)?.waiting.refuseAttemptsBefore(request.unseenBefore);
      if (request.op === 'release' || request.op === 'extend') this.dispatcherOf(served, id).run();
      else dispatchers.get(id.name)?.run();
    });
  }

  private whenReady(name: string, refuse: (outcome: null) => void, act: (served: Served) => void): void {
    const { term } = this;
    if (term.hasEnded) return refuse(null);
    const stream = term.cache.get(name);
    const state = term.leadership.leaderStateOf(stream);
    if (!term.leadership.isAssigned(stream)) return refuse(null);
    if (!state?.ready) {
      if (stream.term === 0) stream.setRule(term.ruleFor(name, { size: stream.maxEntries, ttlMs: stream.ttlMs }));
      return term.leader.park(
        stream,
        () => this.whenReady(name, refuse, act),
        () => refuse(null),
      );
    }
    const served = this.served.get(state) ?? { channel: new LedChannel(term, stream, state), dispatchers: new Map() };
    this.served.set(state, served);
    stream.touchedAt = term.context.clock.now();
    term.expiry.trim(stream);
    act(served);
  }

  /** Returns null if the request must be repeated later. */
  private apply(channel: LedChannel, request: Exclude<Request, { op: 'pull' }>): Outcome | null {
    const { id, stamp } = request;
    if (request.op === 'open') return this.open(channel, request);
    const record = channel.find(id);
    if (request.op === 'isAcknowledged') return isAcknowledged(channel, record, request);
    if (request.op === 'delete') return this.deleteIfSame(channel, record, request);
    if (record === undefined) return { ...failure('no_consumer', `${describe(id)} does not exist`), ended: 'deleted' };
    const earlier = earlierResult(record, stamp);
    if (earlier !== undefined) return earlier;
    this.forgetResults(channel, record, request);
    if (!hasRoomForResult(record, stamp)) return null;
    const outcome =
      request.op === 'reset'
        ? this.reset(channel, record, request)
        : request.op === 'advance' || request.op === 'keepAlive'
          ? advance(channel, record, request)
          : settle(channel, record, request);
    if (!outcome.ok) return outcome;
    keepResult(record, stamp, channel.now, outcome);
    this.saveUsed(channel, id, record);
    return outcome;
  }

  private forgetResults({ now, context }: LedChannel, record: ConsumerRecord, { stamp }: Request): void {
    forgetResults(record, now - RESULT_TIMEOUTS * context.tuning.subscribeTimeoutMs, stamp);
  }

  private saveUsed(channel: LedChannel, id: ConsumerId, record: ConsumerRecord): void {
    record.usedAt = runningTime(this.term);
    channel.save(id, record);
    this.inventory.meter(id);
  }

  // ── creation and deletion ──

  private findOrCreate(channel: LedChannel, { op, id, start }: Request<'open' | 'pull'>): ConsumerRecord | Failure {
    const kind = op === 'open' ? 'subscription' : 'pull';
    const known = channel.find(id);
    if (known !== undefined) return known.kind === kind ? known : wrongKind(id, known);
    const refusal = this.deps.isFull(id.channel) ? diskFull(id) : this.exceededLimit(channel, id);
    if (refusal !== null) return refusal;
    const offset = start === 'new' ? channel.state.committed : channel.beforeOldest;
    const now = runningTime(this.term);
    const record = {
      kind,
      offset,
      epoch: '',
      start: offset,
      createdAt: now,
      resetAt: now,
      usedAt: now,
      pending: new Pending(),
    } as const;
    channel.save(id, record);
    this.inventory.changed(id, 1);
    return record;
  }

  /** Clients and backends have separate limits, so that clients cannot block a backend's consumer. */
  private exceededLimit({ stream }: LedChannel, id: ConsumerId): Failure | null {
    const { tuning } = this.term.context;
    const users = consumersIn(id.channel, stream.attachments).map(({ user }) => user);
    const own = users.filter((user) => user === id.user).length;
    const limits: [count: number, limit: number, setting: string][] =
      id.user === ''
        ? [[own, tuning.consumersPerChannel, 'maxPerChannel']]
        : [
            [own, tuning.consumersPerUserAndChannel, 'maxPerUserAndChannel'],
            [users.filter((user) => user !== '').length, tuning.clientConsumersPerChannel, 'maxClientsPerChannel'],
            [this.inventory.countOf(id.user), tuning.consumersPerUser, 'maxPerUser'],
          ];
    const reached = limits.find(([count, limit]) => count >= limit);
    if (reached === undefined) return null;
    const [, limit, setting] = reached;
    return failure('limit', `cannot create ${describe(id)}: the limit of ${limit} (consumers.${setting}) is reached`);
  }

  private deleteIfSame(
    channel: LedChannel,
    record: ConsumerRecord | undefined,
    { id, isQuery, createdAt }: Request<'delete'>,
  ): Outcome<'delete'> {
    const found = record && (record.createdAt ?? 0);
    if (isQuery) return { ok: true, deleted: false, createdAt: found };
    if (record !== undefined && (createdAt ?? found) === found) this.delete(channel, id, record);
    return { ok: true, deleted: (createdAt ?? found) !== undefined };
  }

  private delete(channel: LedChannel, id: ConsumerId, record: ConsumerRecord): void {
    this.setHolder(channel, record, undefined, 'deleted');
    channel.remove(id);
    this.inventory.changed(id, -1);
  }

  private expire(id: ConsumerId): void {
    this.whenReady(
      id.channel,
      () => {},
      ({ channel }) => {
        const record = channel.find(id);
        if (record === undefined || this.inventory.expiresIn(record) > 0) return;
        this.delete(channel, id, record);
        this.term.context.meter.count('consumers_expired_total');
      },
    );
  }

  private reset(channel: LedChannel, record: ConsumerRecord, { id, to }: Request<'reset'>): Outcome<'reset'> {
    if (typeof to !== 'string' && !channel.contains([to.epoch, to.offset, to.offset]))
      return unknownPosition(id, [to.epoch, to.offset, to.offset]);
    record.offset = to === 'oldest' ? channel.beforeOldest : to === 'new' ? channel.state.committed : to.offset;
    record.start = Math.min(record.start, record.offset);
    record.pending = new Pending();
    record.gapAt = undefined;
    record.resetAt = Math.max(record.resetAt + 1, runningTime(this.term));
    this.setHolder(channel, record, undefined, 'reset');
    return { ok: true, position: channel.positionAt(record.offset) };
  }

  // ── subscriptions ──

  private open(channel: LedChannel, request: Request<'open'>): Outcome<'open'> {
    const record = this.findOrCreate(channel, request);
    if ('ok' in record) return record;
    const { id, holder, stamp } = request;
    if (earlierResult(record, stamp) === undefined) {
      this.forgetResults(channel, record, request);
      // Each subscribe adds a result, so the oldest ones go if a client subscribes again and again.
      record.results = record.results?.slice(1 - MAX_OPEN_RESULTS);
      keepResult(record, stamp, channel.now, OK);
    } else if (record.holder !== holder)
      return failure('unavailable', `${describe(id)} was reset or taken over while this subscribe was in progress`);
    this.setHolder(channel, record, holder, 'replaced');
    this.saveUsed(channel, request.id, record);
    const offset = Math.max(record.offset, channel.beforeOldest);
    return { ok: true, since: channel.positionAt(offset), gap: offset > record.offset || record.gapAt !== undefined };
  }

  private setHolder(channel: LedChannel, record: ConsumerRecord, holder: string | undefined, why: ConsumerEnd): void {
    const previous = record.holder;
    record.holder = holder;
    if (previous !== undefined && previous !== holder)
      channel.confirm(OK, (outcome) => outcome && this.deps.endSubscription(previous, why));
  }

  // ── worker pools ──

  private pull(served: Served, request: Request<'pull'>, respond: Respond<'pull'>): void {
    const { channel } = served;
    const { id } = request;
    const known = channel.find(id);
    const maxAttempts = request.maxAttempts ?? known?.maxAttempts;
    const deadLetterChannel = request.deadLetterChannel ?? known?.deadLetterChannel;
    const record = this.deadLetterProblem(id, maxAttempts, deadLetterChannel) ?? this.findOrCreate(channel, request);
    if ('ok' in record) return channel.confirm(record, respond);
    const isChanged = record.maxAttempts !== maxAttempts || record.deadLetterChannel !== deadLetterChannel;
    const isUseOld = runningTime(this.term) - record.usedAt > usedAtPrecision(this.term.context.tuning.consumerIdleMs);
    const hadUnseen = request.lease !== undefined && takeBackUnseen(record.pending, request.lease, channel.now);
    if (isChanged || isUseOld || hadUnseen)
      this.saveUsed(channel, id, Object.assign(record, { maxAttempts, deadLetterChannel }));
    this.inventory.meter(id);
    this.dispatcherOf(served, id).add(request, respond);
  }

  private deadLetterProblem(id: ConsumerId, maxAttempts?: number, deadLetterChannel?: string): Failure | null {
    const { context, owner } = this.term;
    if (maxAttemptsOf(id.channel, { maxAttempts }, context.tuning) === 0) return null;
    const target = deadLetterChannelOf(id.channel, { deadLetterChannel });
    if (target !== id.channel && validateChannelName(target) === null && owner.policies.of(target)?.durable)
      return null;
    return failure(
      'invalid',
      `the dead-letter channel ${target} must be another durable channel; add it to a history rule with durable: true, set deadLetterChannel, or set maxAttempts to 0`,
    );
  }

  /** The stream stays in the cache while one of its consumers has a dispatcher. */
  private dispatcherOf({ channel, dispatchers }: Served, id: ConsumerId): Dispatcher {
    const known = dispatchers.get(id.name);
    if (known !== undefined) return known;
    const dispatcher = new Dispatcher(channel, id, {
      publish: this.deps.publish,
      readAhead: this.readAhead,
      finished: () => {
        dispatchers.delete(id.name);
        channel.stream.pins--;
      },
    });
    dispatchers.set(id.name, dispatcher);
    channel.stream.pins++;
    channel.state.onCommit ??= () => {
      for (const one of [...dispatchers.values()]) one.run();
    };
    return dispatcher;
  }
}

const diskFull = (id: ConsumerId): Failure =>
  failure('unavailable', `cannot create ${describe(id)}: a replica has less free space than storage.minFreeBytes`);

const wrongKind = (id: ConsumerId, { kind }: ConsumerRecord): Failure =>
  failure(
    'invalid',
    kind === 'pull'
      ? `${describe(id)} belongs to a worker pool, so it can only be pulled and takes a list of positions`
      : `${describe(id)} belongs to a subscription, so it cannot be pulled and takes one position`,
  );

const unknownPosition = ({ channel }: ConsumerId, [epoch, , offset]: PositionRange): Failure =>
  failure('invalid', `${formatPosition({ epoch, offset })} is not a position of ${channel}`);

function closeGap(record: ConsumerRecord, acknowledged: number): void {
  if (record.gapAt !== undefined && acknowledged > record.gapAt) record.gapAt = undefined;
}

/** Moves the position of a subscription forward. After a reset, earlier subscriptions must not move it again. */
function advance(channel: LedChannel, record: ConsumerRecord, request: Request<'advance' | 'keepAlive'>): Outcome {
  const { id, holder } = request;
  if (record.kind !== 'subscription') return wrongKind(id, record);
  if (record.holder === undefined)
    return { ...failure('invalid', `${describe(id)} was reset; subscribe again`), ended: 'reset' };
  if (holder !== undefined && holder !== record.holder)
    return { ...failure('invalid', `a newer subscription uses ${describe(id)}`), ended: 'replaced' };
  if (request.op === 'keepAlive') return OK;
  const { offset } = request.position;
  const range = [request.position.epoch || channel.positionAt(offset).epoch, offset, offset] as const;
  if (!channel.contains(range)) return unknownPosition(id, range);
  record.offset = Math.max(record.offset, offset);
  closeGap(record, offset);
  return OK;
}

/** Acknowledges, releases or extends the leases of a worker. Nothing changes if a position is invalid. */
function settle(channel: LedChannel, record: ConsumerRecord, request: Request<'ack' | 'release' | 'extend'>): Outcome {
  const { id, ranges } = request;
  if (record.kind !== 'pull') return wrongKind(id, record);
  for (const range of ranges) {
    const [epoch, , offset] = range;
    if (!channel.contains(range)) return unknownPosition(id, range);
    if (offset > record.offset)
      return failure('invalid', `${formatPosition({ epoch, offset })} has not been pulled by ${describe(id)}`);
  }
  if (request.op === 'ack') {
    for (const [, from, to] of ranges) if (record.pending.remove(from, to) > 0) closeGap(record, to);
    return OK;
  }
  const { now } = channel;
  if (request.op === 'release' && request.unseenBefore !== undefined)
    takeBackUnseen(record.pending, request.unseenBefore, now);
  return { ok: true, ...changeLeases(record.pending, request, now) };
}

function isAcknowledged(
  channel: LedChannel,
  record: ConsumerRecord | undefined,
  { id, position: { epoch, offset } }: Request<'isAcknowledged'>,
): Outcome<'isAcknowledged'> {
  if (!channel.contains([epoch, offset, offset])) return unknownPosition(id, [epoch, offset, offset]);
  const isCovered = record !== undefined && offset > record.start && offset <= record.offset;
  return { ok: true, acknowledged: isCovered && record.pending.find(offset) === undefined };
}
