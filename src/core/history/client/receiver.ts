/**
 * A node that receives one channel with history (docs/history.md "Receive"). It knows the last position and hands the next
 * message to the local subscribers. Messages that it had are dropped. Messages behind a hole are held until the hole was read
 * from the sequencer.
 */
import type { CoreContext } from '../../context.js';
import type { StreamPosition } from '../../frames/history.js';
import { bytesOf, type Message, type Position } from '../../message.js';
import type { Peer } from '../../peers/peer.js';
import type { Delivered } from '../../ports.js';
import { channelOfPresenceStream } from '../../presence-stream-name.js';
import type { History } from '../history.js';
import { containsPosition, type EpochHistory, epochIndex, formatPosition, placeAt, positionAt } from '../position.js';
import type { ReadReply } from '../replication/read-handler.js';
import { messagesOf } from '../replication/read-handler.js';

const NOTHING: Delivered = { success: 0, fail: 0 };
/** A hole that is not filled is read again after so long. */
const AGAIN_MS = 50;
/** Reads in a row that did not bring what is held: then it is not of this stream. */
const MAX_READS = 4;
/** Messages of which it is remembered who got them before they came by themselves. */
const MAX_HEALED = 10_000;
/** Where the channel should be is looked at after so long. */
const EXPECT_MS = 200;

export class StreamReceiver {
  /** Of the last message; null before the first, and then the next one is it. */
  position: Position | null = null;
  /** Messages that came since somebody began to recover; null while nobody does. */
  recent: Message[] | null = null;
  over = false;
  /** Boot of its sequencer when that was last looked at. */
  sequencer = 0;
  /** Who got what was read from the sequencer before it came by itself: its publisher asks then. Null while there is nothing of the kind. */
  private healed: Map<string, Delivered> | null = null;
  private epochHistory: EpochHistory = [];
  private held: Message[] = [];
  private heldBytes = 0;
  private recentBytes = 0;
  private reading = false;
  private reads = 0;

