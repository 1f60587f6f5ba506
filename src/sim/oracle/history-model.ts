/**
 * The oracle's book of channels with history (docs/history.md "What the simulator checks"): which message has which position, which were
 * accepted, and what every client that moves about has got. Broken promises that show at once are noted here, the others at rest.
 */
import type { Message, Position, PublishResult, RecoveryResult } from '../../core/message.js';
import type { Trace } from '../trace.js';
import type { SimNode } from '../world/sim-node.js';
import { type DeliveryModel, type Moment, NEVER, type SimSubscriber, type Subscription } from './delivery-model.js';

/** A message that was accepted: all keepers had it. */
interface Accepted {
  readonly id: number;
  readonly channel: string;
  readonly askedAt: Moment;
  readonly position: Position;
  readonly node: SimNode;
  /** It was published once. */
  readonly once: boolean;
  /** Clients that got it, as its publisher was told, and when. */
  readonly success: number;
  readonly time: number;
  readonly doneAt: Moment;
  /** How many of those that were there before had it by then; 0 where the publisher was told that not all is known. */
  readonly awaited: number;
}

/** Within so many entries nothing comes twice that has the same key, or that was published once. */
export interface Windows {
  readonly key: number;
  readonly once: number;
}

/** A client was told that nobody knows its position. */
interface Denied {
  readonly roamer: string;
  readonly channel: string;
  readonly position: Position;
  /** Since when it got messages without a gap, at the latest since it has that position. */
  readonly since: Moment;
  readonly at: Moment;
}

/** Messages behind a hole are held for less. */
const HELD_MS = 1000;

/** A client of one channel that comes back with its position, on any node. */
export class ReconnectingClient {
  /** Of the connection that it has now. */
  subscriber: SimSubscriber | null = null;
  subscription: Subscription | null = null;
  /** Of the last message, or of the subscribe; null before the first. */
  position: Position | null = null;
  /** Since when it has got everything, as it was told; null: not yet. */
  since: Moment | null = null;
  /** Offsets from here on are its own since then. */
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

export class HistoryLedger {
  /** To how many clients the message at each position was handed, and to how many of them that were there before it was published. */
  private readonly handed = new Map<string, number>();
  private readonly awaited = new Map<string, number>();
  /** When clients left or were told of a gap, by channel. */
  private readonly left = new Map<string, number[]>();
  readonly accepted: Accepted[] = [];
  readonly roamers: ReconnectingClient[] = [];
  recovered = 0;
  notRecovered = 0;
  readonly denied: Denied[] = [];
  failed = 0;
  /** Id at each position, by channel. */
  private readonly at = new Map<string, number>();
  /** By id. */
  private readonly publishedAt: Moment[] = [];
  /** Those that nobody but the mesh itself tries again. */
  private readonly once = new Set<number>();
  /** And the subscriptions to patterns that were there before and have not got it. */
  private readonly missing: Set<Subscription>[] = [];

  constructor(
    private readonly ledger: DeliveryModel,
    private readonly trace: Trace,
    private readonly now: () => number,
    private readonly windows: Windows,
  ) {}

  newMessage(channel: string, once: boolean): number {
    if (once) this.once.add(this.publishedAt.length);
    this.missing.push(new Set(this.ledger.expectedByPattern(channel)));
    return this.publishedAt.push(this.ledger.moment()) - 1;
  }
  isMessage(id: number): boolean {
    return id < this.publishedAt.length;
  }

  note(node: SimNode, text: () => string, channel: string): void {
    if (this.trace.recording) this.trace.note(this.now(), node.name, text(), channel);
  }

  /** `askedAt`: when its publish began. */
  result(node: SimNode, id: number, channel: string, askedAt: Moment, once: boolean, result: PublishResult): void {
    this.trace.mix(id);
    this.trace.mix(result.position?.offset ?? 0);
    this.note(node, () => `result of h#${id}: ${JSON.stringify(result)}`, channel);
    if (result.problem !== undefined) {
      this.failed++;
      return;
    }
    if (result.position === undefined)
      return this.ledger.breach('a position or an error', `h#${id} was acknowledged without a position`, channel);
    this.place(id, channel, result.position);
    if (result.known) return;
    const { position, success, unconfirmed } = result;
    const awaited = unconfirmed.length === 0 ? (this.awaited.get(nameOf(channel, position)) ?? 0) : 0;
    const when = { askedAt, doneAt: this.ledger.moment(), time: this.now() };
    this.accepted.push({ id, channel, position, node, once, success, awaited, ...when });
  }

