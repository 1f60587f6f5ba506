/**
 * One connection of the WebSocket API. It handles requests, writes responses and events, and releases its subscriptions
 * on close.
 */

import { isUtf8 } from 'node:buffer';
import type { ApiConfig } from '../../config/schema.js';
import { formatPosition } from '../../core/history/log/position.js';
import type { Message, SubscriptionEnd } from '../../core/message/message.js';
import { NO_COUNTS, type WriteSuccess } from '../../core/message/outcome.js';
import { backendView } from '../../core/message/views.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { TokenBucket } from '../../core/util/token-bucket.js';
import { ConnectionRefusal, MeshError, notExecuted } from '../../errors.js';
import { apiSendLimit, ClientOutput } from '../../flow-control/client-output.js';
import type { FairScheduler } from '../../flow-control/fair-scheduler.js';
import { type HeapBudget, heapBytesOf, REQUESTS_FULL, SMALL_REQUEST_BYTES } from '../../flow-control/heap-budget.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import { type ChannelScope, NO_CHANNELS, type Principal, type Role } from '../auth/authenticator.js';
import type { RequestGuard } from '../auth/request-guard.js';
import { BackendSubscriptions, type MessageSink } from '../backend-subscriptions.js';
import type { Backplane } from '../backplane.js';
import type { Dispatcher, Respond } from '../dispatcher.js';
import { tooLarge } from '../http/exchange.js';
import { decodeRequest } from '../json.js';
import type { Effect } from '../methods/declaration.js';
import { encodeTypedPayload } from '../methods/payload.js';
import { type ConnectionHandlers, METHODS } from '../methods/table.js';
import { type Published, receiptOf, validateAndPublish } from '../publisher.js';
import type { Consumer } from '../queue/consumer.js';
import type { Queue } from '../queue/queue.js';
import { type CallMode, needsOrderedCalls } from './call-mode.js';
import { CallOrder } from './call-order.js';
import { connectionHandlers } from './connection-handlers.js';
import { PresenceWatches } from './presence-watches.js';
import type { ParsedRequest, Protocol, RequestId } from './protocol.js';
import type { FastPublish } from './publish-fast-path.js';
import type { ServerWebSocket } from './socket.js';

/** The WebSocket or event stream that carries a connection. */
export type ApiSocket = Pick<
  ServerWebSocket,
  'send' | 'cork' | 'hold' | 'getBufferedAmount' | 'tick' | 'end' | 'abort'
>;

/** The dependencies that all WebSocket API connections share. */
export interface WebSocketDeps {
  readonly guard: RequestGuard;
  readonly dispatcher: Dispatcher;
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
/** A result that takes the deferred output above this size is written at once. */
const MAX_DEFERRED_BYTES = 256 * 1024;
/** The approximate memory of the callbacks of one call in flight. */
const CALL_BYTES = 1024;
const NO_MEMORY =
  'this node has no memory for another call on this connection (1/16 of the V8 heap); wait for responses, or use HTTP';
/** After this code with the reason "draining", lumesh-client assumes that no unanswered call was executed. */
const DRAINING = 1012;
const SLOW = 1013;
const NOT_ALLOWED = 1008;

const NO_OPTIONS = {};

/** The most recently encoded message of each protocol, so that all subscribers of one message share one string. */
const lastEvents = new Map<
  Protocol,
  { readonly message: Message; readonly pattern: string | null; readonly json: string }
>();

function messageEvent(protocol: Protocol, message: Message, pattern: string | null): string {
  const last = lastEvents.get(protocol);
  if (last?.message === message && last.pattern === pattern) return last.json;
  const json = protocol.event('message', {
    channel: message.channel,
    pattern: pattern ?? undefined,
    ...encodeTypedPayload(message),
    position: message.position && formatPosition(message.position),
    ...backendView(message),
  });
  lastEvents.set(protocol, { message, pattern, json });
  return json;
}

export class ApiConnection extends ClientOutput implements Consumer, MessageSink {
  private socket: ApiSocket | null = null;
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
  private readonly subscriptions: BackendSubscriptions;
  private readonly watches: PresenceWatches;
  private readonly connectionHandlers: ConnectionHandlers;
  /** For each kind of event that the connection has requested, the roles of which its user must keep one. */
  private readonly neededRoles = new Set<readonly Role[]>();
  /** True once the socket can no longer send. */
  private isClosing = false;

  constructor(
    private readonly deps: WebSocketDeps,
    private readonly protocol: Protocol,
    private readonly mode: CallMode,
    private readonly caller: Principal,
    private readonly address: string,
    private readonly flushLater: (connection: ApiConnection) => void,
  ) {
    super(apiSendLimit(deps.limits, deps.outbound));
    this.bucket = deps.guard.connectionRate();
    this.subscriptions = new BackendSubscriptions(deps.backplane, this, deps.limits.maxPatterns);
    this.watches = new PresenceWatches(deps.backplane, (change) =>
      this.writeEvent(protocol.event('presence.change', change)),
    );
    this.connectionHandlers = connectionHandlers({
      subscriptions: this.subscriptions,
      watches: this.watches,
      queue: deps.queue,
      reader: this,
      receivesAs: (roles) => this.neededRoles.add(roles),
    });
  }

