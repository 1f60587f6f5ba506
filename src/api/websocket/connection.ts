/**
 * One connection of the WebSocket API. It handles requests, writes responses and events, and releases its subscriptions
 * on close.
 */

import { isUtf8 } from 'node:buffer';
import type { ApiConfig } from '../../config/schema.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { ConsumerEnd, Message, PublishResult } from '../../core/message.js';
import { CHANNELS, PATTERNS, type SubscriptionKind } from '../../core/subscription-kind.js';
import { depthProblem } from '../../core/util/bigint-json.js';
import type { TokenBucket } from '../../core/util/token-bucket.js';
import { MeshError } from '../../errors.js';
import type { FairScheduler } from '../../flow-control/fair-scheduler.js';
import { type HeapBudget, heapBytesOf, REQUESTS_FULL, SMALL_REQUEST_BYTES } from '../../flow-control/heap-budget.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import { apiSendLimit, Session } from '../../flow-control/session.js';
import type { Principal, Role } from '../auth/authenticator.js';
import { drainingError, type RequestGuard } from '../auth/request-guard.js';
import type { Backplane } from '../backplane.js';
import { errorEnvelope, excerpt, type Params, parseObject, resultEnvelope, SUCCESS } from '../envelope.js';
import { tooLarge } from '../http/exchange.js';
import { eventJson, gapJson, subscribedJson } from '../message-json.js';
import { API_METHODS, countsJson, type JsonCallback, type Request } from '../methods.js';
import { invalid, type Operations } from '../operations.js';
import type { Consumer } from '../queue/consumer.js';
import type { Queue } from '../queue/queue.js';
import { type MessageSink, type StartingPoint, SubscriberSession } from '../subscriber-session.js';
import { CallOrder, type Effect } from './call-order.js';
import { PresenceWatches } from './presence-watches.js';
import { encodePublishResponse, parseFastPublish } from './publish-fast-path.js';
import { exactParams, idOfRefused, paramsOf, requestId } from './request-envelope.js';
import type { ServerWebSocket } from './socket.js';

/** The dependencies that all WebSocket API connections share. */
export interface WebSocketDeps {
  readonly guard: RequestGuard;
  readonly operations: Operations;
  readonly backplane: Backplane;
  readonly queue: Queue;
  readonly limits: ApiConfig;
  readonly scheduler: FairScheduler;
  readonly outbound: SharedBudget;
  readonly requestBudget: HeapBudget;
  now(): number;
}

/** Maximum number of in-flight requests per connection. */
const MAX_IN_FLIGHT = 65_536;
/** Reading pauses when this many calls or bytes are queued behind earlier calls, and resumes at half of both. */
const MAX_QUEUED_CALLS = 1024;
const MAX_QUEUED_BYTES = 4 * 1024 * 1024;
const DRAINING = 1012;
const SLOW = 1013;
const NOT_ALLOWED = 1008;

type Run = (connection: ApiConnection, request: Request, respond: JsonCallback) => void;

interface Method {
  readonly role: Role;
  readonly effect?: Effect;
  readonly run: Run;
}

/** All WebSocket methods: the shared API methods and the per-connection ones. */
export const METHODS = new Map<string, Method>();
for (const call of API_METHODS) {
  METHODS.set(call.method, {
    role: call.role,
    effect: call.effect,
    run: ({ deps }, request, respond) => call.run(deps.operations.of(request.traceparent), request, respond),
  });
}
const reads = (method: string, run: Run) => METHODS.set(method, { role: 'read', run });
reads('queue.pop', (connection, { params }, respond) => connection.pop(params, respond));
reads('queue.ack', (connection, { params }, respond) => connection.acknowledge(params.q, respond));
reads('queue.unpop', (connection, _, respond) => connection.unpop(respond));
const changes = (method: string, run: Run) => METHODS.set(method, { role: 'read', effect: 'change', run });
changes('mesh.subscribe', (connection, { params }, respond) =>
  connection.subscribe(CHANNELS, params.c, respond, params),
);
changes('mesh.psubscribe', (connection, { params }, respond) => connection.subscribe(PATTERNS, params.p, respond));
changes('presence.follow', (connection, { params }, respond) => connection.presence().follow(params.c, respond));
changes('presence.unfollow', (connection, { params }, respond) => connection.presence().unfollow(params.c, respond));
changes('mesh.unsubscribe', (connection, { params }, respond) => connection.unsubscribe(CHANNELS, params.c, respond));
changes('mesh.punsubscribe', (connection, { params }, respond) => connection.unsubscribe(PATTERNS, params.p, respond));