  constructor(
    readonly name: string,
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  /** A live message. Returns how many subscribers got it, or will get it when the hole before it is filled. */
  take(message: Message): Delivered {
    const verdict = this.verdict(message.position!);
    if (verdict === 'next') {
      // Messages of a sequencer come in order: what was read before this one does not come any more.
      this.healed = null;
      const delivered = this.accept(message);
      this.drain();
      return delivered;
    }
    if (verdict === 'old') {
      this.context.meter.count('history_received_total', 1, 'doubles');
      return this.healed?.get(formatPosition(message.position!)) ?? NOTHING;
    }
    this.hold(message);
    return { success: this.history.subscriberCount(this.name), fail: 0 };
  }

  private verdict({ epoch, offset }: Position): 'next' | 'old' | 'ahead' {
    const { position, epochHistory } = this;
    if (position === null) return 'next';
    if (epoch === position.epoch) {
      if (offset <= position.offset) return 'old';
      return offset === position.offset + 1 && !this.hasEnded(epoch, offset) ? 'next' : 'ahead';
    }
    const here = epochIndex(epochHistory, position.epoch);
    const there = epochIndex(epochHistory, epoch);
    if (here < 0 || there < 0) return 'ahead';
    if (there < here) return 'old';
    const continues =
      offset === position.offset + 1 &&
      placeAt(epochHistory, offset) === there &&
      containsPosition({ epochHistory, lastOffset: Number.POSITIVE_INFINITY }, position);
    return continues ? 'next' : 'ahead';
  }

  /** Somebody else has written that offset, as far as is known here. */
  private hasEnded(epoch: string, offset: number): boolean {
    const at = epochIndex(this.epochHistory, epoch);
    return at >= 0 && placeAt(this.epochHistory, offset) !== at;
  }

  private accept(message: Message): Delivered {
    this.position = message.position!;
    this.reads = 0;
    this.remember(message);
    const delivered = this.history.deliverInOrder(message);
    this.history.recoveries.moved(this.name);
    return delivered;
  }

  private remember(message: Message): void {
    if (this.recent === null) return;
    this.recent.push(message);
    this.recentBytes += bytesOf(message);
    if (this.recent.length > this.context.tuning.historyHeld || this.recentBytes > this.context.tuning.historyHeldBytes)
      this.forgetRecent();
  }

  /** Whoever recovers finds out what is missing then, and reads it. */
  private forgetRecent(): void {
    if (this.recent !== null) this.recent = [];
    this.recentBytes = 0;
  }

  /** The channel goes on from there (null: from the next message), and not from what came before. */
  private jump(position: Position | null, why: string): void {
    this.history.node.mesh.raiseGap(this.name, null, why);
    this.position = position;
    this.forgetRecent();
  }

  /** What comes here after that position goes on from it: both are of one stream, as far as is known. */
  goesOnFrom(position: Position): boolean {
    const { position: here, epochHistory } = this;
    return (
      here !== null &&
      (here.epoch === position.epoch || containsPosition({ epochHistory, lastOffset: here.offset }, position))
    );
  }

  startRecent(): void {
    this.recent ??= [];
  }
  endRecent(): void {
    this.recent = null;
    this.recentBytes = 0;
  }

  private hold(message: Message): void {
    this.held.push(message);
    this.heldBytes += bytesOf(message);
    if (this.held.length > this.context.tuning.historyHeld || this.heldBytes > this.context.tuning.historyHeldBytes) {
      // The newest are kept: with the oldest of them the channel begins anew.
      this.jump(null, 'more messages came than can be held while a hole is read');
      this.drain();
      return;
    }
    this.fill();
  }

  /** Delivers what is held, as far as it goes on from what was delivered. */
  private drain(): void {
    const { held } = this;
    if (held.length === 0) return;
    this.held = [];
    this.heldBytes = 0;
    for (const message of held) {
      const verdict = this.verdict(message.position!);
      if (verdict === 'next') this.accept(message);
      else if (verdict === 'ahead') {
        this.held.push(message);
        this.heldBytes += bytesOf(message);
      }
    }
  }

  // ── holes ──

  /** Reads what came after the last message, and delivers it. */
  fill(): void {
    if (this.reading || this.over || this.position === null) return;
    this.reading = true;
    this.reads++;
    this.history.reader.read(this.history.readRequest(this.name, this.position), (answer) => {
      this.reading = false;
      if (this.over) return;
      if (answer === null) return void this.context.clock.after(AGAIN_MS * 4, () => this.fill());
      this.apply(answer);
    });
  }

  private apply(answer: ReadReply): void {
    this.epochHistory = answer.epochHistory;
    if (answer.outcome !== 'ok') return this.reset(answer);
    let healed = 0;
    for (const message of messagesOf(this.name, answer)) {
      if (this.verdict(message.position!) !== 'next') continue;
      const delivered = this.accept(message);
      this.healed ??= new Map();
      if (this.healed.size < MAX_HEALED) this.healed.set(formatPosition(message.position!), delivered);
      healed++;
    }
    if (healed > 0) this.context.meter.count('history_received_total', healed, 'healed');
    this.drain();
    if (this.position !== null && this.position.offset < answer.lastOffset) return this.fill();
    if (this.held.length === 0) return;
    if (this.reads >= MAX_READS) return this.giveUpHeld();
    this.context.clock.after(AGAIN_MS, () => this.fill());
  }

  /** What is held is not of the stream that the sequencer has: it was written on another side of a partition. */
  private giveUpHeld(): void {
    this.held = [];
    this.heldBytes = 0;
    this.reads = 0;
    this.history.node.mesh.raiseGap(this.name, null, 'messages came that the sequencer does not know');
  }

  /** What came after the last message cannot be had: the channel goes on from what is held of it, or from its top. */
  private reset({ epochHistory, lastOffset, outcome }: ReadReply): void {
    this.context.meter.count('history_received_total', 1, 'reset');
    const position = positionAt(epochHistory, Math.min(lastOffset, this.heldFrom(epochHistory) - 1));
    this.jump(position, `its history does not reach back to the last message (${outcome})`);
    this.reads = 0;
    this.history.recoveries.moved(this.name);
    this.drain();
    if (this.held.length > 0) this.context.clock.after(AGAIN_MS, () => this.fill());
    else this.expect(lastOffset);
  }

  /** Offset of the first message of that stream from which on there is no hole in what is held. */
  private heldFrom(epochHistory: EpochHistory): number {
    let first = Number.POSITIVE_INFINITY;
    let last = -1;
    for (const { position } of this.held) {
      if (!containsPosition({ epochHistory, lastOffset: Number.POSITIVE_INFINITY }, position!)) continue;
      if (position!.offset !== last + 1) first = position!.offset;
      last = position!.offset;
    }
    return first;
  }

  // ── what others tell ──

  /** Where the channel stands, as its sequencer says. */
  head(epochHistory: EpochHistory, lastOffset: number): void {
    this.epochHistory = epochHistory;
    if (this.position === null) return;
    this.drain();
    if (!containsPosition({ epochHistory, lastOffset }, this.position) || this.position.offset < lastOffset)
      this.fill();
  }

  /** It should come to that offset by itself, soon. */
  expect(offset: number): void {
    if (this.isBehind(offset)) this.context.clock.after(EXPECT_MS, () => this.isBehind(offset) && this.fill());
  }
  private isBehind(offset: number): boolean {
    return !this.over && this.position !== null && this.position.offset < offset;
  }

  /** Nothing came here yet: live messages go on from there. */
  begin(epochHistory: EpochHistory, lastOffset: number): void {
    if (this.position !== null) return this.expect(lastOffset);
    this.epochHistory = epochHistory;
    this.position = positionAt(epochHistory, lastOffset);
    this.history.recoveries.moved(this.name);
  }
}

/** Holes are looked for in so many channels at once, and in the next ones after a pause. */
const AT_ONCE = 500;
const PAUSE_MS = 10;

/** The channels with history that have local subscribers, and when each of them is compared with its sequencer. */
export class StreamReceivers {
  private readonly byName = new Map<string, StreamReceiver>();

