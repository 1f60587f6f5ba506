/**
 * Delivers the channels of `clients.latestOnly`. A message can wait in two places, and a later one replaces it in both: in
 * its channel's gate until the interval ends (gate.ts), and then in the backlog of each slow client (backlog.ts).
 */
import { isExcluded } from '../../core/message/exclusion.js';
import { bytesOf, type Message, replacing } from '../../core/message/message.js';
import type { ChannelSubscribers, Clock, Delivered, Meter, Subscriber } from '../../core/ports.js';
import type { HeapBudget } from '../../flow-control/heap-budget.js';
import type { BufferedConnection, SharedBudget } from '../../flow-control/outbound-budget.js';
import type { WriteBatcher } from '../write-batcher.js';
import { Audience, type Client, skipsMessages } from './audience.js';
import { Backlog, type BacklogHost, retainedMessage } from './backlog.js';
import { BacklogMemory } from './backlog-memory.js';
import { EXCEPTION_BYTES, type Exceptions, GATE_BYTES, Gate } from './gate.js';
import { IntervalTimers } from './interval-timers.js';
import { LatestOnlyRules, type ReadRules } from './rules.js';

export interface LatestOnlyDeps {
  readonly rules: ReadRules;
  readonly clock: Clock;
  readonly batcher: WriteBatcher;
  readonly meter: Meter;
  readonly budget: SharedBudget;
  readonly requests: HeapBudget;
  connection(id: string): Subscriber | undefined;
  channelsOf(subscriber: Subscriber): Iterable<string>;
  /** Sends the message at once to the subscribers that are not in `except`. */
  send(local: ChannelSubscribers, message: Message, except?: ReadonlySet<Subscriber>): Delivered;
}

const NOBODY: Delivered = { success: 0, fail: 0 };
/** Intervals end early if their gates would take more of the heap than this multiple of the budget for waiting requests. */
const MAX_GATE_BUDGETS = 2;

export class LatestOnlyDelivery implements BacklogHost, BufferedConnection {
  readonly timers: IntervalTimers;
  readonly backlogs = new Set<Backlog>();
  readonly memory: BacklogMemory;
  private readonly rules: LatestOnlyRules;
  /** By channel or pattern name. */
  private readonly audiences = new Map<string, Audience>();
  private gateCount = 0;
  private isEvicting = false;

  constructor(private readonly deps: LatestOnlyDeps) {
    this.rules = new LatestOnlyRules(deps.rules);
    this.memory = new BacklogMemory(deps.requests, this.backlogs);
    this.timers = new IntervalTimers(deps.clock, deps.batcher);
    deps.budget.track(() => [this, ...this.backlogs]);
  }

  /** Returns null if no rule matches the channel. */
  intervalOf(channel: string): number | null {
    if (this.rules.refresh()) {
      // Under the new rules, a message could overtake one that is still waiting.
      this.endAllIntervals();
      for (const backlog of [...this.backlogs]) backlog.flush();
    }
    return this.rules.intervalOf(channel);
  }

  /** A message that waits counts as delivered, because the client receives it or a later one. */
  deliver(local: ChannelSubscribers, message: Message, intervalMs: number): Delivered {
    const audience = this.audiences.get(local.channel);
    const gate = audience?.gates.get(message.channel);
    if (gate !== undefined) return this.hold(audience!, gate, message);
    if (intervalMs > 0 && local.subscribers.size > 0) this.startInterval(local, message.channel, intervalMs);
    return this.sendShared(local, message, intervalMs, 'everyone');
  }

  private hold(audience: Audience, gate: Gate, message: Message): Delivered {
    const { local, others } = audience;
    const latest = replacing(gate.latest, retainedMessage(message));
    const hiddenFrom = audience.rejecting(latest);
    const excluded = message.exclude === undefined ? undefined : this.deps.connection(message.exclude);
    if (excluded !== undefined && local.subscribers.has(excluded) && !others.has(excluded)) hiddenFrom.add(excluded);
    const clientCount = local.subscribers.size - others.size;
    this.countSkipped(gate.replace(latest, clientCount, hiddenFrom));
    this.deps.budget.recordWrite(bytesOf(latest) + hiddenFrom.size * EXCEPTION_BYTES);
    // An eviction waits for the end of the tick, and the gates must not grow until then.
    if (this.isEvicting) this.release(local, gate);
    const { success, fail } = others.size === 0 ? NOBODY : this.deps.send(subsetOf(local.channel, others), message);
    return { success: success + clientCount - hiddenFrom.size, fail };
  }

  private startInterval(local: ChannelSubscribers, channel: string, intervalMs: number): void {
    const audience = this.audiences.get(local.channel) ?? new Audience(local);
    const gate = new Gate(intervalMs, audience.arrivals);
    this.audiences.set(local.channel, audience);
    audience.gates.set(channel, gate);
    const endInterval = (): void => {
      if (gate.latest === null) return this.removeGate(audience, channel);
      gate.cancelTimer = this.timers.after(intervalMs, endInterval);
      this.release(local, gate);
    };
    gate.cancelTimer = this.timers.after(intervalMs, endInterval);
    this.deps.budget.recordWrite(GATE_BYTES);
    this.gateCount++;
    if (this.gateCount * GATE_BYTES > MAX_GATE_BUDGETS * this.deps.requests.maxBytes) this.evict();
  }