  opened(socket: ApiSocket): void {
    this.socket = socket;
  }

  received(bytes: Buffer, isBinary: boolean): void {
    // Write deferred output first, because it is older than the response to this message.
    if (this.deferred.length > 0) this.writeDeferred();
    this.corked = true;
    try {
      const max = this.deps.limits.maxBodyBytes;
      if (bytes.length > max) this.refuseMessage(tooLarge(max), decodeRequest(bytes));
      else if (isBinary && !isUtf8(bytes))
        this.refuseMessage(new MeshError('invalid_argument', 'a message must be UTF-8 encoded JSON'));
      else this.handle(bytes);
    } catch (error) {
      this.refuseMessage(this.deps.guard.bug(error));
    } finally {
      this.corked = false;
    }
  }

  private handle(bytes: Buffer): void {
    // The fast path bypasses the dispatcher, and with it the admission queue.
    const request = this.mode === 'ordered' ? this.protocol.fastPath.parse(bytes) : null;
    if (request === null) return this.handleText(decodeRequest(bytes));
    const refused = this.refusal(METHODS.publish.roles, [request.channel]);
    if (refused !== null) return this.refuseCall('publish', { channel: request.channel }, refused, jsonOf(request.id));
    this.inFlight++;
    if (this.order.begin('publish')) this.publish(request);
    else this.enqueue('publish', heapBytesOf(request), jsonOf(request.id), () => this.publish(request));
  }

  private publish(request: FastPublish): void {
    const { protocol } = this;
    const { id } = request;
    const published: Published = (error, result) => {
      this.inFlight--;
      if (error !== null) this.refuse(error, jsonOf(id));
      else if (id !== null && this.corked && this.socket !== null && isPlain(result)) {
        this.socket.send(protocol.fastPath.encodeResponse(result.success, result.fail, id), false);
      } else this.write(protocol.result(protocol.receipt(receiptOf(result)), jsonOf(id)));
      this.order.done('publish');
      this.afterCall();
    };
    const refused = validateAndPublish(this.deps.backplane, request, NO_OPTIONS, published);
    if (refused !== null) published(refused, NO_COUNTS);
  }

