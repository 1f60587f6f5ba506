/**
 * Holds a publish with an idempotency key until the key is reserved (key-replicas.ts), and drops it if an earlier
 * publish had the same key. This node's later publishes to the same channel wait behind it, which preserves their
 * order.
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

interface SendCallbacks {
  /** See `PublishOptions.cancellation`. */
  readonly cancellation: () => PublishRefusal | null;
  /** Called once unless `send` returns a refusal: with null when the message is sent, or with a later refusal. */
  readonly onRouted: (refusal: PublishRefusal | null, local?: DeliveredLocally) => void;
}

export interface PublishRequest {
  readonly key: string | undefined;
  /** True if `key` is a retry key and the channel has no history. */
  readonly hasRetryKey?: boolean;
  /** True if the message is stored in a history, so that its result has a position. */
  readonly stored: boolean;
  /** Publishes the message without deduplication. Returns the refusal, or null. */
  readonly send: (done: Done, callbacks?: SendCallbacks) => PublishRefusal | null;
  readonly cancellation?: SendCallbacks['cancellation'];
  readonly done: Done;
}

interface QueuedPublish extends PublishRequest {
  readonly bytes: number;
  readonly deadline: number;
  readonly leaveBacklog: (() => void) | undefined;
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

export class Deduplicator {
  /** The number of publishes that are waiting. */
  queued = 0;
  private bytes = 0;
  private readonly queues = new Map<string, QueuedPublish[]>();
  private attempts = 0;

  constructor(
    private readonly boot: number,
    private readonly replicas: KeyReplicas,
    readonly quorums: Quorums,
    private readonly ports: Pick<Ports, 'clock' | 'meter' | 'random' | 'backlog'>,
    private readonly limits: Pick<Tuning, 'publishTimeoutMs' | 'lookupQueueTotal' | 'queueBytes'>,
  ) {}

  /** Returns true if a publish without a key must wait behind one with a key. */
  isBlocked(channel: string): boolean {
    return this.queued > 0 && this.queues.has(channel);
  }

  /** Returns the refusal if the publish is rejected. Otherwise returns null and calls `request.done` once. */
  publish(message: Message, request: PublishRequest): PublishRefusal | null {
    const bytes = bytesOf(message);
    if (this.queued >= this.limits.lookupQueueTotal || this.bytes >= this.limits.queueBytes)
      return overloaded(
        `${this.queued} publishes are waiting for idempotency keys to be checked, which fills this node's queue; retry later`,
      );
    this.queued++;
    this.bytes += bytes;
    const leaveBacklog = request.stored ? undefined : this.ports.backlog?.add(message.channel, bytes);
    const item = { ...request, bytes, leaveBacklog, deadline: this.ports.clock.now() + this.limits.publishTimeoutMs };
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

  private take(queue: QueuedPublish[], count: number): QueuedPublish[] {
    const items = queue.splice(0, count);
    this.queued -= items.length;
    for (const { bytes, leaveBacklog } of items) {
      this.bytes -= bytes;
      leaveBacklog?.();
    }
    return items;
  }

  /**
   * Processes the queue until it is empty or has to wait. This is a loop rather than recursion, because a single-node
   * cluster grants reservations synchronously.
   */
  private advance(channel: string, queue: QueuedPublish[]): void {
    while (queue.length > 0) {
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

  /** Reserves the keys at the head of the queue, all or none, so that two nodes never wait for each other's reservations. */
  private attempt(channel: string, queue: QueuedPublish[], next: () => void): void {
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
      this.replicas.release(replicas, { ...claim, keys: duplicates });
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
    item: QueuedPublish,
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
      const recorded = isSuccess(result) ? { position: result.position ?? null } : suppressedResult(key, result.map);
      if (recorded === null) return this.replicas.release(replicas, { ...claim, keys: [key] });
      meter.count('idempotency_keys_total', 1, 'new');
      const used = { channel: claim.channel, key, ...recorded };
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
    item: QueuedPublish,
    isLate: () => boolean,
    settle: (result: PublishResult, local?: DeliveredLocally) => void,
  ): void {
    const settled = this.replicas.expectCommit();
    const cancellation = (): PublishRefusal | null => item.cancellation?.() ?? (isLate() ? RESERVATION_EXPIRED : null);
    const onRouted: SendCallbacks['onRouted'] = (refusal, local) => {
      settle(refusal === null ? NO_COUNTS : refusedResult(refusal), local);
      settled();
    };
    const refusal = item.send(item.done, { cancellation, onRouted });
    if (refusal === null) return;
    onRouted(refusal);
    this.fail(item, refusal);
  }

  private send(item: QueuedPublish): void {
    const refusal = item.send(item.done);
    if (refusal !== null) this.fail(item, refusal);
  }

  /**
   * Fails the timed-out publishes that have a key. Publishes without a key are sent when they reach the head of the
   * queue.
   */
  private expire(channel: string, queue: QueuedPublish[]): void {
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

  private fail({ done }: QueuedPublish, refusal: PublishRefusal): void {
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
function batchOf(queue: readonly QueuedPublish[]): { count: number; keys: string[]; retryKeyCount: number } {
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
