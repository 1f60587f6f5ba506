/**
 * One Redis connection. Runs its commands and writes their replies in order. Publishes run concurrently, and the mesh
 * preserves their order. Any other command waits for all earlier commands and blocks later ones.
 */
import type { Socket } from 'node:net';
import {
  ANONYMOUS,
  type Principal,
  PUBLISHERS,
  quoteRoles,
  READERS,
  type Roles,
} from '../../api/auth/authenticator.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import { MeshError } from '../../errors.js';
import type { SendLimit } from '../../flow-control/client-output.js';
import type { Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import { type Endpoint, plainIp } from '../../net/address.js';
import {
  type Command,
  type CommandClient,
  type CommandContext,
  REPLIED,
  type Respond,
  type Transaction,
} from './commands/types.js';
import { type OutputBatcher, OutputBuffer } from './output-buffer.js';
import type { PushCache } from './push-cache.js';
import { ReplyQueue } from './reply-queue.js';
import { encodeReply, failure, type Line, type Protocol, Push, type Reply } from './resp/encoder.js';
import { OVERSIZED, ProtocolError, type RequestLimits, RespParser } from './resp/parser.js';
import { Subscriptions } from './subscriptions.js';

/** State shared by all clients of a listener. */
export interface ClientContext extends CommandContext {
  readonly pushes: PushCache;
  readonly outputs: OutputBatcher;
  readonly sendLimit: SendLimit;
  readonly maxSubscriptions: number;
  readonly maxPatterns: number;
}

/**
 * A reply, a rate limit that the command must wait for, or `stray` for an HTTP request, which Redis closes without a reply.
 */
type Refusal = Line | MeshError | 'stray';

/** Maximum number of publishes in flight per client. Reading pauses at this limit. */
const MAX_IN_FLIGHT = 4096;
/** Maximum number of requests per time slice. */
const REQUESTS_PER_SLICE = 16;
/** Limits on the requests that are read ahead of the running command. Each word may become a subscription. */
const READ_AHEAD_WORDS = 512;
const READ_AHEAD_BYTES = 64 * 1024;
/** Matches the start of a read that begins with PUBLISH or SPUBLISH. */
const PUBLISH_NAME = /publish/i;
const PEEKED_BYTES = 16;
const LONGEST_NAME = 16;
/** A closing client gets this grace period, plus time to read its remaining replies at the minimum rate below. */
const LINGER_MS = 5000;
const MIN_BYTES_PER_MS = 16;
/** Some clients reconnect without a backoff, so a connection stays open this long after a temporary failure. */
const RETRY_DELAY_MS = 1000;
/** Request limits for unauthenticated clients, as in Redis. */
const UNAUTHENTICATED_LIMITS: RequestLimits = { maxArguments: 10, maxBulk: 16 * 1024, maxRequest: 64 * 1024 };

export class Client implements CommandClient, Schedulable, InboundSource {
  readonly isStream = true;
  name = '';
  caller: Principal | null;
  replies: 'on' | 'off' | 'skip' = 'on';
  transaction: Transaction | null = null;
  lastCommand = 'NULL';
  private readonly since: number;
  readonly subscriptions: Subscriptions;

  private parser = new RespParser();
  readonly output: OutputBuffer;
  private readonly replyQueue = new ReplyQueue((bytes) => this.output.write(bytes));
  /** The number of publishes in flight. */
  private inFlight = 0;
  /** An exclusive command is running. */
  private isBusy = false;
  /** Requests that were read but have not run yet, oldest first. A protocol error is reported when its turn comes. */
  private readonly queued: (Buffer[] | ProtocolError)[] = [];
  private queuedWords = 0;
  private queuedBytes = 0;
  /** The name of the last request and its command, cached to skip the lookup. */
  private word: Buffer | null = null;
  private command: Command | undefined;
  /** All complete requests have been handled, so the client needs more input. */
  private needsInput = true;
  /** The last time slice ended before all requests that were ready had run. */
  private hasMore = false;
  private isClosed = false;
  private isDeferred = false;
  /** No further requests will run. In contrast, `isInputEnded` still lets the received requests run. */
  private isClosing = false;
  private isInputEnded = false;
  private isClosingForRetry = false;
  /** The monotonic time of the last input, in milliseconds. */
  lastInputAt = 0;
  /**
   * The deadline for aborting a closing connection. Without it, a client that never reads would hold its slot forever.
   */
  abortAt = Number.POSITIVE_INFINITY;

  constructor(
    readonly id: number,
    readonly address: string,
    readonly ip: string,
    readonly context: ClientContext,
    private readonly socket: Socket,
  ) {
    this.since = context.clock.now();
    this.caller = context.host.open ? ANONYMOUS : null;
    this.output = new OutputBuffer(context.outputs, socket, context.sendLimit, this);
    this.subscriptions = new Subscriptions(context.mesh, context.registry, context, {
      output: this.output,
      pushes: context.pushes,
      reportDrop: (reason) => this.reportDrop(reason),
      close: () => this.close(),
      gap: (name) => this.context.mesh.disconnectsOnGap(name) && this.closeAfterLoss(),
      missed: () => this.context.mesh.disconnectsOnLoss() && this.closeAfterLoss(),
      closeForRetry: () => this.closeForRetry(),
    });
  }

  get protocol(): Protocol {
    return this.output.protocol;
  }

  set protocol(protocol: Protocol) {
    this.output.protocol = protocol;
  }

  get ageMs(): number {
    return this.context.clock.now() - this.since;
  }

  get isSubscribed(): boolean {
    return this.subscriptions.size > 0;
  }

  get localEndpoint(): Endpoint {
    const { localAddress = '', localPort = 0 } = this.socket;
    return { ip: plainIp(localAddress) ?? '', port: localPort };
  }

  /** True if the node is waiting for the client to authenticate or to complete a request. */
  get isWaitingForClient(): boolean {
    return this.needsInput && (this.caller === null || this.parser.hasPartialRequest);
  }

  received(bytes: Buffer, now: number): void {
    if (this.isClosed || this.isClosing) return;
    this.lastInputAt = now;
    this.parser.push(bytes);
    this.needsInput = false;
    if (this.isDeferred) return this.endSlice();
    if (PUBLISH_NAME.test(bytes.toString('latin1', 0, PEEKED_BYTES))) return this.defer();
    this.schedule();
    // Pause the socket if the client is waiting for its time slice.
    this.endSlice();
  }

  /**
   * The operating system reports readable sockets in no particular order. A PUBLISH therefore waits until all of them have been
   * read, so that it cannot overtake a SUBSCRIBE that arrived earlier on another connection.
   */
  private defer(): void {
    this.isDeferred = true;
    this.context.outputs.expectMore();
    setImmediate(() => {
      this.isDeferred = false;
      this.schedule();
      this.endSlice();
    });
  }

  /** Writes a push or an additional reply of the running command. CLIENT REPLY does not suppress pushes. */
  writeReply(reply: Reply): void {
    if (this.replies === 'on' || reply instanceof Push) this.output.write(encodeReply(reply, this.protocol));
  }

  /** Handles a half-close: runs and answers the received requests, then closes the connection. */
  endInput(): void {
    this.isInputEnded = true;
    this.schedule();
  }

  closeAfterReply(): void {
    this.isClosing = true;
  }

  /** Stops accepting requests, and closes after the commands in flight have been answered. */
  end(): void {
    if (this.isClosed) return;
    this.isClosing = true;
    this.socket.pause();
    if (this.inFlight > 0 || this.isBusy) return;
    this.output.flush();
    this.release();
    this.socket.end();
    // Discard further input. Closing with unread data would reset the connection and lose the last replies.
    this.socket.resume();
    this.abortAt = this.context.clock.now() + LINGER_MS + this.output.socketBufferedBytes / MIN_BYTES_PER_MS;
  }

  /**
   * Handles a closed socket. As in Redis, received requests still run, because some clients disconnect without reading
   * replies.
   */
  socketClosed(): void {
    if (this.isClosed) return;
    this.output.close();
    this.subscriptions.close();
    this.endInput();
  }

  /** Aborts the connection, even if replies are still buffered. */
  close(): void {
    if (!this.isClosed) this.release();
    this.socket.destroy();
  }

  /** A Redis subscriber expects to miss messages only while it is disconnected, and the protocol has no other notice. */
  private closeAfterLoss(): void {
    if (this.isClosed) return;
    this.reportDrop('redis_gap');
    this.close();
  }

  private closeForRetry(): void {
    if (!this.isClosingForRetry) this.context.clock.after(RETRY_DELAY_MS, () => this.close());
    this.isClosingForRetry = true;
  }

  private release(): void {
    this.isClosed = true;
    this.transaction?.abort();
    this.context.host.scheduler.forget(this);
    this.output.close();
    this.subscriptions.close();
  }

  private schedule(): void {
    if (!this.isClosed && !this.isClosing) this.context.host.scheduler.wake(this);
  }

  /** Runs the next batch of requests. Returns true if more may be ready. */
  runSlice(): boolean {
    this.hasMore = true;
    for (let taken = 0; taken < REQUESTS_PER_SLICE && this.hasMore; taken++) this.hasMore = this.runNext();
    return this.hasMore;
  }

  endSlice(): void {
    if (this.isClosed || this.isClosing) return;
    if (this.hasMore) this.context.outputs.expectMore();
    if (!this.needsInput) this.readAhead();
    if (this.needsInput) this.socket.resume();
    else this.socket.pause();
    this.context.host.scheduler.recordPartial(this, this.needsInput ? this.parser.bufferedBytes : 0);
  }

  /**
   * Prepares the subscriptions of SUBSCRIBE commands that cannot run yet, because an earlier one awaits its confirmation or the
   * client awaits its turn. Some clients do not wait for the reply and expect a later PUBLISH on another connection to reach them.
   * Reading stops at any command that is not allowed in subscribed mode, or that changes the login.
   */
  private readAhead(): void {
    const { caller, queued } = this;
    if (caller === null || this.transaction !== null || !this.context.host.isValid(caller, READERS)) return;
    if (this.isBusy && !this.context.commands.get(this.lastCommand)?.allowedWhileSubscribed) return;
    if (this.inFlight > 0 && queued.length > 0) this.prepare(queued[0]);
    while (this.queuedWords < READ_AHEAD_WORDS && this.queuedBytes < READ_AHEAD_BYTES) {
      const last = queued.at(-1);
      if (last !== undefined && !this.allowsReadAhead(last)) return;
      const request = this.read();
      if (request === null) {
        this.needsInput = true;
        return;
      }
      this.enqueue(request, 'push');
      this.prepare(request);
    }
  }

  private prepare(request: Buffer[] | ProtocolError): void {
    if (request instanceof ProtocolError) return;
    const command = this.commandOf(request[0]);
    const kind = command?.subscribes;
    if (kind === undefined || this.caller === null) return;
    if (!this.context.host.isValid(this.caller, READERS, () => command?.channels?.(request) ?? null)) return;
    for (const name of request.slice(1, READ_AHEAD_WORDS)) this.subscriptions.prepare(kind, name);
  }

  private allowsReadAhead(request: Buffer[] | ProtocolError): boolean {
    const command = request instanceof ProtocolError ? undefined : this.commandOf(request[0]);
    return command?.allowedWhileSubscribed === true && !command.allowedUnauthenticated;
  }

  private enqueue(request: Buffer[] | ProtocolError, end: 'push' | 'unshift'): void {
    this.queued[end](request);
    this.countQueued(request, 1);
  }

  private countQueued(request: Buffer[] | ProtocolError, sign: 1 | -1): void {
    if (request instanceof ProtocolError) return;
    this.queuedWords += sign * request.length;
    for (const word of request) this.queuedBytes += sign * word.length;
  }

  private runNext(): boolean {
    if (this.isBusy || this.isClosed || this.isClosing) return false;
    const request = this.nextRequest();
    this.needsInput = request === null;
    if (request === null) {
      if (this.isInputEnded && this.inFlight === 0 && !this.isClosing) this.end();
      return false;
    }
    const command = this.commandOf(request[0]);
    if (this.inFlight >= MAX_IN_FLIGHT || (this.inFlight > 0 && !command?.isConcurrent)) {
      this.enqueue(request, 'unshift');
      return false;
    }
    this.run(command, request);
    return true;
  }

  private nextRequest(): Buffer[] | null {
    let request = this.queued.shift() ?? null;
    if (request !== null) this.countQueued(request, -1);
    else {
      this.subscriptions.dropPrepared();
      request = this.read();
    }
    if (!(request instanceof ProtocolError)) return request;
    this.failProtocol(request.message);
    return null;
  }

  private read(): Buffer[] | ProtocolError | null {
    try {
      return this.parser.next(this.caller === null ? UNAUTHENTICATED_LIMITS : this.context.limits);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return error;
    }
  }

  private commandOf(name: Buffer): Command | undefined {
    // The parser returns the same Buffer for a repeated command name.
    if (name !== this.word) {
      this.word = name;
      this.command =
        name.length > LONGEST_NAME ? undefined : this.context.commands.get(name.toString('latin1').toLowerCase());
    }
    return this.command;
  }

  private failProtocol(text: string): void {
    this.context.host.failed(new MeshError('invalid_argument', text));
    this.replyQueue.fill(this.replyQueue.reserve(), this.encoded(failure(`ERR Protocol error: ${text}`)));
    this.end();
  }

  get remoteAddress(): string {
    return this.address;
  }

  rejectPartial(cause: string): void {
    this.parser = new RespParser();
    this.context.host.failed(new MeshError('overloaded', cause));
    this.replyQueue.fill(this.replyQueue.reserve(), this.encoded(failure(`ERR ${cause}`)));
    this.end();
  }

  private run(command: Command | undefined, request: Buffer[]): void {
    const intercepted = this.intercept(command, request);
    if (intercepted === 'stray') return this.close();
    if (intercepted instanceof MeshError) return this.postpone(request, intercepted);
    const isSkipped = this.replies === 'skip';
    // SKIP applies only to this command, even if the next one starts before it completes.
    if (isSkipped) this.replies = 'on';
    const place = this.replyQueue.reserve();
    const answer: Respond = (reply) => {
      if (command?.isConcurrent) this.inFlight--;
      else this.isBusy = false;
      this.replyQueue.fill(place, isSkipped ? NOTHING : this.encoded(reply));
      if (this.isClosing) this.end();
      else if (!this.needsInput || this.isInputEnded || this.queued.length > 0) this.schedule();
    };
    if (intercepted === null && command !== undefined) {
      this.lastCommand = command.name;
      this.context.totals.commands++;
      if (command.isConcurrent) this.inFlight++;
      else this.isBusy = true;
      return command.run(this, request, answer);
    }
    this.replyQueue.fill(place, isSkipped ? NOTHING : this.encoded(intercepted as Line));
  }

  /**
   * Runs a subscribe command again when the rate limit allows it. The client would not retry after an error, and after a
   * disconnect it would repeat all of its subscribe commands and reach the limit again.
   */
  private postpone(request: Buffer[], { retryAfter = 1 }: MeshError): void {
    this.enqueue(request, 'unshift');
    this.isBusy = true;
    this.context.clock.after(Math.ceil(retryAfter * 1000), () => {
      this.isBusy = false;
      if (this.isClosing) this.end();
      else this.schedule();
    });
  }

  /** Returns the refusal or QUEUED reply if the command must not run now, or null. */
  private intercept(command: Command | undefined, request: Buffer[]): Refusal | null {
    const refused = this.refusal(command, request);
    const { transaction } = this;
    if (transaction === null || command?.runsInsideMulti) return refused;
    if (refused === null) return transaction.add(command as Command, request);
    transaction.abort();
    return refused;
  }

  /** Returns why the command may not run, or null. */
  private refusal(command: Command | undefined, request: readonly Buffer[]): Refusal | null {
    if (request === OVERSIZED) {
      const text = `request too large: the limit is ${this.context.limits.maxRequest} bytes (api.maxBodyBytes)`;
      this.context.host.failed(new MeshError('too_large', text));
      return failure(`ERR ${text}`);
    }
    if (command === undefined)
      return /^(post|host:)$/i.test(request[0].toString('latin1', 0, 32)) ? 'stray' : unknownCommand(request);
    if (command.arity > 0 ? request.length !== command.arity : request.length < -command.arity)
      return failure(`ERR wrong number of arguments for '${command.name}' command`);
    if (this.caller === null || !this.context.host.isValid(this.caller)) {
      this.caller = null;
      this.reportRefusal(command, null, { kind: 'not_authorised', message: 'the Redis client has not logged in' });
      if (!command.allowedUnauthenticated) return failure('NOAUTH Authentication required.');
    } else if (command.role !== null) {
      const refused = this.context.host.refusal(
        this.caller,
        this.ip,
        command.role,
        () => command.channels?.(request) ?? null,
      );
      if (refused?.kind === 'overloaded' && command.subscribes && this.transaction === null) return refused;
      if (refused !== null) {
        this.reportRefusal(command, request, refused);
        return this.failure(refused, command.name, command.role);
      }
    }
    if (this.protocol === 2 && this.isSubscribed && !command.allowedWhileSubscribed) {
      return failure(
        `ERR Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    }
    return null;
  }

  /** Reports a refused publish to traces. `request` is null for an unknown caller, whose channels are not recorded. */
  private reportRefusal(
    command: Command,
    request: readonly Buffer[] | null,
    { kind, message }: Pick<MeshError, 'kind' | 'message'>,
  ): void {
    if (command.role !== PUBLISHERS) return;
    const channels = (request && command.channels?.(request)) ?? [];
    this.context.mesh.publishObserver?.refused({ channels, address: this.ip, reason: kind, text: message });
  }

  private failure(error: MeshError, command: string, roles: Roles): Line {
    const { host } = this.context;
    host.failed(error);
    if (error.kind === 'forbidden') {
      const cause = host.isValid(this.caller!, roles) ? error.message : `it needs the role ${quoteRoles(roles)}`;
      return failure(`NOPERM User ${this.caller?.name} has no permissions to run the '${command}' command: ${cause}`);
    }
    return failure(`ERR ${error.message}`);
  }

  private encoded(reply: Reply | typeof REPLIED): Uint8Array {
    return reply !== REPLIED && this.replies === 'on' ? encodeReply(reply, this.protocol) : NOTHING;
  }

  reportDrop(reason: string): void {
    const { address, name, caller, context } = this;
    recordDrop(context, reason, { client: address, user: caller?.name, name, transport: 'redis' });
  }
}

const NOTHING = Buffer.alloc(0);

function unknownCommand([name, ...args]: readonly Buffer[]): Line {
  const text = (bytes: Buffer): string => `'${bytes.toString().slice(0, 128)}'`;
  const begin = args.slice(0, 3).map(text).join(' ');
  return failure(
    `ERR unknown command ${text(name)}, with args beginning with: ${begin}. lumesh is a message bus, not a store: see docs/compatibility/redis.md`,
  );
}