export class ApiConnection extends Session implements Consumer, MessageSink {
  private socket: ServerWebSocket | null = null;
  private readonly bucket: TokenBucket | null;
  private readonly deferred: string[] = [];
  private deferredBytes = 0;
  private isCutOff = false;
  private readonly writeDeferred = (): void => {
    for (const text of this.deferred) this.socket?.send(text, false);
    this.deferred.length = 0;
    this.deferredBytes = 0;
  };
  /** True while a message is being handled. The socket is corked then, so immediate writes are batched. */
  private corked = false;
  private readonly order = new CallOrder();
  /** The approximate memory of the queued calls. */
  private queuedBytes = 0;
  private held = false;
  private leaving = false;
  private inFlight = 0;
  private subscriptions: SubscriberSession | null = null;
  private follows: PresenceWatches | null = null;
  /** True once the client has requested queue, channel or presence events. */
  private receives = false;
  private readonly isClosed = (): boolean => this.socket === null;

  constructor(
    readonly deps: WebSocketDeps,
    private readonly caller: Principal,
    private readonly address: string,
    private readonly flushLater: (connection: ApiConnection) => void,
  ) {
    super(apiSendLimit(deps.limits));
    this.bucket = deps.guard.connectionRate();
  }

  opened(socket: ServerWebSocket): void {
    this.socket = socket;
  }

  received(bytes: Buffer, isBinary: boolean): void {
    // Write deferred output first, because it is older than the response to this message.
    if (this.deferred.length > 0) this.writeDeferred();
    this.corked = true;
    try {
      const max = this.deps.limits.maxBodyBytes;
      if (bytes.length > max) this.refuse(tooLarge(max), idOfRefused(bytes.toString()));
      else if (isBinary && !isUtf8(bytes)) this.refuse(invalid('a message must be UTF-8 encoded JSON'), null);
      else this.handle(bytes);
    } catch (error) {
      this.refuse(this.deps.guard.bug(error), null);
    } finally {
      this.corked = false;
    }
  }

  private handle(bytes: Buffer): void {
    const publish = parseFastPublish(bytes);
    if (publish === null) return this.handleText(bytes.toString());
    const { channel, data, id } = publish;
    const refused = this.refusal('write');
    if (refused !== null) return this.refuse(refused, jsonOf(id));
    this.inFlight++;
    if (this.order.begin('publish')) this.publish(channel, data, id);
    else this.enqueue('publish', heapBytesOf(publish), jsonOf(id), () => this.publish(channel, data, id));
  }

  private publish(channel: string, data: Uint8Array, id: number | null): void {
    this.deps.operations.publish(channel, data, false, true, (error, result) => {
      this.inFlight--;
      if (error !== null) this.refuse(error, jsonOf(id));
      else if (id !== null && this.corked && this.socket !== null && isPlain(result)) {
        this.socket.send(encodePublishResponse(result.success, result.fail, id), false);
      } else this.write(resultEnvelope(countsJson(result), jsonOf(id)));
      this.order.done('publish');
      this.afterCall();
    });
  }

  /** Queues a call behind earlier ones, and pauses reading if too many are queued. */
  private enqueue(effect: Effect, bytes: number, id: string | null, run: () => void): void {
    const reservation = this.deps.requestBudget.reserve(this.queuedBytes + bytes < SMALL_REQUEST_BYTES ? 0 : bytes);
    if (reservation === null) {
      this.inFlight--;
      return this.refuse(new MeshError('overloaded', REQUESTS_FULL, 1), id);
    }
    this.queuedBytes += bytes;
    this.order.enqueue(effect, () => {
      this.queuedBytes -= bytes;
      reservation.release();
      run();
    });
    if ((this.order.length < MAX_QUEUED_CALLS && this.queuedBytes < MAX_QUEUED_BYTES) || this.held) return;
    this.held = true;
    this.socket?.hold(true);
  }

