/**
 * The oracle's record of channels with history: the message at each position, the accepted publishes, and what each
 * reconnecting client has received. Some violations are reported immediately and the rest after convergence.
 */
import type { Message, Position, PublishResult, RecoveryResult } from '../../core/message.js';
import type { Trace } from '../trace.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER, type SimSubscriber, type Subscription } from './delivery-model.js';

/** A message that was committed on all replicas. */
interface Accepted {
  readonly id: number;
  readonly channel: string;
  readonly requestedAt: Moment;
  readonly position: Position;
  readonly node: SimNode;
  /** True if the workload published the message only once. */
  readonly once: boolean;
  /** The delivery count that was reported to the publisher. */
  readonly success: number;
  readonly time: number;
  readonly doneAt: Moment;
  /**
   * The number of earlier subscribers that had received the message when the result arrived. 0 if the result was
   * incomplete.
   */
  readonly awaited: number;
}

/**
 * The deduplication windows, in entries, for messages with an idempotency key and for messages that were published
 * once.
 */
export interface DedupWindows {
  readonly key: number;
  readonly once: number;
}

/** A recovery that failed because the client's epoch was unknown. */
interface RejectedPosition {
  readonly client: string;
  readonly channel: string;
  readonly position: Position;
  /**
   * The start of the client's gap-free sequence of messages. No later than the moment at which it reached this
   * position.
   */
  readonly since: Moment;
  readonly at: Moment;
}

/** An upper bound on how long messages are buffered behind an offset gap. */
const MAX_BUFFERED_MS = 1000;

/** A client of one channel that reconnects to any node and resumes from its position. */
export class ReconnectingClient {
  /** The subscriber of the current connection. */
  subscriber: SimSubscriber | null = null;
  subscription: Subscription | null = null;
  /** The position of the last message or subscribe result. Null before the first. */
  position: Position | null = null;
  /** The moment since which the client has been assured of a gap-free sequence, or null if it has not. */
  since: Moment | null = null;
  /** The offset at which that sequence starts. */
  from = 0;
  readonly got = new Map<number, number>();
  recovered = 0;
  lost = 0;

  constructor(
    readonly name: string,
    readonly channel: string,
  ) {}
}

function addTo(counts: Map<string, number>, name: string, count: number): void {
  counts.set(name, (counts.get(name) ?? 0) + count);
}

export const nameOf = (channel: string, { epoch, offset }: Position): string => `${channel} ${epoch}:${offset}`;

export class HistoryModel {
  /**
   * For each position, the number of clients that received the message, and how many of them had subscribed before it
   * was published.
   */
  private readonly deliveryCounts = new Map<string, number>();
  private readonly awaited = new Map<string, number>();
  /** For each channel, the times at which clients disconnected or were notified of a gap. */
  private readonly left = new Map<string, number[]>();
  readonly accepted: Accepted[] = [];
  readonly clients: ReconnectingClient[] = [];
  recovered = 0;
  notRecovered = 0;
  readonly rejectedPositions: RejectedPosition[] = [];
  failed = 0;
  /** The message ID for each channel and position. */
  private readonly at = new Map<string, number>();
  /** Indexed by message ID. */
  private readonly publishedAt: Moment[] = [];
  /** The IDs of the messages that the workload does not retry. */
  private readonly once = new Set<number>();
  /** For each message ID, the earlier pattern subscriptions that have not received the message. */
  private readonly missing: Set<Subscription>[] = [];
  /** Records the node's view before a rejection, which may occur in the same turn as the view change that causes it. */
  observeView: (node: SimNode) => void = () => {};

  constructor(
    private readonly oracle: DeliveryModel,
    private readonly trace: Trace,
    private readonly now: () => number,
    private readonly windows: DedupWindows,
  ) {}

  newMessage(channel: string, once: boolean): number {
    if (once) this.once.add(this.publishedAt.length);
    this.missing.push(new Set(this.oracle.expectedByPattern(channel)));
    return this.publishedAt.push(this.oracle.moment()) - 1;
  }
  isMessage(id: number): boolean {
    return id < this.publishedAt.length;
  }

  note(node: SimNode, text: () => string, channel: string): void {
    if (this.trace.recording) this.trace.note(this.now(), node.name, text(), channel);
  }