  constructor(
    private readonly context: CoreContext,
    private readonly history: History,
  ) {}

  find(name: string): StreamReceiver | undefined {
    return this.byName.get(name);
  }

  /** The channel has its first local subscriber, or its last one has gone. */
  began(name: string): void {
    this.byName.set(name, new StreamReceiver(name, this.context, this.history));
  }
  ended(name: string): void {
    const follower = this.byName.get(name);
    if (follower === undefined) return;
    follower.over = true;
    this.byName.delete(name);
  }

  onHead({ channel, epochHistory, lastOffset }: StreamPosition): void {
    this.byName.get(channel)?.head(epochHistory, lastOffset);
  }

  /** Messages of that peer may have been missed: of one channel, or of all whose sequencer it is. */
  check(peer: Peer, channel: string | null): void {
    if (channel !== null) return this.byName.get(channel)?.fill();
    this.fill(({ name }) => this.history.replicasOf(name)[0] === peer.nodeId);
  }

  /**
   * A stream that was lost with all its keepers begins anew when somebody publishes. Where presence is told that may be never, since
   * those who were there may have been lost, too: so another sequencer is asked, also one of the same name.
   */
  viewChanged(): void {
    this.fill((follower) => {
      if (channelOfPresenceStream(follower.name) === null) return false;
      const before = follower.sequencer;
      follower.sequencer = this.bootOf(this.history.replicasOf(follower.name)[0] ?? '');
      return follower.sequencer !== before;
    });
  }

  /** Returns the instance ID of the member with that node ID, or 0 if there is none. */
  private bootOf(nodeId: string): number {
    return nodeId === this.context.selfId ? this.context.boot : (this.history.peers.find(nodeId)?.record.boot ?? 0);
  }

  private fill(which: (follower: StreamReceiver) => boolean): void {
    let count = 0;
    for (const follower of this.byName.values()) {
      if (!which(follower)) continue;
      const wait = Math.floor(count++ / AT_ONCE) * PAUSE_MS;
      if (wait === 0) follower.fill();
      else this.context.clock.after(wait, () => follower.fill());
    }
  }

  stop(): void {
    for (const follower of this.byName.values()) follower.over = true;
    this.byName.clear();
  }
}
