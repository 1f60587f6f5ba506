/**
 * A PublishStream call. Requests are handled under the fair scheduler, and each gets one reply, in order. Reading stops
 * while replies are backed up, and HTTP/2 flow control then limits the client to one receive window.
 */

import { NO_COUNTS, type WriteSuccess } from '../../core/message/outcome.js';
import { Fifo } from '../../core/util/fifo.js';
import { MeshError } from '../../errors.js';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { type ByteReader, MalformedBatch } from '../../wire/protobuf.js';
import { type ChannelScope, NO_CHANNELS } from '../auth/authenticator.js';
import type { Backplane } from '../backplane.js';
import { invalid } from '../json.js';
import { type Published, tracedBackplane, validateAndPublish } from '../publisher.js';
import { reportRefusedCall } from '../refused-publishes.js';
import { statusOf } from './auth-interceptor.js';
import { decodePublish, encodeReply, type PublishRequest, type RequestId, validatePayload } from './codec.js';
import type { GrpcFrameDecoder } from './frame-decoder.js';
import { type Framed, FramedWriter } from './framed-writer.js';
import type { GrpcCall } from './raw-call.js';

/** Reading pauses when this many requests are in flight. */
const MAX_IN_FLIGHT = 8192;
/** Reading pauses when this many bytes of replies are unsent. */
const MAX_QUEUED_BYTES = 1024 * 1024;
/** Requests handled per scheduler slice. */
const REQUESTS_PER_SLICE = 16;

export interface PublishStreamDeps {
  readonly backplane: Backplane;
  readonly scheduler: FairScheduler;
  /** Applies the role, channel and rate limits to the next request. Returns an error, or null if it is allowed. */
  refusal(scope: ChannelScope, request?: Pick<PublishRequest, 'erases'>): MeshError | null;
  /** Reports an unexpected exception, and returns the error for the caller. */
  bug(error: unknown): MeshError;
  /** Counts an error. */
  failed(error: MeshError): void;
}

/** An in-flight request and its place in the reply order. */
interface Slot {
  readonly id: RequestId;
  reply: Framed | null;
}

export class PublishStream implements Schedulable, InboundSource {
  readonly isStream = true;
  private readonly slots = new Fifo<Slot>();
  private readonly writer: FramedWriter;
  private ended = false;
  /** The status to end the stream with. Once it is set, no more requests are read. */
  private closeReason: MeshError | null = null;

  constructor(
    private readonly call: GrpcCall,
    private readonly messages: GrpcFrameDecoder,
    private readonly deps: PublishStreamDeps,
  ) {
    this.writer = new FramedWriter(call, () => {
      this.schedule();
      this.endWhenAnswered();
    });
    call.stream.on('data', (bytes: Buffer) => {
      messages.push(bytes);
      this.schedule();
      this.endSlice();
    });
    call.stream.on('end', () => {
      this.ended = true;
      this.endWhenAnswered();
    });
    call.stream.on('close', () => deps.scheduler.forget(this));
  }

  runSlice(): boolean {
    for (let taken = 0; taken < REQUESTS_PER_SLICE && this.canRead(); taken++) this.readNext();
    return this.canRead();
  }

  endSlice(): void {
    if (this.messages.isReady && !this.call.isFinished) this.call.stream.pause();
    else this.call.stream.resume();
    this.deps.scheduler.recordPartial(
      this,
      this.messages.isReady || this.call.isFinished ? 0 : this.messages.memoryBytes,
    );
    this.endWhenAnswered();
  }

  get remoteAddress(): string | undefined {
    return this.call.stream.session?.socket.remoteAddress;
  }

  rejectPartial(closeReason: string): void {
    this.fail(new MeshError('overloaded', closeReason, 1));
  }

  /** Replies to the in-flight requests, ignores the rest, and then ends the stream with the given error. */
  close(closeReason: MeshError): void {
    this.closeReason = closeReason;
    this.endWhenAnswered();
  }

  /** Returns true if a request is available and there is room for its reply. */
  private canRead(): boolean {
    return (
      this.closeReason === null &&
      this.messages.isReady &&
      this.slots.length < MAX_IN_FLIGHT &&
      this.writer.queuedBytes < MAX_QUEUED_BYTES &&
      !this.call.isFinished
    );
  }

  private schedule(): void {
    if (this.canRead()) this.deps.scheduler.wake(this);
  }

  private readNext(): void {
    try {
      const message = this.messages.next();
      if (message !== null) this.handleRequest(message);
    } catch (error) {
      this.fail(error instanceof MeshError ? error : this.deps.bug(error));
    }
  }

  private fail(error: MeshError): void {
    this.deps.failed(error);
    this.call.end(statusOf(error));
  }

  private handleRequest(message: ByteReader): void {
    const request = requestOf(message);
    const slot: Slot = { id: request?.id ?? 0, reply: null };
    this.slots.push(slot);
    const done: Published = (error, result) => this.settle(slot, error, result);
    const denied =
      request === null
        ? (this.deps.refusal(NO_CHANNELS) ?? invalid('the message is not a valid PublishRequest'))
        : (this.deps.refusal([request.channel], request) ?? validatePayload(request));
    if (denied !== null)
      reportRefusedCall(this.deps.backplane, { method: 'publish', params: { channel: request?.channel } }, denied);
    const refused = denied ?? validateAndPublish(this.backplaneOf(request!), request!, request!, done);
    if (refused !== null) done(refused, NO_COUNTS);
  }

  private backplaneOf({ traceparent }: PublishRequest): Backplane {
    const { backplane } = this.deps;
    return traceparent === undefined ? backplane : tracedBackplane(backplane, { traceparent: () => traceparent });
  }

  /** Stores a reply and writes all completed replies at the front of the queue. */
  private settle(slot: Slot, error: MeshError | null, result: WriteSuccess): void {
    if (error !== null) this.deps.failed(error);
    slot.reply = encodeReply(slot.id, error, result);
    for (let first = this.slots.first(); first?.reply; first = this.slots.first()) {
      this.slots.shift();
      this.writer.add(first.reply);
    }
  }

  private endWhenAnswered(): void {
    if (this.slots.length > 0 || !this.writer.isIdle || this.call.isFinished) return;
    if (this.closeReason !== null) this.fail(this.closeReason);
    else if (this.ended && !this.messages.isReady) this.call.end();
  }
}

/** Decodes a request, or returns null if it is malformed. */
function requestOf(message: ByteReader): PublishRequest | null {
  try {
    return decodePublish(message);
  } catch (error) {
    if (error instanceof MalformedBatch) return null;
    throw error;
  }
}
