/**
 * Holds a publish with an idempotency key until the key is reserved (key-replicas.ts), and drops it if an earlier
 * publish had the same key. This node's later publishes to the same channel wait behind it, which preserves their
 * order. A publish with a retry key first waits for its route, because it needs no reservation if it has no recipient.
 */
import type { Tuning } from '../mesh-options.js';
import { bytesOf, type Message } from '../message/message.js';
import { type DeliveredLocally, isSuccess, NO_COUNTS, type PublishResult, refusedResult } from '../message/outcome.js';
import { notReady, overloaded, type PublishRefusal } from '../message/publish-refusal.js';
import type { Ports } from '../ports.js';
import { KEY_RESERVATION_MS } from '../timeouts.js';
import type { Claim, KeyReplicas } from './key-replicas.js';
import { type KeyResult, suppressedResult } from './key-result.js';
import type { ClaimResult } from './key-store.js';
import type { Quorums } from './quorums.js';

type Done = ((result: PublishResult) => void) | null;

interface Round {
  readonly round: number;
}

/** Finds the recipients of a channel (routing/batch-lookups.ts). The deduplicator only passes the route on. */
interface RouteFinder<Route> {
  /** A route does not apply to the publishes that began in a later round than its own. */
  readonly round: number;
  /** Returns true if it has started a lookup. It then calls `done` once, asynchronously. */
  find(channel: string, done: (route: Route | null) => void): boolean;
}

interface SendOptions<Route> {
  /** See `PublishOptions.cancellation`. */
  readonly cancellation?: () => PublishRefusal | null;
  /** Called once unless `send` returns a refusal: with null when the message is sent, or with a later refusal. */
  readonly onRouted?: (refusal: PublishRefusal | null, local?: DeliveredLocally) => void;
  readonly route?: Route | null;
}

export interface PublishRequest<Route> {
  readonly key: string | undefined;
  /** True if `key` is a retry key and the channel has no history. */
  readonly hasRetryKey?: boolean;
  /** True if the message is stored in a history, so that its result has a position. */
  readonly stored: boolean;
  /** Publishes the message without deduplication. Returns the refusal, or null. */
  readonly send: (done: Done, routing?: SendOptions<Route>) => PublishRefusal | null;
  /** Returns true if the route proves that the message has no recipient. It is absent if the key must always be reserved. */
  readonly needsNoReservation?: (route: Route) => boolean;
  readonly cancellation?: SendOptions<Route>['cancellation'];
  readonly done: Done;
}

interface QueuedPublish<Route> extends PublishRequest<Route> {
  readonly bytes: number;
  readonly deadline: number;
  readonly leaveBacklog: ((wasSkipped: boolean) => void) | undefined;
  /** The value of `RouteFinder.round` when the publish began. */
  readonly round: number;
  /** Undefined until a lookup has been tried, and null if it gave no route. */
  route: Route | null | undefined;
}

interface Reservation {
  readonly claim: Claim;
  readonly replicas: readonly string[];
  /** Returns true if the reservation may have expired, for example because this process was paused. */
  readonly isLate: () => boolean;
}

/** The maximum number of queued publishes covered by one reservation. */
const MAX_BATCH = 500;
/** A failed reservation is retried after a random delay of up to this time, so that competing nodes do not collide again. */
const RETRY_MS = 40;

const RESERVATION_EXPIRED = overloaded(
  'the message was not published because finding its subscribers outlasted the reservation of its idempotency key; retry with the same key',
);

export class Deduplicator<Route extends Round = Round> {
  /** The number of publishes that are waiting. */
  queued = 0;
  private bytes = 0;
  private readonly queues = new Map<string, QueuedPublish<Route>[]>();
  private attempts = 0;

  constructor(
    private readonly boot: number,
    private readonly replicas: KeyReplicas,
    readonly quorums: Quorums,
    private readonly lookups: RouteFinder<Route>,
    private readonly ports: Pick<Ports, 'clock' | 'meter' | 'random' | 'backlog'>,
    private readonly limits: Pick<Tuning, 'publishTimeoutMs' | 'lookupQueueTotal' | 'queueBytes'>,
  ) {}

  /** Returns true if a publish without a key must wait behind one with a key. */
  isBlocked(channel: string): boolean {
    return this.queued > 0 && this.queues.has(channel);
  }