  /** Records the result of a publish that started at `requestedAt`. */
  result(node: SimNode, id: number, channel: string, requestedAt: Moment, once: boolean, result: PublishResult): void {
    this.trace.mix(id);
    this.trace.mix(result.position?.offset ?? 0);
    this.note(node, () => `result of h#${id}: ${JSON.stringify(result)}`, channel);
    if (result.problem !== undefined) {
      this.failed++;
      return;
    }
    if (result.position === undefined)
      return this.oracle.reportViolation(
        'acknowledged publishes have a position',
        `h#${id} was acknowledged without a position`,
        channel,
      );
    this.place(id, channel, result.position);
    if (result.known) return;
    const { position, success, unconfirmed } = result;
    const awaited = unconfirmed.length === 0 ? (this.awaited.get(nameOf(channel, position)) ?? 0) : 0;
    const when = { requestedAt, doneAt: this.oracle.moment(), time: this.now() };
    this.accepted.push({ id, channel, position, node, once, success, awaited, ...when });
  }

  /** Records the message at a position and checks that no other message has the same position. */
  place(id: number, channel: string, position: Position): void {
    const key = nameOf(channel, position);
    const known = this.at.get(key);
    if (known === undefined) this.at.set(key, id);
    else if (known !== id)
      this.oracle.reportViolation('unique positions', `${key} is both h#${known} and h#${id}`, channel);
  }

  // ── Clients ──

  subscribed(
    client: ReconnectingClient,
    node: SimNode,
    history: RecoveryResult | undefined,
    requested: Position | null,
  ): void {
    if (history === undefined || history.position === null) return this.resetClient(client, null);
    const { recovered, replay, position, reason } = history;
    this.note(
      node,
      () =>
        `${client.name} since ${requested?.epoch}:${requested?.offset}: recovered ${recovered} ${reason ?? ''} ${replay.length} replayed, at ${position.epoch}:${position.offset}`,
      client.channel,
    );
    if (requested !== null && recovered === null)
      this.oracle.reportViolation(
        'recovery result is reported',
        `${client.name} subscribed with a position but received no recovery result`,
        client.channel,
      );
    if (!recovered) {
      if (recovered === false) {
        this.notRecovered++;
        if (reason === 'held_too_much')
          this.oracle.reportViolation(
            'replay size is unlimited',
            `${client.name} failed to recover with held_too_much`,
            client.channel,
          );
        if (reason === 'unknown_epoch') this.recordRejection(client, node, requested!);
      }
      return this.resetClient(client, position);
    }
    this.recovered++;
    this.replayed(client, node, replay);
    if (client.position!.offset !== position.offset)
      this.oracle.reportViolation(
        'replay reaches the reported position',
        `${client.name} is at offset ${client.position!.offset} after its replay, but the result reported ${position.offset}`,
        client.channel,
      );
    client.position = position;
  }

  /** Records missed messages that a client received, either as a streamed page or with the subscribe result. */
  replayed(client: ReconnectingClient, node: SimNode, messages: readonly Message[]): void {
    for (const message of messages) {
      this.countDeliveries(message, 1);
      this.got(client, node, message);
    }
  }

  /** Returns the moment at which the accepted publish at this position was requested. */
  requestedAt(channel: string, { epoch, offset }: Position): Moment | undefined {
    return this.accepted.find(
      (one) => one.channel === channel && one.position.epoch === epoch && one.position.offset === offset,
    )?.requestedAt;
  }

  private recordRejection({ name, channel, since }: ReconnectingClient, node: SimNode, position: Position): void {
    this.observeView(node);
    this.rejectedPositions.push({ client: name, channel, position, since: since ?? 0, at: this.oracle.moment() });
  }

  /** Restarts the client's sequence at `position`. */
  resetClient(client: ReconnectingClient, position: Position | null): void {
    client.position = position;
    client.since = position === null ? null : this.oracle.moment();
    client.from = position?.offset ?? 0;
    client.got.clear();
  }

  countDeliveries({ channel, position }: Message, clients: number): void {
    addTo(this.deliveryCounts, nameOf(channel, position!), clients);
  }

  /**
   * Records that the client disconnected or was notified of a gap. It will not receive messages that are buffered
   * behind an offset gap.
   */
  recordInterruption({ channel }: ReconnectingClient): void {
    const left = this.left.get(channel);
    if (left) left.push(this.now());
    else this.left.set(channel, [this.now()]);
  }