  /** A position has one message. */
  place(id: number, channel: string, position: Position): void {
    const key = nameOf(channel, position);
    const known = this.at.get(key);
    if (known === undefined) this.at.set(key, id);
    else if (known !== id)
      this.ledger.breach('a position one message', `${key} is both h#${known} and h#${id}`, channel);
  }

  // ── clients ──

  subscribed(
    roamer: ReconnectingClient,
    node: SimNode,
    history: RecoveryResult | undefined,
    asked: Position | null,
  ): void {
    if (history === undefined || history.position === null) return this.forget(roamer, null);
    const { recovered, replay, position, reason } = history;
    this.note(
      node,
      () =>
        `${roamer.name} since ${asked?.epoch}:${asked?.offset}: recovered ${recovered} ${reason ?? ''} ${replay.length} replayed, at ${position.epoch}:${position.offset}`,
      roamer.channel,
    );
    if (asked !== null && recovered === null)
      this.ledger.breach('an answer about the position', `${roamer.name} got none`, roamer.channel);
    if (!recovered) {
      if (recovered === false) {
        this.notRecovered++;
        if (reason === 'held_too_much')
          this.ledger.breach('a replay has no size limit', `${roamer.name} was told held_too_much`, roamer.channel);
        if (reason === 'unknown_epoch') this.deny(roamer, asked!);
      }
      return this.forget(roamer, position);
    }
    this.recovered++;
    this.replayed(roamer, node, replay);
    if (roamer.position!.offset !== position.offset)
      this.ledger.breach(
        'replay up to the position',
        `${roamer.name} is at ${roamer.position!.offset} after its replay, the answer said ${position.offset}`,
        roamer.channel,
      );
    roamer.position = position;
  }

  /** Records missed messages that a client received, either as a streamed page or with the subscribe result. */
  replayed(roamer: ReconnectingClient, node: SimNode, messages: readonly Message[]): void {
    for (const message of messages) {
      this.handedTo(message, 1);
      this.got(roamer, node, message);
    }
  }

  private deny({ name, channel, since }: ReconnectingClient, position: Position): void {
    this.denied.push({ roamer: name, channel, position, since: since ?? 0, at: this.ledger.moment() });
  }

  /** It begins anew, from there on. */
  forget(roamer: ReconnectingClient, position: Position | null): void {
    roamer.position = position;
    roamer.since = position === null ? null : this.ledger.moment();
    roamer.from = position?.offset ?? 0;
    roamer.got.clear();
  }

  handedTo({ channel, position }: Message, clients: number): void {
    addTo(this.handed, nameOf(channel, position!), clients);
  }

  /** Its connection is over, or it was told that messages were missed: it does not get what waits for a hole to be filled. */
  gone({ channel }: ReconnectingClient): void {
    const left = this.left.get(channel);
    if (left) left.push(this.now());
    else this.left.set(channel, [this.now()]);
  }

  /** A message came to that client, live or replayed. */
  got(roamer: ReconnectingClient, node: SimNode, message: Message): void {
    const id = new DataView(message.data.buffer, message.data.byteOffset).getUint32(0);
    const position = message.position!;
    const { channel, name } = roamer;
    this.trace.mix(id);
    this.trace.mix(position.offset);
    this.note(node, () => `${name} gets h#${id} at ${position.epoch}:${position.offset}`, channel);
    this.place(id, channel, position);
    if ((roamer.subscription?.ackedAt ?? NEVER) < this.publishedAt[id])
      addTo(this.awaited, nameOf(channel, position), 1);
    const before = roamer.position;
    if (before !== null && position.offset !== before.offset + 1)
      this.ledger.breach(
        'offsets rise without holes',
        `${name} got ${position.epoch}:${position.offset} after ${before.epoch}:${before.offset}`,
        channel,
      );
    const earlier = roamer.got.get(id);
    if (earlier !== undefined && position.offset - earlier < this.windows[this.once.has(id) ? 'once' : 'key'])
      this.ledger.breach('a key once', `${name} got h#${id} at ${earlier} and at ${position.offset}`, channel);
    if (before === null) roamer.since = this.ledger.moment();
    roamer.position = position;
    roamer.got.set(id, position.offset);
  }