  /** Returns the refusal if the publish is rejected. Otherwise returns null and calls `request.done` once. */
  publish(message: Message, request: PublishRequest<Route>): PublishRefusal | null {
    const bytes = bytesOf(message);
    if (this.queued >= this.limits.lookupQueueTotal || this.bytes >= this.limits.queueBytes)
      return overloaded(
        `${this.queued} publishes are waiting for idempotency keys to be checked, which fills this node's queue; retry later`,
      );
    this.queued++;
    this.bytes += bytes;
    // The fields are listed because an object spread with added fields is slow.
    const item: QueuedPublish<Route> = {
      key: request.key,
      hasRetryKey: request.hasRetryKey,
      stored: request.stored,
      send: request.send,
      needsNoReservation: request.needsNoReservation,
      cancellation: request.cancellation,
      done: request.done,
      bytes,
      leaveBacklog: request.stored ? undefined : this.ports.backlog?.add(message.channel, bytes),
      deadline: this.ports.clock.now() + this.limits.publishTimeoutMs,
      round: this.lookups.round,
      route: undefined,
    };
    const waiting = this.queues.get(message.channel);
    if (waiting !== undefined) waiting.push(item);
    else {
      const queue = [item];
      this.queues.set(message.channel, queue);
      this.advance(message.channel, queue);
    }
    return null;
  }

  stop(): void {
    const items = [...this.queues.values()].flatMap((queue) => this.take(queue, queue.length));
    this.queues.clear();
    for (const item of items) this.fail(item, notReady('the message was not published because the node stopped'));
  }

  private take(queue: QueuedPublish<Route>[], count: number, wereSkipped = false): QueuedPublish<Route>[] {
    const items = queue.splice(0, count);
    this.queued -= items.length;
    for (const { bytes, leaveBacklog } of items) {
      this.bytes -= bytes;
      leaveBacklog?.(wereSkipped);
    }
    return items;
  }

  /**
   * Processes the queue until it is empty or has to wait. This is a loop rather than recursion, because a single-node
   * cluster grants reservations synchronously.
   */
  private advance(channel: string, queue: QueuedPublish<Route>[]): void {
    while (queue.length > 0) {
      const isLookingUp = this.lookUp(channel, queue);
      if (isLookingUp) return;
      let returned = false;
      let completed = false;
      this.attempt(channel, queue, () => {
        completed = true;
        if (returned) this.advance(channel, queue);
      });
      returned = true;
      if (!completed) return;
    }
    if (this.queues.get(channel) === queue) this.queues.delete(channel);
  }

  /** Starts a lookup if it could save the first publish its reservation. Returns true if the queue must wait for it. */
  private lookUp(channel: string, queue: QueuedPublish<Route>[]): boolean {
    const first = queue[0];
    if (first.needsNoReservation === undefined || first.route !== undefined) return false;
    first.route = null;
    return this.lookups.find(channel, (route) => {
      if (route === null) this.expire(channel, queue);
      else this.applyRoute(queue, route);
      this.advance(channel, queue);
    });
  }

  /** Gives the route to the publishes that it covers, and ends those at the head of the queue that have no recipient. */
  private applyRoute(queue: QueuedPublish<Route>[], route: Route): void {
    for (const item of queue) if (item.round <= route.round) item.route = route;
    let count = 0;
    for (const item of queue) {
      if (item.route !== route || !item.needsNoReservation?.(route)) break;
      this.send(item);
      count++;
    }
    this.take(queue, count, true);
  }

  /** Reserves the keys at the head of the queue, all or none, so that two nodes never wait for each other's reservations. */
  private attempt(channel: string, queue: QueuedPublish<Route>[], next: () => void): void {
    const { clock, random } = this.ports;
    const { count, keys, retryKeyCount } = batchOf(queue);
    const quorum = this.quorums.choose(channel, keys.length, retryKeyCount);
    const replicas = quorum.nodes;
    const claim: Claim = { boot: this.boot, attempt: ++this.attempts, channel, keys };
    const startedAt = clock.now();
    const isLate = (): boolean => clock.now() - startedAt > KEY_RESERVATION_MS / 2;
    const decided = (verdicts: ClaimResult[] | null): void => {
      if (verdicts === null || verdicts.includes('busy') || isLate() || quorum.isOutdated?.()) {
        this.replicas.release(replicas, claim);
        this.expire(channel, queue);
        clock.after(RETRY_MS * random.fraction(), next);
        return;
      }
      const duplicates = keys.filter((_, i) => verdicts[i] !== 'granted');
      if (duplicates.length > 0) this.replicas.release(replicas, { ...claim, keys: duplicates });
      let at = 0;
      // The batch stays in the queue while it is sent, so a publish made by a callback is ordered behind it.
      for (const item of queue.slice(0, count)) {
        if (item.key === undefined) this.send(item);
        else this.resolve(item, item.key, verdicts[at++], { claim, replicas, isLate });
      }
      this.take(queue, count);
      next();
    };
    if (keys.length === 0) decided([]);
    else {
      // An application's key is often repeated at once, and would be busy until this node's earlier commit arrives.
      if (retryKeyCount < keys.length) this.replicas.flush();
      this.replicas.reserve(quorum, claim, decided);
    }
  }

