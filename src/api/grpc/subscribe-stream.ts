/** A Subscribe stream, which subscribes a backend to channels and patterns. A slow consumer is disconnected. */
import grpc from '@grpc/grpc-js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from '../../core/clients/subscription-kind.js';
import type { Message, SubscriptionEnd } from '../../core/message/message.js';
import { MeshError } from '../../errors.js';
import {
  BackendSubscriptions,
  type MessageSink,
  type StartingPoint,
  type SubscribePositions,
} from '../backend-subscriptions.js';
import { invalid } from '../json.js';
import { encodeBeginning, encodeGap, encodeMessage, HEARTBEAT_MESSAGE } from './codec.js';
import { StreamOutput, validateHeartbeat } from './stream-output.js';

export interface SubscribeRequest {
  readonly channels: readonly string[];
  readonly patterns: readonly string[];
  /** The position to recover from, per channel. */
  readonly since: Readonly<Record<string, string>>;
  /** The named consumer of each channel, and where a new one starts. Both are empty if they are not used. */
  readonly consumer: string;
  readonly start: string;
  readonly shared: boolean;
  readonly replay?: boolean | null;
  /** Whether to report the starting position of every channel with history. */
  readonly positions: boolean;
  readonly heartbeat_seconds: number;
}

export class GrpcSubscription extends StreamOutput implements MessageSink {
  private readonly subscriptions: BackendSubscriptions = new BackendSubscriptions(
    this.context.backplane,
    this,
    this.context.limits.maxPatterns,
  );
  /** The status to end the stream with, once the queued messages are written. */
  private closeReason: MeshError | null = null;

  protected cancelled(): void {
    this.finished = true;
    this.subscriptions.unsubscribeAll();
    if (this.closeReason !== null) this.markSlow();
    this.closeReason = null;
    this.ended(null);
  }

  begin(request: SubscribeRequest): void {
    const { channels, patterns, since, consumer, start, shared, replay, positions, heartbeat_seconds } = request;
    const problem = validateHeartbeat(heartbeat_seconds);
    if (problem !== null) return this.close(invalid(problem));
    if ((consumer || shared || typeof replay === 'boolean') && patterns.length > 0)
      return this.close(new MeshError('invalid_argument', 'consumer cannot be combined with patterns'));
    const from = {
      since,
      consumer: consumer || undefined,
      start: start || undefined,
      shared,
      replay: replay ?? undefined,
    };
    const lists: [SubscriptionKind, readonly string[], StartingPoint][] =
      patterns.length > 0 ? [[PATTERNS, patterns, {}]] : [];
    // A request with no channels and no patterns is rejected as an empty channel list.
    if (channels.length > 0 || lists.length === 0) lists.push([CHANNELS, channels, from]);
    let waiting = lists.length;
    const onConfirmed = (error: MeshError | null, began: SubscribePositions): void => {
      if (this.finished) return;
      if (error !== null) return this.close(error);
      for (const [channel, beginning] of began)
        if (positions || beginning.recovered !== null || beginning.unread !== undefined)
          this.writer.add(encodeBeginning(channel, beginning));
      waiting--;
      if (waiting > 0) return;
      this.call.sendMetadata(new grpc.Metadata());
      this.startHeartbeats(heartbeat_seconds, HEARTBEAT_MESSAGE);
    };
    for (const [kind, texts, from] of lists) this.subscriptions.subscribe(kind, texts, onConfirmed, from);
  }

  /** Ends the stream with an error after the queued messages are written. */
  close(closeReason: MeshError): void {
    if (this.finished) return;
    this.finished = true;
    this.closeReason = closeReason;
    // Deferred, because this can run during a delivery that is iterating over the subscribers.
    setImmediate(() => this.subscriptions.unsubscribeAll());
    this.written();
  }

  protected override written(): void {
    const { closeReason } = this;
    if (closeReason === null || !this.writer.isIdle) return;
    this.closeReason = null;
    this.ended(closeReason);
  }

  take(message: Message, pattern: string | null, missed: boolean): boolean {
    if (this.finished || (!missed && this.admit(0) !== 'sent')) return false;
    const encoded = encodeMessage(message, pattern);
    if (missed) this.addReplayCredit(encoded.length);
    this.write(encoded);
    return !this.finished;
  }

  gap(channel: string | null, pattern: string | null): void {
    if (!this.finished && this.admit(0) === 'sent') this.writer.add(encodeGap(channel, pattern));
  }

  subscriptionEnded(channel: string, reason: SubscriptionEnd): void {
    this.close(new MeshError('consumer_ended', `the subscription to ${channel} has ended: ${reason}`));
  }

  protected abort(): void {
    this.finished = true;
    this.writer.discard();
  }
}
