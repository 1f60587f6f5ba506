/**
 * One connected client: its requests in order, its replies in order, what it is subscribed to. Publishes run side by side, and
 * the mesh keeps their order; every other command waits until those before it are answered, and those behind it wait for it.
 */
import type { Socket } from 'node:net';
import { ANONYMOUS, type Principal, type Role } from '../../api/auth/authenticator.js';
import { recordDrop } from '../../core/drop-reasons.js';
import { MeshError } from '../../errors.js';
import type { Schedulable } from '../../flow-control/fair-scheduler.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import type { SendLimit } from '../../flow-control/session.js';
import { type Endpoint, plainIp } from '../../net/address.js';
import {
  type Answer,
  type Command,
  type CommandClient,
  type CommandContext,
  SAID,
  type Transaction,
} from './commands/types.js';
import { type OutputBatcher, OutputBuffer } from './output-buffer.js';
import type { PushCache } from './push-cache.js';
import { ReplyQueue } from './reply-queue.js';
import { encodeReply, failure, type Line, type Protocol, Push, type Reply } from './resp/encoder.js';
import { OVERSIZED, ProtocolError, type RequestBounds, RespParser } from './resp/parser.js';
import { Subscriptions } from './subscriptions.js';

/** What a client is given beside its socket. */
export interface ClientShell extends CommandContext {
  readonly pushes: PushCache;
  readonly outputs: OutputBatcher;
  readonly sendLimit: SendLimit;
  readonly maxSubscriptions: number;
  readonly maxPatterns: number;
}

/** Publishes of one client that wait for their counts; reading pauses beyond. */
const MAX_UNDER_WAY = 4096;
/** Requests of one piece of work. */
const AT_ONCE = 16;
/** Limits on the requests that are read ahead of the running command. Each word may become a subscription. */
const READ_AHEAD_WORDS = 512;
const READ_AHEAD_BYTES = 64 * 1024;
/** Matches the start of a read that begins with PUBLISH or SPUBLISH. */
const PUBLISH_NAME = /publish/i;
const PEEKED_BYTES = 16;
const LONGEST_NAME = 16;
/** How long a client that was ended may take to go, and how fast it must take its last answers. */
const LINGER_MS = 5000;
const MIN_BYTES_PER_MS = 16;
/** What somebody may send who has not logged in: as in Redis. */
const STRANGERS: RequestBounds = { maxArguments: 10, maxBulk: 16 * 1024, maxRequest: 64 * 1024 };

export class Client implements CommandClient, Schedulable, InboundSource {
  name = '';
  caller: Principal | null;
  replies: 'on' | 'off' | 'skip' = 'on';
  transaction: Transaction | null = null;
  lastCommand = 'NULL';
  readonly since = performance.now();
  readonly subscriptions: Subscriptions;

  private reader = new RespParser();
  readonly output: OutputBuffer;
  private readonly answers = new ReplyQueue((bytes) => this.output.write(bytes));
  /** Publishes under way. */
  private underWay = 0;
  /** A command that lets no other run beside it is under way. */
  private isBusy = false;
  /** Requests that were read but have not run yet, oldest first. A protocol error is reported when its turn comes. */
  private readonly queued: (Buffer[] | ProtocolError)[] = [];
  private queuedWords = 0;
  private queuedBytes = 0;
  /** The last request's first word, and what it means. */
  private word: Buffer | null = null;
  private command: Command | undefined;
  /** All that came is handled, but for a part of a request: what is lacking is further bytes. */
  private isHungry = true;
  private isClosed = false;
  private isDeferred = false;
  /** Takes no more requests; `isInputOver`: none will come, but those that came are still handled. */
  private ends = false;
  private isInputOver = false;
  /** When the request that is being read began, or bytes last came of it; milliseconds of the adapter's clock. */
  heardAt = 0;
  /** It was ended, and is cut then if it still has not gone: one that does not read would stay for ever, and keep a place. */
  cutAt = Number.POSITIVE_INFINITY;

  constructor(
    readonly id: number,
    readonly address: string,
    readonly ip: string,
    readonly shell: ClientShell,
    private readonly socket: Socket,
  ) {
    this.caller = shell.entrance.open ? ANONYMOUS : null;
    this.output = new OutputBuffer(shell.outputs, socket, shell.sendLimit, this);
    const gaveUp = (reason: string): void => this.gaveUp(reason);
    const listener = { output: this.output, pushes: shell.pushes, gaveUp };
    this.subscriptions = new Subscriptions(shell.mesh, shell.registry, shell, listener);
  }

  get protocol(): Protocol {
    return this.output.protocol;
  }

  set protocol(protocol: Protocol) {
    this.output.protocol = protocol;
  }

  get isSubscribed(): boolean {
    return this.subscriptions.size > 0;
  }

  get reached(): Endpoint {
    const { localAddress = '', localPort = 0 } = this.socket;
    return { ip: plainIp(localAddress) ?? '', port: localPort };
  }

  /** The next word is the client's: it has to log in, or a request has begun to come and its rest has not. */
  get isAwaited(): boolean {
    return this.isHungry && (this.caller === null || this.reader.isWithin);
  }