  private resolve(
    item: QueuedPublish<Route>,
    key: string,
    claimResult: ClaimResult,
    { claim, replicas, isLate }: Reservation,
  ): void {
    const { meter } = this.ports;
    if (typeof claimResult === 'object') {
      meter.count('idempotency_keys_total', 1, 'duplicate');
      meter.count('publishes_total');
      item.done?.(repeatedResult(claim.channel, claimResult));
      return;
    }
    const settle = (result: PublishResult, local: DeliveredLocally = 'none'): void => {
      const recorded: KeyResult | null = isSuccess(result)
        ? { position: result.position ?? null }
        : suppressedResult(key, result.map);
      if (recorded === null) return this.replicas.release(replicas, { ...claim, keys: [key] });
      meter.count('idempotency_keys_total', 1, 'new');
      const used = { channel: claim.channel, key, position: recorded.position, suppressed: recorded.suppressed };
      if (item.hasRetryKey) this.replicas.commitRetryKey(replicas, used, local);
      else this.replicas.commit(replicas, used);
    };
    if (!item.stored) return this.route(item, isLate, settle);
    const finished = (result: PublishResult): void => {
      settle(result);
      item.done?.(result);
    };
    this.send({ ...item, done: finished });
  }

  /**
   * Sends a message without history, and settles its key as soon as it is sent or refused, because the delivery counts may
   * take much longer to arrive. The key stays reserved while the message waits for a lookup of its subscribers.
   */
  private route(
    item: QueuedPublish<Route>,
    isLate: () => boolean,
    settle: (result: PublishResult, local?: DeliveredLocally) => void,
  ): void {
    const settled = this.replicas.expectCommit();
    const cancellation = (): PublishRefusal | null => item.cancellation?.() ?? (isLate() ? RESERVATION_EXPIRED : null);
    const onRouted: SendOptions<Route>['onRouted'] = (refusal, local) => {
      settle(refusal === null ? NO_COUNTS : refusedResult(refusal), local);
      settled();
    };
    const refusal = item.send(item.done, { cancellation, onRouted, route: item.route });
    if (refusal === null) return;
    onRouted(refusal);
    this.fail(item, refusal);
  }

  private send(item: QueuedPublish<Route>): void {
    const refusal = item.send(item.done, { route: item.route });
    if (refusal !== null) this.fail(item, refusal);
  }

  /**
   * Fails the timed-out publishes that have a key. Publishes without a key are sent when they reach the head of the
   * queue.
   */
  private expire(channel: string, queue: QueuedPublish<Route>[]): void {
    const now = this.ports.clock.now();
    const firstInTime = queue.findIndex(({ key, deadline }) => key !== undefined && deadline > now);
    const count = firstInTime < 0 ? queue.length : firstInTime;
    for (const item of queue.slice(0, count)) {
      if (item.key === undefined) this.send(item);
      else {
        const nodes = this.replicas.of(channel).join(', ');
        const text = `the message was not published because its idempotency key could not be reserved on ${nodes} in time; retry with the same key`;
        this.fail(item, { reason: 'overloaded', text });
      }
    }
    this.take(queue, count);
  }

  private fail({ done }: QueuedPublish<Route>, refusal: PublishRefusal): void {
    this.ports.meter.count('idempotency_keys_total', 1, 'failed');
    done?.(refusedResult(refusal));
  }
}

function repeatedResult(channel: string, { position, suppressed }: KeyResult): PublishResult {
  if (suppressed === undefined) return { ...NO_COUNTS, kind: 'duplicate', ...(position === null ? {} : { position }) };
  const problem = `the write did not change ${channel} (${suppressed.verdict})`;
  return { ...NO_COUNTS, kind: 'refused', reason: 'conflict', problem, map: suppressed };
}

/** Returns the longest prefix of the queue in which no key occurs twice. */
function batchOf<Route>(queue: readonly QueuedPublish<Route>[]): {
  count: number;
  keys: string[];
  retryKeyCount: number;
} {
  const keys = new Set<string>();
  let count = 0;
  let retryKeyCount = 0;
  for (const { key, hasRetryKey } of queue) {
    if (count === MAX_BATCH || (key !== undefined && keys.has(key))) break;
    if (key !== undefined) keys.add(key);
    if (hasRetryKey) retryKeyCount++;
    count++;
  }
  return { count, keys: [...keys], retryKeyCount };
}
