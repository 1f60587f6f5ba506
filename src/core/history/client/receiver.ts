/**
 * A node that receives one channel with history (docs/history.md "Receive"). It knows the last position and hands the next
 * message to the local subscribers. Messages that it had are dropped. Messages behind a hole are held until the hole was read
 * from the sequencer.
 */
import type { Tuning } from '../../mesh-options.js';
import { bytesOf, type Message, type Position } from '../../message.js';
import type { Delivered } from '../../ports.js';
import { containsPosition, type EpochHistory, epochIndex, formatPosition, placeAt, positionAt } from '../position.js';
import type { ReadReply } from '../replication/read-handler.js';

export interface FollowerDeps {
  /** To the local subscribers of the channel. */
  deliver(message: Message): Delivered;
  /** Local subscribers of the channel. */
  audience(): number;
  /** Asks the sequencer what came after that position. */
  read(after: Position, done: (answer: ReadReply | null) => void): void;
  later(ms: number, fn: () => void): void;
  /** Messages were missed and cannot be had any more. */
  gap(why: string): void;
  count(what: 'healed' | 'reset' | 'doubles', by: number): void;
  /** The position has changed. */
  moved(): void;
  /** Of that channel, made from what an answer tells. */
  messages(answer: ReadReply): Message[];
}

export type FollowerLimits = Pick<Tuning, 'historyHeld' | 'historyHeldBytes'>;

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
  /** Boot of its sequencer when that was last looked at (client/followers.ts). */
  sequencer = 0;
  /** Who got what was read from the sequencer before it came by itself: its publisher asks then. Null while there is nothing of the kind. */
  private healed: Map<string, Delivered> | null = null;
  private lineage: EpochHistory = [];
  private held: Message[] = [];
  private heldBytes = 0;
  private recentBytes = 0;
  private reading = false;
  private reads = 0;

  constructor(
    readonly name: string,
    private readonly deps: FollowerDeps,
    private readonly limits: FollowerLimits,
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
      this.deps.count('doubles', 1);
      return this.healed?.get(formatPosition(message.position!)) ?? NOTHING;
    }
    this.hold(message);
    return { success: this.deps.audience(), fail: 0 };
  }

  private verdict({ epoch, offset }: Position): 'next' | 'old' | 'ahead' {
    const { position, lineage } = this;
    if (position === null) return 'next';
    if (epoch === position.epoch) {
      if (offset <= position.offset) return 'old';
      return offset === position.offset + 1 && !this.hasEnded(epoch, offset) ? 'next' : 'ahead';
    }
    const here = epochIndex(lineage, position.epoch);
    const there = epochIndex(lineage, epoch);
    if (here < 0 || there < 0) return 'ahead';
    if (there < here) return 'old';
    const continues =
      offset === position.offset + 1 &&
      placeAt(lineage, offset) === there &&
      containsPosition({ lineage, top: Number.POSITIVE_INFINITY }, position);
    return continues ? 'next' : 'ahead';
  }

  /** Somebody else has written that offset, as far as is known here. */
  private hasEnded(epoch: string, offset: number): boolean {
    const at = epochIndex(this.lineage, epoch);
    return at >= 0 && placeAt(this.lineage, offset) !== at;
  }

  private accept(message: Message): Delivered {
    this.position = message.position!;
    this.reads = 0;
    this.remember(message);
    const delivered = this.deps.deliver(message);
    this.deps.moved();
    return delivered;
  }

  private remember(message: Message): void {
    if (this.recent === null) return;
    this.recent.push(message);
    this.recentBytes += bytesOf(message);
    if (this.recent.length > this.limits.historyHeld || this.recentBytes > this.limits.historyHeldBytes)
      this.forgetRecent();
  }

  /** Whoever recovers finds out what is missing then, and reads it. */
  private forgetRecent(): void {
    if (this.recent !== null) this.recent = [];
    this.recentBytes = 0;
  }

  /** The channel goes on from there (null: from the next message), and not from what came before. */
  private jump(position: Position | null, why: string): void {
    this.deps.gap(why);
    this.position = position;
    this.forgetRecent();
  }

  /** What comes here after that position goes on from it: both are of one stream, as far as is known. */
  goesOnFrom(position: Position): boolean {
    const { position: here, lineage } = this;
    return (
      here !== null && (here.epoch === position.epoch || containsPosition({ lineage, top: here.offset }, position))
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
    if (this.held.length > this.limits.historyHeld || this.heldBytes > this.limits.historyHeldBytes) {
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
    this.deps.read(this.position, (answer) => {
      this.reading = false;
      if (this.over) return;
      if (answer === null) return this.deps.later(AGAIN_MS * 4, () => this.fill());
      this.apply(answer);
    });
  }

  private apply(answer: ReadReply): void {
    this.lineage = answer.lineage;
    if (answer.outcome !== 'ok') return this.reset(answer);
    let healed = 0;
    for (const message of this.deps.messages(answer)) {
      if (this.verdict(message.position!) !== 'next') continue;
      const delivered = this.accept(message);
      this.healed ??= new Map();
      if (this.healed.size < MAX_HEALED) this.healed.set(formatPosition(message.position!), delivered);
      healed++;
    }
    if (healed > 0) this.deps.count('healed', healed);
    this.drain();
    if (this.position !== null && this.position.offset < answer.top) return this.fill();
    if (this.held.length === 0) return;
    if (this.reads >= MAX_READS) return this.giveUpHeld();
    this.deps.later(AGAIN_MS, () => this.fill());
  }

  /** What is held is not of the stream that the sequencer has: it was written on another side of a partition. */
  private giveUpHeld(): void {
    this.held = [];
    this.heldBytes = 0;
    this.reads = 0;
    this.deps.gap('messages came that the sequencer does not know');
  }

  /** What came after the last message cannot be had: the channel goes on from what is held of it, or from its top. */
  private reset({ lineage, top, outcome }: ReadReply): void {
    this.deps.count('reset', 1);
    const position = positionAt(lineage, Math.min(top, this.heldFrom(lineage) - 1));
    this.jump(position, `its history does not reach back to the last message (${outcome})`);
    this.reads = 0;
    this.deps.moved();
    this.drain();
    if (this.held.length > 0) this.deps.later(AGAIN_MS, () => this.fill());
    else this.expect(top);
  }

  /** Offset of the first message of that stream from which on there is no hole in what is held. */
  private heldFrom(lineage: EpochHistory): number {
    let first = Number.POSITIVE_INFINITY;
    let last = -1;
    for (const { position } of this.held) {
      if (!containsPosition({ lineage, top: Number.POSITIVE_INFINITY }, position!)) continue;
      if (position!.offset !== last + 1) first = position!.offset;
      last = position!.offset;
    }
    return first;
  }

  // ── what others tell ──

  /** Where the channel stands, as its sequencer says. */
  head(lineage: EpochHistory, top: number): void {
    this.lineage = lineage;
    if (this.position === null) return;
    this.drain();
    if (!containsPosition({ lineage, top }, this.position) || this.position.offset < top) this.fill();
  }

  /** It should come to that offset by itself, soon. */
  expect(offset: number): void {
    if (this.isBehind(offset)) this.deps.later(EXPECT_MS, () => this.isBehind(offset) && this.fill());
  }
  private isBehind(offset: number): boolean {
    return !this.over && this.position !== null && this.position.offset < offset;
  }

  /** Nothing came here yet: live messages go on from there. */
  begin(lineage: EpochHistory, top: number): void {
    if (this.position !== null) return this.expect(top);
    this.lineage = lineage;
    this.position = positionAt(lineage, top);
    this.deps.moved();
  }
}