  received(bytes: Buffer, now: number): void {
    if (this.isClosed || this.ends) return;
    this.heardAt = now;
    this.reader.push(bytes);
    this.isHungry = false;
    if (this.isDeferred) return this.endSlice();
    if (PUBLISH_NAME.test(bytes.toString('latin1', 0, PEEKED_BYTES))) return this.defer();
    this.goOn();
    // While it waits for its turn nothing more is read.
    this.endSlice();
  }

  /**
   * The operating system reports readable sockets in no particular order. A PUBLISH therefore waits until all of them have been
   * read, so that it cannot overtake a SUBSCRIBE that arrived earlier on another connection.
   */
  private defer(): void {
    this.isDeferred = true;
    setImmediate(() => {
      this.isDeferred = false;
      this.goOn();
      this.endSlice();
    });
  }

  /** Writes without being asked, or a further reply of the command that runs. What is pushed comes whatever CLIENT REPLY said. */
  say(reply: Reply): void {
    if (this.replies === 'on' || reply instanceof Push) this.output.write(encodeReply(reply, this.protocol));
  }

  /** The client has shut its side: what came before is handled and answered, then the connection ends. */
  inputOver(): void {
    this.isInputOver = true;
    this.goOn();
  }

  endsAfterAnswer(): void {
    this.ends = true;
  }

  /** Takes no more requests, and closes when what is under way has been answered. */
  end(): void {
    if (this.isClosed) return;
    this.ends = true;
    this.socket.pause();
    if (this.underWay > 0 || this.isBusy) return;
    this.output.flush();
    this.release();
    this.socket.end();
    // What still comes is passed over, or the close would tear down what was just written.
    this.socket.resume();
    this.cutAt = performance.now() + LINGER_MS + this.output.socketBufferedBytes / MIN_BYTES_PER_MS;
  }

  /** The socket is gone. What came before is still handled, as Redis does: some send their messages and leave without a look at the answers. */
  gone(): void {
    if (this.isClosed) return;
    this.output.close();
    this.subscriptions.close();
    this.inputOver();
  }

  /** It is to go now, also where it was to end and does not take its last answers. */
  close(): void {
    if (!this.isClosed) this.release();
    this.socket.destroy();
  }

  private release(): void {
    this.isClosed = true;
    this.shell.entrance.shares.forget(this);
    this.output.close();
    this.subscriptions.close();
  }

  private goOn(): void {
    if (!this.isClosed && !this.ends) this.shell.entrance.shares.wake(this);
  }

  /** Handles what was read, in order, as far as it may run now. */
  runSlice(): boolean {
    for (let taken = 0; taken < AT_ONCE; taken++) if (!this.takeNext()) return false;
    return true;
  }

  endSlice(): void {
    if (this.isClosed || this.ends) return;
    if (!this.isHungry) this.readAhead();
    if (this.isHungry) this.socket.resume();
    else this.socket.pause();
    this.shell.entrance.shares.keeps(this, this.isHungry ? this.reader.keptBytes : 0);
  }

  /**
   * Prepares the subscriptions of SUBSCRIBE commands that cannot run yet, because an earlier one awaits its confirmation or the
   * client awaits its turn. Some clients do not wait for the reply and expect a later PUBLISH on another connection to reach them.
   * Reading stops at any command that is not allowed in subscribed mode, or that changes the login.
   */
  private readAhead(): void {
    const { caller, queued } = this;
    if (caller === null || this.transaction !== null || !this.shell.entrance.isValid(caller, 'read')) return;
    if (this.isBusy && !this.shell.commands.get(this.lastCommand)?.isForSubscribed) return;
    if (this.underWay > 0 && queued.length > 0) this.prepare(queued[0]);
    while (this.queuedWords < READ_AHEAD_WORDS && this.queuedBytes < READ_AHEAD_BYTES) {
      const last = queued.at(-1);
      if (last !== undefined && !this.allowsReadAhead(last)) return;
      const request = this.read();
      if (request === null) {
        this.isHungry = true;
        return;
      }
      this.enqueue(request, 'push');
      this.prepare(request);
    }
  }

  private prepare(request: Buffer[] | ProtocolError): void {
    if (request instanceof ProtocolError) return;
    const kind = this.commandOf(request[0])?.subscribes;
    if (kind === undefined) return;
    for (const name of request.slice(1, READ_AHEAD_WORDS)) this.subscriptions.prepare(kind, name);
  }

