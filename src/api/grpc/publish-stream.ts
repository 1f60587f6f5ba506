/**
 * A PublishStream call. Requests are handled under the fair scheduler, and each gets one reply, in order. Reading stops
 * while replies are backed up, and HTTP/2 flow control then limits the client to one 64 KB window.
 */

import type { PublishResult } from '../../core/message.js';
import { Fifo } from '../../core/util/fifo.js';
import { MeshError } from '../../errors.js';
import type { FairScheduler, Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import type { ByteReader } from '../../wire/protobuf.js';
import { type Done, invalid, type Operations } from '../operations.js';
import { statusOf } from './auth-interceptor.js';
import { decodePublish, encodeReply, type PublishRequest, type RequestId, validatePayload } from './codec.js';
import type { GrpcFrameDecoder } from './frame-decoder.js';
import { type Framed, FramedWriter } from './framed-writer.js';
import type { GrpcCall } from './raw-call.js';

/** Reading pauses at this many in-flight requests, or this many bytes of unsent replies. */
const MAX_UNDER_WAY = 8192;
const MAX_WAITING_BYTES = 1024 * 1024;
/** Requests handled per scheduler slice. */
const AT_ONCE = 16;

export interface PublishStreamShell {
  readonly operations: Operations;
  readonly shares: FairScheduler;
  /** Applies the role and rate limits to the next request. Returns an error, or null if it is allowed. */
  refusal(): MeshError | null;
  /** Counts an error. */
  failed(error: MeshError): void;
}

/** An in-flight request and its place in the reply order. */
interface Slot {
  readonly id: RequestId;
  answer: Framed | null;
}

const NOTHING: PublishResult = { success: 0, fail: 0, unconfirmed: [] };

export class PublishStream implements Schedulable, InboundSource {
  private readonly slots = new Fifo<Slot>();
  private readonly writer: FramedWriter;
  private ended = false;
  /** The status to end the stream with. Once it is set, no more requests are read. */
  private why: MeshError | null = null;

  constructor(
    private readonly call: GrpcCall,
    private readonly messages: GrpcFrameDecoder,
    private readonly shell: PublishStreamShell,
  ) {
    this.writer = new FramedWriter(call, () => {
      this.goOn();
      this.endWhenAnswered();
    });
    call.stream.on('data', (bytes: Buffer) => {
      messages.push(bytes);
      this.goOn();
      this.endSlice();
    });
    call.stream.on('end', () => {
      this.ended = true;
      this.endWhenAnswered();
    });
    call.stream.on('close', () => shell.shares.forget(this));
  }

  runSlice(): boolean {
    for (let taken = 0; taken < AT_ONCE && this.mayTake(); taken++) this.takeNext();
    return this.mayTake();
  }

  endSlice(): void {
    if (this.messages.isReady && !this.call.isOver) this.call.stream.pause();
    else this.call.stream.resume();
    this.shell.shares.keeps(this, this.messages.isReady || this.call.isOver ? 0 : this.messages.keptBytes);
    this.endWhenAnswered();
  }

  get remoteAddress(): string | undefined {
    return this.call.stream.session?.socket.remoteAddress;
  }

  refuseUnfinished(why: string): void {
    this.fail(new MeshError('overloaded', why, 1));
  }

  /** Replies to the in-flight requests, ignores the rest, and then ends the stream with the given error. */
  close(why: MeshError): void {
    this.why = why;
    this.endWhenAnswered();
  }

  /** Returns true if a request is available and there is room for its reply. */
  private mayTake(): boolean {
    return (
      this.why === null &&
      this.messages.isReady &&
      this.slots.length < MAX_UNDER_WAY &&
      this.writer.waiting < MAX_WAITING_BYTES &&
      !this.call.isOver
    );
  }

  private goOn(): void {
    if (this.mayTake()) this.shell.shares.wake(this);
  }

  private takeNext(): void {
    try {
      const message = this.messages.next();
      if (message !== null) this.take(message);
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      this.fail(error);
    }
  }

  private fail(error: MeshError): void {
    this.shell.failed(error);
    this.call.end(statusOf(error));
  }

  private take(message: ByteReader): void {
    const request = requestOf(message);
    const slot: Slot = { id: request?.id ?? 0, answer: null };
    this.slots.push(slot);
    const done: Done<PublishResult> = (error, result) => this.settle(slot, error, result);
    const problem = request === null ? invalid('the message is not a valid PublishRequest') : validatePayload(request);
    const refused = this.shell.refusal() ?? problem;
    if (refused !== null || request === null) return done(refused, NOTHING);
    const { channel, data, binary, key, traceparent } = request;
    this.operationsOf(traceparent).publish(channel, data, binary, true, done, key);
  }

  private operationsOf(traceparent: string | undefined): Operations {
    const { operations } = this.shell;
    return traceparent === undefined ? operations : operations.of(() => traceparent);
  }

  /** Stores a reply and writes all completed replies at the front of the queue. */
  private settle(slot: Slot, error: MeshError | null, result: PublishResult): void {
    if (error !== null) this.shell.failed(error);
    slot.answer = encodeReply(slot.id, error, result);
    for (let first = this.slots.first(); first?.answer; first = this.slots.first()) {
      this.slots.shift();
      this.writer.add(first.answer);
    }
  }

  private endWhenAnswered(): void {
    if (this.slots.length > 0 || !this.writer.isIdle || this.call.isOver) return;
    if (this.why !== null) this.fail(this.why);
    else if (this.ended && !this.messages.isReady) this.call.end();
  }
}

/** Decodes a request, or returns null if it is malformed. */
function requestOf(message: ByteReader): PublishRequest | null {
  try {
    return decodePublish(message);
  } catch {
    return null;
  }
}