  /** Queues a call behind earlier ones, and pauses reading if too many are queued. */
  private enqueue(effect: Effect, bytes: number, id: RequestId, run: () => void, request?: ParsedRequest): void {
    const reservation = this.deps.requestBudget.reserve(this.queuedBytes + bytes < SMALL_REQUEST_BYTES ? 0 : bytes);
    if (reservation === null) {
      this.inFlight--;
      const error = notExecuted(new MeshError('overloaded', REQUESTS_FULL, 1));
      if (request !== undefined) this.auditRefusal(request, error);
      return this.refuse(error, id);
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
    const request = this.protocol.parse(text);
    if ('error' in request) {
      this.deps.guard.failed(request.error);
      return this.write(request.response);
    }
    const { endpoint, id } = request;
    const { effect } = endpoint.method;
    const refused = this.refusal(endpoint.roles, NO_CHANNELS);
    if (refused !== null) return this.refuseRequest(request, refused);
    if (this.mode === 'independent') return this.runIndependently(request, text);
    this.inFlight++;
    if (effect === undefined) return this.run(request);
    const run = (): void => this.run(request, () => this.order.done(effect));
    if (this.order.begin(effect)) run();
    else this.enqueue(effect, heapBytesOf([text, request.envelope]), id, run, request);
  }

  /** The node keeps reading while such calls wait, so they count toward a node-wide memory limit. */
  private runIndependently(request: ParsedRequest, text: string): void {
    const { endpoint, id, envelope } = request;
    if (endpoint.method.needsConnection) return this.refuse(needsOrderedCalls(endpoint.method.name), id);
    const reservation = this.deps.requestBudget.reserveSpare(CALL_BYTES + heapBytesOf([text, envelope]));
    if (reservation === null) {
      this.recordDrop('request_memory');
      const error = new ConnectionRefusal('overloaded', NO_MEMORY, 1);
      return this.refuseRequest(request, error);
    }
    this.inFlight++;
    this.run(request, () => reservation.release());
  }

  private run(request: ParsedRequest, onResponse?: () => void): void {
    const { endpoint, id, envelope } = request;
    const { needsConnection } = endpoint.method;
    const respond: Respond = (error, json) => {
      this.inFlight--;
      if (error !== null) this.refuse(error, id);
      else this.writeResult(json, id);
      onResponse?.();
      this.afterCall();
    };
    // Changes that were queued before a disconnect still run, but a closed connection is never subscribed.
    if (this.socket === null && needsConnection) return respond(null, '');
    const call = {
      caller: this.caller,
      address: this.address,
      via: 'websocket',
      // The dispatcher passes a call without these handlers through the admission queue.
      connectionHandlers: this.mode === 'ordered' ? this.connectionHandlers : undefined,
      isCancelled: () => this.isClosing || this.isSlow,
      traceparent: () => envelope.traceparent,
    };
    try {
      endpoint.run(this.deps.dispatcher, request, call, respond);
    } catch (error) {
      respond(this.deps.guard.bug(error), '');
    }
  }

  private refusal(roles: readonly Role[], scope: ChannelScope): MeshError | null {
    const refused = this.deps.guard.refusal('websocket', this.caller, this.address, roles, scope, this.bucket);
    if (refused !== null) return refused;
    if (this.leaving) {
      const { kind, message, retryAfter } = this.deps.guard.connectionError();
      return new ConnectionRefusal(kind, message, retryAfter);
    }
    if (this.inFlight < MAX_IN_FLIGHT) return null;
    const text = `too many calls in flight on this connection (limit ${MAX_IN_FLIGHT}); wait for responses before you send more`;
    return new ConnectionRefusal('overloaded', text, 1);
  }

  private refuse(error: MeshError, id: RequestId): void {
    this.deps.guard.failed(error);
    this.write(this.protocol.error(error, id, this.mode));
  }

  private refuseCall(method: string, params: ParsedRequest['params'], error: MeshError, id: RequestId): void {
    this.deps.guard.refusedCall({ method, params, address: this.address }, error);
    this.refuse(error, id);
  }

  private refuseRequest(request: ParsedRequest, error: MeshError): void {
    this.auditRefusal(request, error);
    this.refuseCall(request.endpoint.method.name, request.params, error, request.id);
  }

  private auditRefusal(request: ParsedRequest, error: MeshError): void {
    const origin = { caller: this.caller, address: this.address, via: 'websocket' };
    this.deps.dispatcher.auditRefusal(request.endpoint, request, origin, error);
  }

  /** Refuses a message without parsing it as a request. */
  private refuseMessage(error: MeshError, text = ''): void {
    this.refuse(error, this.protocol.idOfRefused(text));
  }

  /** Writes immediately if the socket is corked, and otherwise at the end of the event-loop iteration. */
  private write(text: string | null): void {
    if (this.socket === null || text === null) return;
    if (this.corked) return this.socket.send(text, false);
    this.deferredBytes += text.length;
    if (this.deferred.push(text) === 1) this.flushLater(this);
  }

  /** Many large results can arrive in one event-loop iteration, and only the socket applies the limits of send buffers. */
  private writeResult(json: string, id: RequestId): void {
    this.write(this.protocol.result(json, id));
    if (this.deferredBytes > MAX_DEFERRED_BYTES) this.flush();
  }

  /** Writes the deferred output. */
  flush(): void {
    this.socket?.cork(this.writeDeferred);
  }

  /** Closes the connection if its credentials are no longer valid, or if it receives events that its user may not. */
  recheck(): void {
    const { access } = this.deps.guard;
    const needed = access.isValid(this.caller) ? [...this.neededRoles] : [[]];
    const refused = needed
      .map((roles) => access.refusal(this.caller, roles, NO_CHANNELS))
      .find((error) => error !== null);
    if (refused === undefined) return;
    this.deps.guard.failed(refused);
    // Independent calls that have started get their responses, as HTTP requests do. All later calls are refused.
    if (this.mode === 'independent') this.drain(true);
    else this.end(NOT_ALLOWED, refused.message);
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
    this.isClosing = true;
    this.deps.queue.cancel(this);
    this.subscriptions.unsubscribeAll();
    this.watches.close();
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

  buffered(): number {
    return this.socket?.getBufferedAmount() ?? 0;
  }

  /** Writes queue events as one batch. */
  writeEvents(events: readonly string[]): void {
    this.socket?.cork(() => {
      for (const event of events) this.socket?.send(this.encodeEvent(event), false);
    });
  }

  encodeEvent(event: string): string {
    return this.protocol.queueEvent(event);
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

  protected override flushEarly(): void {
    this.flush();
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
    const event = messageEvent(this.protocol, message, pattern);
    this.write(event);
    if (missed) this.addReplayCredit(event.length);
    return true;
  }

  gap(channel: string | null, pattern: string | null): void {
    this.writeEvent(this.protocol.event('gap', { channel: channel ?? undefined, pattern: pattern ?? undefined }));
  }

  subscriptionEnded(channel: string, reason: SubscriptionEnd): void {
    this.writeEvent(this.protocol.event('unsubscribed', { channel, reason }));
  }

  get bufferedBytes(): number {
    return this.buffered() + this.deferredBytes;
  }
}

/** Returns true if the result has only counts, with no position or unconfirmed nodes. */
const isPlain = ({ unconfirmed, position }: WriteSuccess): boolean =>
  unconfirmed.length === 0 && position === undefined;

const jsonOf = (id: number | null): RequestId => (id === null ? null : `${id}`);