  private removeGate({ gates, local }: Audience, channel: string): void {
    gates.get(channel)?.cancelTimer?.();
    if (gates.has(channel)) this.gateCount--;
    gates.delete(channel);
    if (gates.size === 0) this.audiences.delete(local.channel);
  }

  private release(local: ChannelSubscribers, gate: Gate): void {
    const { latest, intervalMs } = gate;
    const exceptions = gate.allExceptions();
    gate.clear();
    if (latest !== null) this.sendShared(local, latest, intervalMs, 'clients', exceptions);
  }

  /** Sends one message through the shared fan-out, except to the clients that are slow or that have their own. */
  private sendShared(
    local: ChannelSubscribers,
    message: Message,
    intervalMs: number,
    to: 'everyone' | 'clients',
    exceptions: Exceptions | null = null,
  ): Delivered {
    const name = local.channel;
    const except = new Set<Subscriber>();
    let waiting = 0;
    for (const subscriber of local.subscribers) {
      if (!skipsMessages(subscriber, name)) {
        if (to === 'clients') except.add(subscriber);
        continue;
      }
      const own = exceptions?.get(subscriber);
      if (own !== undefined) {
        except.add(subscriber);
        if (own !== null && this.admit(subscriber, name, own, intervalMs)) this.sendTo(subscriber, name, own);
      } else if (!this.admit(subscriber, name, message, intervalMs)) {
        except.add(subscriber);
        waiting++;
      }
    }
    if (except.size === local.subscribers.size) return { success: waiting, fail: 0 };
    const { success, fail } = this.deps.send(local, message, except);
    return { success: success + waiting, fail };
  }

  /** Returns false if the client's backlog has taken the message. The fan-out itself omits a message that is not for the client. */
  private admit(client: Client, name: string, message: Message, intervalMs: number): boolean {
    if (client.backlog === null && !Backlog.isUsefulFor(client)) return true;
    if (!client.isOpen || isExcluded(client, message) || !client.accepts(message, name)) return true;
    client.backlog ??= new Backlog(client, this);
    return client.backlog.admit(name, message, intervalMs);
  }

  sendTo(client: Client, name: string, message: Message): void {
    this.deps.send(subsetOf(name, new Set([client])), message);
  }

  hasWaiting(client: Client, name: string, channel: string): boolean {
    return (this.audiences.get(name)?.gates.get(channel)?.messageFor(client) ?? null) !== null;
  }

  countSkipped(count: number): void {
    if (count > 0) this.deps.meter.count('latest_only_skipped_total', count);
  }

  joined(local: ChannelSubscribers, subscriber: Subscriber): void {
    const audience = this.audiences.get(local.channel);
    if (audience === undefined) return;
    audience.subscribersChanged();
    // The waiting message is no newer than the one that a new client got from history.
    if (skipsMessages(subscriber, local.channel)) audience.arrivals.add(subscriber);
  }

  /** Sends the client its waiting messages. They were counted as delivered, and a change of format also ends a subscription. */
  left(local: ChannelSubscribers, subscriber: Subscriber): void {
    const name = local.channel;
    const audience = this.audiences.get(name);
    if (audience === undefined && this.backlogs.size === 0) return;
    const waiting = audience?.waitingFor(subscriber) ?? [];
    audience?.forget(subscriber);
    if (audience !== undefined && local.subscribers.size === 0)
      for (const channel of audience.gates.keys()) this.removeGate(audience, channel);
    if (!skipsMessages(subscriber, name)) return;
    subscriber.backlog?.flush(name);
    for (const message of waiting) if (subscriber.isOpen) this.sendTo(subscriber, name, message);
  }

  /** Sends all the messages that wait for a client that is about to be closed. */
  sendWaiting(client: Subscriber): void {
    if (this.audiences.size === 0 && this.backlogs.size === 0) return;
    for (const name of this.deps.channelsOf(client)) {
      if (!skipsMessages(client, name)) continue;
      client.backlog?.flush(name);
      const audience = this.audiences.get(name);
      if (!audience?.local.subscribers.has(client)) continue;
      const waiting = audience.waitingFor(client);
      // Like a new subscriber, the client must not receive these messages when their intervals end.
      audience.arrivals.add(client);
      for (const message of waiting) if (client.isOpen) this.sendTo(client, name, message);
    }
  }

  private endAllIntervals(): void {
    for (const audience of [...this.audiences.values()]) {
      for (const [channel, gate] of [...audience.gates]) {
        this.removeGate(audience, channel);
        this.release(audience.local, gate);
      }
    }
  }

  /** The memory of all gates, which count toward the node-wide budget as one connection. */
  get socketBufferedBytes(): number {
    let sum = 0;
    for (const { gates } of this.audiences.values()) for (const gate of gates.values()) sum += gate.bytes;
    return sum;
  }

  /** Frees the gates by sending their messages early. The budget calls this during a delivery, so the sends are deferred. */
  evict(): void {
    if (this.isEvicting) return;
    this.isEvicting = true;
    this.deps.batcher.atEnd(() => {
      this.endAllIntervals();
      this.isEvicting = false;
    });
  }
}

const subsetOf = (channel: string, subscribers: ReadonlySet<Subscriber>): ChannelSubscribers => ({
  channel,
  subscribers,
  fanoutState: null,
});