  /** Runs after each call completes, to resume reading or finish draining. */
  private afterCall(): void {
    if (this.held && this.order.length < MAX_QUEUED_CALLS / 2 && this.queuedBytes < MAX_QUEUED_BYTES / 2) {
      this.held = false;
      this.socket?.hold(false);
    }
    if (this.leaving && this.inFlight === 0) this.end(DRAINING, 'draining');
  }

  private handleText(text: string): void {
    if (text === 'ping') return this.write('pong');
    const envelope = parseObject(text);
    if (envelope === null)
      return this.refuse(invalid(depthProblem(text) ?? 'a message must be a JSON object, or the text ping'), null);
    const id = requestId(envelope, text);
    if (id instanceof MeshError) return this.refuse(id, null);
    const { m, p } = envelope;
    const method = typeof m === 'string' ? METHODS.get(m) : undefined;
    if (method === undefined) {
      const text = m === undefined ? 'the field m must name a method' : `no such method: ${excerpt(m)}`;
      return this.refuse(new MeshError('no_such_method', text), id);
    }
    const params = paramsOf(m, p);
    if (typeof params !== 'object' || Array.isArray(params))
      return this.refuse(invalid('the field p must be an object'), id);
    const refused = this.refusal(method.role);
    if (refused !== null) return this.refuse(refused, id);
    this.inFlight++;
    const traceparent = () => envelope.traceparent;
    const request = {
      params: params as Params,
      exact: () => exactParams(text),
      traceparent,
      isCancelled: this.isClosed,
    };
    const run = () => this.run(method, request, id);
    if (method.effect === undefined || this.order.begin(method.effect)) run();
    else this.enqueue(method.effect, heapBytesOf([text, envelope]), id, run);
  }

  private run({ effect, role, run }: Method, request: Request, id: string | null): void {
    const respond: JsonCallback = (error, json) => {
      this.inFlight--;
      if (error !== null) this.refuse(error, id);
      else this.write(resultEnvelope(json, id));
      if (effect !== undefined) this.order.done(effect);
      this.afterCall();
    };
    // Skip read calls after a disconnect, so that a closed connection is never subscribed.
    if (this.socket === null && role === 'read') return respond(null, '');
    try {
      run(this, request, respond);
    } catch (error) {
      respond(this.deps.guard.bug(error), '');
    }
  }

  private refusal(role: Role): MeshError | null {
    const refused = this.deps.guard.refusal('websocket', this.caller, this.address, role, this.bucket);
    if (refused !== null) return refused;
    if (this.leaving) return drainingError();
    if (this.inFlight >= MAX_IN_FLIGHT)
      return new MeshError('overloaded', `too many calls in flight on this connection (limit ${MAX_IN_FLIGHT})`, 1);
    return null;
  }

  private refuse(error: MeshError, id: string | null): void {
    this.deps.guard.failed(error);
    this.write(errorEnvelope(error, id));
  }

  /** Writes immediately if the socket is corked, and otherwise at the end of the event-loop iteration. */
  private write(text: string): void {
    if (this.socket === null) return;
    if (this.corked) return this.socket.send(text, false);
    this.deferredBytes += text.length;
    if (this.deferred.push(text) === 1) this.flushLater(this);
  }

  /** Writes the deferred output. */
  flush(): void {
    this.socket?.cork(this.writeDeferred);
  }

  /**
   * Closes the connection if its credentials are no longer valid, or if it receives events and has lost the read role.
   */
  recheck(): void {
    const refused = this.deps.guard.access.refusal(this.caller, 'read');
    if (refused === null || (refused.kind === 'forbidden' && !this.receives)) return;
    this.deps.guard.failed(refused);
    this.end(NOT_ALLOWED, refused.message);
  }

  /**
   * Closes the connection once its in-flight calls finish. A queue consumer stays connected until `clientsGone` is
   * true, because it cannot consume this node's queue through another node.
   */
  drain(clientsGone: boolean): void {
    this.leaving = clientsGone || !this.deps.queue.consumes(this);
    if (this.leaving && this.inFlight === 0) this.end(DRAINING, 'draining');
  }