  gotByPattern(id: number, pattern: string, subscriber: SimSubscriber): void {
    this.missing[id]?.delete(subscriber.subscriptions.get(pattern)!);
  }

  /** The node told that messages were missed on that channel: the client must not rely on what it has. */
  gap(node: SimNode, channel: string): void {
    for (const roamer of this.roamers) {
      if (roamer.subscriber?.node !== node || roamer.channel !== channel || roamer.subscription === null) continue;
      this.gone(roamer);
      this.forget(roamer, null);
    }
  }

  // ── at rest ──

  /** What one node published on one channel stands in that order. */
  private judgeOrder(excused: (from: Moment) => boolean): void {
    const last = new Map<string, Accepted>();
    for (const one of this.accepted.filter(({ once }) => once).sort((a, b) => a.id - b.id)) {
      // Where all keepers died, a stream begins with 1 again, under another epoch.
      const way = `${one.node.index} ${one.channel} ${one.position.epoch}`;
      const before = last.get(way);
      last.set(way, one);
      if (before === undefined || before.position.offset < one.position.offset || excused(before.askedAt)) continue;
      const text = `h#${one.id} is at ${one.position.offset}, h#${before.id} of ${one.node.name} before it at ${before.position.offset}`;
      this.ledger.breach('order', text, one.channel);
    }
  }

  /**
   * Who counts as having got a message got it, at the latest as a replay, or left, or was told of a gap, while a hole before it was being filled. Who got it
   * counts, unless its node was held for dead: that one has read it since.
   */
  private judgeCounts(excused: (from: Moment, to: Moment) => boolean): void {
    for (const { id, channel, position, success, awaited, askedAt, doneAt, time } of this.accepted) {
      if (success < awaited && !excused(askedAt, doneAt))
        this.ledger.breach('complete counts are exact', `h#${id} reports ${success}, ${awaited} had it then`, channel);
      const got = this.handed.get(nameOf(channel, position)) ?? 0;
      const left = this.left.get(channel)?.filter((at) => Math.abs(at - time) < HELD_MS).length ?? 0;
      if (success > got + left)
        this.ledger.breach('success is a lower bound', `h#${id} reports ${success}, truth is ${got}`, channel);
    }
  }

  /** Nothing but graceful things happened: whoever listens by a pattern has got everything that was accepted. */
  judgePatterns(): void {
    for (const { id, channel, position } of this.accepted) {
      const missed = [...this.missing[id]].find(({ endedAt }) => endedAt === NEVER);
      if (missed === undefined) continue;
      const text = `h#${id}, accepted at ${position.epoch}:${position.offset}, never came to ${missed.subscriber.id} by ${missed.channel}`;
      this.ledger.breach('graceful loses nothing', text, channel);
    }
  }

  /** Who was told to have everything has everything. `excused`: between the two moments the mesh was split. */
  judge(excused: (from: Moment, to: Moment) => boolean): void {
    const now = this.ledger.moment();
    this.judgeOrder((from) => excused(from, now));
    this.judgeCounts(excused);
    for (const roamer of this.roamers) {
      if (roamer.since === null || roamer.subscription === null) continue;
      for (const { id, channel, askedAt, position } of this.accepted) {
        if (channel !== roamer.channel || askedAt < roamer.since || roamer.got.has(id)) continue;
        if (excused(roamer.since, now)) continue;
        this.ledger.breach(
          'true means everything',
          `${roamer.name} has everything since moment ${roamer.since}, it was told, but not h#${id}, accepted at ${position.epoch}:${position.offset}`,
          channel,
        );
      }
    }
  }
}
