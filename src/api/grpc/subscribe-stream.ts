/** One Subscribe stream: a back end as a subscriber of channels and patterns, ended when it does not read. */
import grpc, { type ServerWritableStream } from '@grpc/grpc-js';
import type { ApiConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { Message } from '../../core/message.js';
import type { LogFields } from '../../core/ports.js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from '../../core/subscription-kind.js';
import { MeshError } from '../../errors.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import { ReplayCredit } from '../../flow-control/replay-credit.js';
import type { Backplane } from '../backplane.js';
import { type Beginnings, type MessageSink, SubscriberSession } from '../subscriber-session.js';
import { encodeBeginning, encodeGap, encodeMessage } from './codec.js';
import { FramedWriter } from './framed-writer.js';

export interface SubscribeRequest {
  readonly channels: readonly string[];
  readonly patterns: readonly string[];
  /** Positions by channel. */
  readonly since: Readonly<Record<string, string>>;
}

export class GrpcSubscription implements MessageSink {
  private readonly backEnd: SubscriberSession;
  private readonly writer: FramedWriter;
  private readonly missed = new ReplayCredit();
  private readonly bound: number;
  private over = false;
  /** Why this side ends it, until all that comes before that is written. */
  private why: MeshError | null = null;
  private slow = false;

  constructor(
    private readonly call: ServerWritableStream<unknown, unknown>,
    private readonly shell: {
      readonly backplane: Backplane;
      readonly limits: ApiConfig;
      readonly outbound: SharedBudget;
    },
    /** Called once; with an error where it is this side that ends it. */
    private readonly ended: (error: MeshError | null) => void,
    private readonly whose: LogFields,
  ) {
    this.bound = shell.limits.maxBackpressureBytes;
    this.writer = new FramedWriter(call, () => this.endWhenWritten());
    this.backEnd = new SubscriberSession(shell.backplane, this, shell.limits.maxPatterns);
    call.on('cancelled', () => {
      this.over = true;
      this.backEnd.unsubscribeAll();
      if (this.why !== null) this.foundSlow();
      this.why = null;
      ended(null);
    });
  }

  begin({ channels, patterns, since }: SubscribeRequest): void {
    const lists: [SubscriptionKind, readonly string[], unknown][] =
      patterns.length > 0 ? [[PATTERNS, patterns, undefined]] : [];
    // A request that names nothing is refused for its empty list of channels.
    if (channels.length > 0 || lists.length === 0) lists.push([CHANNELS, channels, since]);
    let waiting = lists.length;
    const known = (error: MeshError | null, began: Beginnings): void => {
      if (this.over) return;
      if (error !== null) return this.close(error);
      for (const [channel, beginning] of began)
        if (beginning.recovered !== null) this.writer.add(encodeBeginning(channel, beginning));
      if (--waiting === 0) this.call.sendMetadata(new grpc.Metadata());
    };
    for (const [what, texts, from] of lists) this.backEnd.subscribe(what, texts, known, from);
  }

  /** What has come for it is written first. */
  close(why: MeshError): void {
    if (this.over) return;
    this.over = true;
    this.why = why;
    // Not within the delivery that found it slow.
    setImmediate(() => this.backEnd.unsubscribeAll());
    this.endWhenWritten();
  }

  private endWhenWritten(): void {
    const { why } = this;
    if (why === null || !this.writer.isIdle) return;
    this.why = null;
    this.ended(why);
  }

  take(message: Message, pattern: string | null, missed: boolean): boolean {
    if (this.over) return false;
    const { waiting } = this.writer;
    if (!missed && waiting > this.bound + this.missed.of(waiting)) {
      this.tooSlow();
      return false;
    }
    const encoded = encodeMessage(message, pattern);
    if (missed) this.missed.gave(encoded.length);
    this.writer.add(encoded);
    this.shell.outbound.gave(encoded.length);
    return !this.over;
  }

  gap(channel: string | null, pattern: string | null): void {
    if (this.over) return;
    if (this.hasRoom()) this.writer.add(encodeGap(channel, pattern));
    else this.tooSlow();
  }

  get queuedBytes(): number {
    return this.writer.waiting;
  }

  abort(): void {
    this.foundSlow('waiting_bytes');
    this.over = true;
    this.writer.discard();
  }

  private foundSlow(reason = 'slow_back_end'): void {
    if (!this.slow) recordDrop(this.shell.backplane, reason, this.whose);
    this.slow = true;
  }

  private tooSlow(): void {
    this.foundSlow();
    this.writer.discard();
    this.close(new MeshError('overloaded', 'this stream was not read fast enough (api.maxBackpressureBytes)'));
  }

  hasRoom(): boolean {
    return this.writer.waiting <= this.bound;
  }
}