  /** Records a live or replayed message that the client received. */
  got(client: ReconnectingClient, node: SimNode, message: Message): void {
    const id = new DataView(message.data.buffer, message.data.byteOffset).getUint32(0);
    const position = message.position!;
    const { channel, name } = client;
    this.trace.mix(id);
    this.trace.mix(position.offset);
    this.note(node, () => `${name} receives h#${id} at ${position.epoch}:${position.offset}`, channel);
    this.place(id, channel, position);
    if ((client.subscription?.ackedAt ?? NEVER) < this.publishedAt[id])
      addTo(this.awaited, nameOf(channel, position), 1);
    const before = client.position;
    if (before !== null && position.offset !== before.offset + 1)
      this.oracle.reportViolation(
        'contiguous offsets',
        `${name} received ${position.epoch}:${position.offset} after ${before.epoch}:${before.offset}`,
        channel,
      );
    const earlier = client.got.get(id);
    if (earlier !== undefined && position.offset - earlier < this.windows[this.once.has(id) ? 'once' : 'key'])
      this.oracle.reportViolation(
        'deduplication',
        `${name} received h#${id} at offsets ${earlier} and ${position.offset}`,
        channel,
      );
    if (before === null) client.since = this.oracle.moment();
    client.position = position;
    client.got.set(id, position.offset);
  }

  gotByPattern(id: number, pattern: string, subscriber: SimSubscriber): void {
    this.missing[id]?.delete(subscriber.subscriptions.get(pattern)!);
  }

  /** Records a gap on the channel, which invalidates the positions of the node's clients. */
  gap(node: SimNode, channel: string): void {
    for (const client of this.clients) {
      if (client.subscriber?.node !== node || client.channel !== channel || client.subscription === null) continue;
      this.recordInterruption(client);
      this.resetClient(client, null);
    }
  }

  // ── Checks after convergence ──

  /** Checks that the messages that one node published to one channel are stored in publish order. */
  private checkOrder(excused: (from: Moment) => boolean): void {
    const last = new Map<string, Accepted>();
    for (const one of this.accepted.filter(({ once }) => once).sort((a, b) => a.id - b.id)) {
      // If all replicas are lost, the stream restarts at offset 1 in a new epoch.
      const route = `${one.node.index} ${one.channel} ${one.position.epoch}`;
      const before = last.get(route);
      last.set(route, one);
      if (before === undefined || before.position.offset < one.position.offset || excused(before.requestedAt)) continue;
      const text = `h#${one.id} is at offset ${one.position.offset}, but the earlier h#${before.id} from ${one.node.name} is at ${before.position.offset}`;
      this.oracle.reportViolation('order', text, one.channel);
    }
  }

  /**
   * Checks the reported delivery counts. A counted client must have received the message, live or replayed, unless it
   * disconnected or saw a gap during a backfill. A client that received the message must be counted, unless its node
   * was declared dead and read the message later.
   */
  private checkCounts(excused: (from: Moment, to: Moment) => boolean): void {
    for (const { id, channel, position, success, awaited, requestedAt, doneAt, time } of this.accepted) {
      if (success < awaited && !excused(requestedAt, doneAt))
        this.oracle.reportViolation(
          'complete counts are exact',
          `h#${id} reported ${success} deliveries, but ${awaited} clients had received it`,
          channel,
        );
      const got = this.deliveryCounts.get(nameOf(channel, position)) ?? 0;
      const left = this.left.get(channel)?.filter((at) => Math.abs(at - time) < MAX_BUFFERED_MS).length ?? 0;
      if (success > got + left)
        this.oracle.reportViolation(
          'success is a lower bound',
          `h#${id} reported ${success} deliveries, actual count is ${got}`,
          channel,
        );
    }
  }

  /** Checks that pattern subscribers received every accepted message. Applies only to graceful runs. */
  checkPatterns(): void {
    for (const { id, channel, position } of this.accepted) {
      const missed = [...this.missing[id]].find(({ endedAt }) => endedAt === NEVER);
      if (missed === undefined) continue;
      const text = `h#${id}, accepted at ${position.epoch}:${position.offset}, was not delivered to ${missed.subscriber.id} through pattern ${missed.channel}`;
      this.oracle.reportViolation('no loss in graceful runs', text, channel);
    }
  }

  /**
   * Checks order and counts, and that recovered clients have every message. `excused` returns true if the cluster was
   * split in an interval.
   */
  checkFinal(excused: (from: Moment, to: Moment) => boolean): void {
    const now = this.oracle.moment();
    this.checkOrder((from) => excused(from, now));
    this.checkCounts(excused);
    for (const client of this.clients) {
      if (client.since === null || client.subscription === null) continue;
      for (const { id, channel, requestedAt, position } of this.accepted) {
        if (channel !== client.channel || requestedAt < client.since || client.got.has(id)) continue;
        if (excused(client.since, now)) continue;
        this.oracle.reportViolation(
          'recovered clients have every message',
          `${client.name} was reported complete since moment ${client.since} but lacks h#${id}, accepted at ${position.epoch}:${position.offset}`,
          channel,
        );
      }
    }
  }
}