  private allowsReadAhead(request: Buffer[] | ProtocolError): boolean {
    const command = request instanceof ProtocolError ? undefined : this.commandOf(request[0]);
    return command?.isForSubscribed === true && !command.isForStrangers;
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

  private takeNext(): boolean {
    if (this.isBusy || this.isClosed || this.ends) return false;
    const request = this.nextRequest();
    this.isHungry = request === null;
    if (request === null) {
      if (this.isInputOver && this.underWay === 0 && !this.ends) this.end();
      return false;
    }
    const command = this.commandOf(request[0]);
    if (this.underWay >= MAX_UNDER_WAY || (this.underWay > 0 && !command?.isSideBySide)) {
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
    this.brokeProtocol(request.message);
    return null;
  }

  private read(): Buffer[] | ProtocolError | null {
    try {
      return this.reader.next(this.caller === null ? STRANGERS : this.shell.bounds);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      return error;
    }
  }

  private commandOf(name: Buffer): Command | undefined {
    // The reader gives the same Buffer for the same word as before.
    if (name !== this.word) {
      this.word = name;
      this.command =
        name.length > LONGEST_NAME ? undefined : this.shell.commands.get(name.toString('latin1').toLowerCase());
    }
    return this.command;
  }

  private brokeProtocol(text: string): void {
    this.shell.entrance.failed(new MeshError('invalid_argument', text));
    this.answers.fill(this.answers.place(), this.encoded(failure(`ERR Protocol error: ${text}`)));
    this.end();
  }

  get remoteAddress(): string {
    return this.address;
  }

  refuseUnfinished(why: string): void {
    this.reader = new RespParser();
    this.shell.entrance.failed(new MeshError('overloaded', why));
    this.answers.fill(this.answers.place(), this.encoded(failure(`ERR ${why}`)));
    this.end();
  }

  private run(command: Command | undefined, request: Buffer[]): void {
    const isSkipped = this.replies === 'skip';
    // The next one is answered, also while this one waits.
    if (isSkipped) this.replies = 'on';
    const instead = this.toldInstead(command, request);
    if (instead === 'stray') return this.close();
    const place = this.answers.place();
    const answer: Answer = (reply) => {
      if (command?.isSideBySide) this.underWay--;
      else this.isBusy = false;
      this.answers.fill(place, isSkipped ? NOTHING : this.encoded(reply));
      if (this.ends) this.end();
      else if (!this.isHungry || this.isInputOver || this.queued.length > 0) this.goOn();
    };
    if (instead === null && command !== undefined) {
      this.lastCommand = command.name;
      this.shell.totals.commands++;
      if (command.isSideBySide) this.underWay++;
      else this.isBusy = true;
      return command.run(this, request, answer);
    }
    this.answers.fill(place, isSkipped ? NOTHING : this.encoded(instead as Line));
  }

  /** What the client is told when the command does not run now; null when it does. */
  private toldInstead(command: Command | undefined, request: Buffer[]): Line | 'stray' | null {
    const refused = this.refusal(command, request);
    const { transaction } = this;
    if (transaction === null || command?.isForTransactions) return refused;
    if (refused === null) return transaction.add(command as Command, request);
    transaction.spoil();
    return refused;
  }

  /** Why it may not run; `stray` for who speaks HTTP, which Redis closes without a word. */
  private refusal(command: Command | undefined, request: readonly Buffer[]): Line | 'stray' | null {
    if (request === OVERSIZED) {
      const text = `request too large: the limit is ${this.shell.bounds.maxRequest} bytes (api.maxBodyBytes)`;
      this.shell.entrance.failed(new MeshError('too_large', text));
      return failure(`ERR ${text}`);
    }
    if (command === undefined)
      return /^(post|host:)$/i.test(request[0].toString('latin1', 0, 32)) ? 'stray' : unknownCommand(request);
    if (command.arity > 0 ? request.length !== command.arity : request.length < -command.arity)
      return failure(`ERR wrong number of arguments for '${command.name}' command`);
    if (this.caller === null || !this.shell.entrance.isValid(this.caller)) {
      this.caller = null;
      if (!command.isForStrangers) return failure('NOAUTH Authentication required.');
    } else if (command.role !== null) {
      const refused = this.shell.entrance.refusal(this.caller, this.ip, command.role);
      if (refused !== null) return this.failure(refused, command.name, command.role);
    }
    if (this.protocol === 2 && this.isSubscribed && !command.isForSubscribed) {
      return failure(
        `ERR Can't execute '${command.name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
      );
    }
    return null;
  }

  private failure(error: MeshError, command: string, role: Role): Line {
    this.shell.entrance.failed(error);
    if (error.kind === 'forbidden')
      return failure(
        `NOPERM User ${this.caller?.name} has no permissions to run the '${command}' command: it needs the role "${role}"`,
      );
    return failure(`ERR ${error.message}`);
  }

  private encoded(reply: Reply | typeof SAID): Uint8Array {
    return reply !== SAID && this.replies === 'on' ? encodeReply(reply, this.protocol) : NOTHING;
  }

  gaveUp(reason: string): void {
    const { address, name, caller, shell } = this;
    recordDrop(shell, reason, { client: address, user: caller?.name, name, transport: 'redis' });
  }
}

const NOTHING = Buffer.alloc(0);

function unknownCommand([name, ...args]: readonly Buffer[]): Line {
  const text = (bytes: Buffer): string => `'${bytes.toString().slice(0, 128)}'`;
  const begin = args.slice(0, 3).map(text).join(' ');
  return failure(
    `ERR unknown command ${text(name)}, with args beginning with: ${begin}. lumesh is a message bus, not a store: see docs/redis.md`,
  );
}