  end(code: number, reason: string): void {
    this.flush();
    this.socket?.end(code, reason);
  }

  /** Stops queue, channel and presence delivery. Called as soon as the socket can no longer send. */
  closing(): void {
    this.deps.queue.cancel(this);
    this.subscriptions?.unsubscribeAll();
    this.follows?.close();
  }

  closed(): void {
    this.socket = null;
    this.deferred.length = 0;
    this.closing();
    this.deps.queue.gone(this);
  }

  drained(): void {
    this.deps.queue.drained(this);
  }

  pop({ t, k }: Params, respond: JsonCallback): void {
    this.receives = true;
    respond(this.deps.queue.consume(this, t, k), SUCCESS);
  }

  acknowledge(numbers: unknown, respond: JsonCallback): void {
    respond(this.deps.queue.acknowledge(this, numbers), SUCCESS);
  }

  unpop(respond: JsonCallback): void {
    const done = this.deps.queue.cancel(this);
    respond(done ? null : new MeshError('cancel_failed', 'this connection has not called queue.pop'), SUCCESS);
  }

  buffered(): number {
    return this.socket?.getBufferedAmount() ?? 0;
  }

  /** Writes queue events as one batch. */
  writeEvents(events: readonly string[]): void {
    this.socket?.cork(() => {
      for (const event of events) this.socket?.send(event, false);
    });
  }

  subscribe(type: SubscriptionKind, texts: unknown, respond: JsonCallback, from: StartingPoint = {}): void {
    // A consumer changes stored state.
    const refused = from.consumer == null ? null : this.deps.guard.access.refusal(this.caller, 'write');
    if (refused !== null) return respond(refused, '');
    this.receives = true;
    this.subscriber().subscribe(type, texts, (error, began) => respond(error, subscribedJson(began)), from);
  }

  unsubscribe(type: SubscriptionKind, texts: unknown, respond: JsonCallback): void {
    respond(this.subscriber().unsubscribe(type, texts), SUCCESS);
  }

  private subscriber(): SubscriberSession {
    this.subscriptions ??= new SubscriberSession(this.deps.backplane, this, this.deps.limits.maxPatterns);
    return this.subscriptions;
  }

  presence(): PresenceWatches {
    this.receives = true;
    this.follows ??= new PresenceWatches(this.deps.backplane, (event) => this.writeEvent(event));
    return this.follows;
  }

  /** Writes a presence or gap event, subject to the send buffer limit. */
  private writeEvent(event: string): void {
    if (this.admit(0) === 'sent') this.write(event);
  }

  recordDrop(reason: string): void {
    const { caller, address, deps } = this;
    recordDrop(deps.backplane, reason, { client: address, user: caller.name, transport: 'websocket' });
  }

  /**
   * Excludes events deferred in this event-loop iteration, because subscribers share their memory until they are
   * written.
   */
  override get socketBufferedBytes(): number {
    return this.isCutOff ? 0 : this.buffered();
  }

  protected abort(): void {
    this.isCutOff = true;
    this.deferred.length = 0;
    this.socket?.abort();
  }

  protected disconnectSlow(): void {
    setImmediate(() => this.end(SLOW, 'slow consumer'));
  }

  take(message: Message, pattern: string | null, missed: boolean): boolean {
    if (this.socket === null || this.isSlow || (!missed && this.admit(0) !== 'sent')) return false;
    const event = eventJson(message, pattern);
    this.write(event);
    if (missed) this.addReplayCredit(event.length);
    return true;
  }

  gap(channel: string | null, pattern: string | null): void {
    this.writeEvent(gapJson(channel, pattern));
  }

  consumerEnded(channel: string, reason: ConsumerEnd): void {
    this.writeEvent(JSON.stringify({ e: 'unsubscribed', p: { c: channel, reason } }));
  }

  get bufferedBytes(): number {
    return this.buffered() + this.deferredBytes;
  }
}

/** Returns true if the result has only counts, with no position or unconfirmed nodes. */
const isPlain = ({ unconfirmed, position }: PublishResult): boolean =>
  unconfirmed.length === 0 && position === undefined;

const jsonOf = (id: number | null): string | null => (id === null ? null : `${id}`);
