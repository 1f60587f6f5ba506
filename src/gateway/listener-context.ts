/** What all connections of one server share: its limits, the numbers it keeps, and the moment of the idle sweep. */
import type { ServerConfig } from '../config/schema.js';
import { clientFields, recordDrop } from '../core/drop-reasons.js';
import type { Message } from '../core/message.js';
import type { Clock, Log, Meter, Random, Subscriber } from '../core/ports.js';
import { TokenBucket } from '../core/util/token-bucket.js';
import type { InboundBudget } from '../flow-control/inbound-budget.js';
import type { OutboundBudget } from '../flow-control/outbound-budget.js';
import type { SendLimit } from '../flow-control/session.js';
import type { TrustedProxies } from '../net/trusted-proxies.js';
import type { MessageEncoder, ServerScript, Subscribe } from './handlers.js';
import type { ReadThrottle } from './read-throttle.js';
import type { WriteBatcher } from './write-batcher.js';

/** Refused clients that are logged at once, and then per second: strangers can cause thousands. */
const REFUSALS_AT_ONCE = 10;
const REFUSALS_PER_SECOND = 0.2;
/** Plain requests that are answered in one turn before each further one is its connection's last. */
const ANSWERS_PER_TURN = 500;
/** A refusal's reason is cut to this in the log. */
const REASON_CHARACTERS = 200;

/** What a server is made of. */
export interface ServerOptions<Script> {
  readonly config: ServerConfig;
  readonly script: Script;
  /** The port may be shared with other processes of this machine. */
  readonly share: boolean;
  readonly clock: Clock;
  readonly log: Log;
  readonly meter: Meter;
  readonly turn: WriteBatcher;
  readonly intake: ReadThrottle;
  readonly outboundBudget: OutboundBudget;
  readonly unfinished: InboundBudget;
  /** What the node may keep for its clients; it bounds what uWebSockets.js gathers for each. */
  readonly waitingBytes: number;
  /** Whose word on a client's address is believed. */
  readonly proxies: TrustedProxies;
  readonly newClientId: () => string;
  readonly random: Random;
  readonly subscribe: Subscribe;
  readonly unsubscribe: (subscriber: Subscriber) => void;
}

interface GivenUp {
  readonly id: string;
  readonly user: string;
  readonly remoteAddress: string;
  /** Bytes. */
  readonly bufferedBytes: number;
}

interface Refused {
  readonly status: number;
  readonly body: string;
  readonly drop?: string | null;
}

export class ListenerContext<Script extends ServerScript> {
  readonly config: ServerConfig;
  /** Bound of what may wait for one client, in bytes. */
  readonly bound: number;
  readonly sendLimit: SendLimit;
  readonly maxPayload: number;
  readonly script: Script;
  readonly turn: WriteBatcher;
  readonly intake: ReadThrottle;
  readonly outboundBudget: OutboundBudget;
  readonly unfinished: InboundBudget;
  /** Takes a connection off all its channels: it is about to be closed, or gone. Safe to call twice. */
  readonly unsubscribe: (subscriber: Subscriber) => void;
  /** Number of the present idle sweep: a connection notes it when it hears from its client. */
  tick = 0;
  /** Clients that wait until the script lets them in. */
  undecided: ReadonlySet<unknown> = new Set();
  /** The connection whose message a script is handling right now. */
  inside: unknown = null;
  private readonly clock: Clock;
  readonly meter: Meter;
  readonly log: Log;
  private readonly refusals: TokenBucket;
  private received = 0;
  /** Plain requests that were answered in this turn. */
  private answered = 0;
  /** What native topics bring any one client within that turn, at most. */
  private wideInTurn = 0;
  private wideTurn = 0;
  /** The message that was presented last, and what became of it: one call of the script serves all subscribers. */
  private asked: Message | null = null;
  private presented: Message | null = null;

  constructor(
    { config, script, clock, log, meter, turn, intake, outboundBudget, unfinished, unsubscribe }: ServerOptions<Script>,
    private readonly protocol: 'websocket' | 'socket',
  ) {
    this.config = config;
    this.bound = config.maxBackpressureBytes;
    this.sendLimit = { maxBytes: this.bound, reason: 'slow_consumer', skip: config.onSlow !== 'close' };
    this.maxPayload = config.maxPayloadBytes;
    this.script = script;
    this.clock = clock;
    this.meter = meter;
    this.log = log;
    this.refusals = new TokenBucket(REFUSALS_PER_SECOND, REFUSALS_AT_ONCE, clock.now());
    this.turn = turn;
    this.intake = intake;
    this.outboundBudget = outboundBudget;
    this.unfinished = unfinished;
    this.unsubscribe = unsubscribe;
  }

  /**
   * Tells the script of a request, or of the end of one. It may let in somebody who asked before, by sending to that one. Within a
   * request the library would take that client for the one of this request, and end the process. So where somebody else waits, the
   * script hears of it when the request is over. `own`: how many of those that wait it is told of.
   */
  tell(of: () => void, own = 0): void {
    if (this.undecided.size === own) of();
    else this.turn.atEnd(of);
  }

  /** Whole seconds: a connection keeps when it began, and a small integer costs it nothing. */
  get second(): number {
    return Math.floor(this.clock.now() / 1000);
  }

  /** Counts a message from a client; the meter learns of it once per turn. */
  countReceived(): void {
    if (this.received++ === 0) this.turn.atEnd(this.reportReceived);
  }

  private readonly reportReceived = (): void => {
    this.meter.count('messages_received_total', this.received, this.protocol);
    this.received = 0;
  };

  /**
   * Counts an answer to a plain request, and says whether it ends the connection. One read brings thousands of requests, and nothing else
   * has its turn before all of them are answered.
   */
  endsWithAnswer(): boolean {
    if (this.answered++ === 0) this.turn.atEnd(this.forgetAnswers);
    return this.answered > ANSWERS_PER_TURN;
  }

  private readonly forgetAnswers = (): void => {
    this.answered = 0;
  };

  /** What those get who asked for the positions of messages: the script words them. */
  readonly presentation: MessageEncoder = { name: 'presented', published: (message) => this.present(message) };

  private present(message: Message): Message | null {
    if (message !== this.asked) {
      const presented = this.script.publication(message);
      this.asked = message;
      this.presented = presented;
    }
    if (this.presented === null) this.drop('on_publish_failed');
    return this.presented;
  }

  /** Bytes that native topics have brought, or will bring, any one client within this turn, at most. */
  wideBytes(turnNumber: number): number {
    if (this.wideTurn !== turnNumber) {
      this.wideTurn = turnNumber;
      this.wideInTurn = 0;
    }
    return this.wideInTurn;
  }

  addWideBytes(bytes: number): void {
    this.wideInTurn += bytes;
  }

  /** A browser does not tell its page why a WebSocket was refused, so the log has to. `drop`: counted as. */
  refused(address: string, { status, body, drop = null }: Refused): void {
    const why = body.trim().replace(/\.$/, '').slice(0, REASON_CHARACTERS);
    if (drop !== null) recordDrop(this, drop, { address, port: this.config.port, status, why });
    else if (this.refusals.take(this.clock.now()) === 0)
      this.log.info('a client was refused', { address, status, why });
  }

  /** A client is closed for what it did or did not do, or a message to it left out: who looks for the cause wants to know which. */
  gaveUp(reason: string, client: GivenUp): void {
    recordDrop(this, reason, { ...clientFields(client), port: this.config.port, waiting: client.bufferedBytes });
  }

  drop(reason: string): void {
    this.meter.count('drops_total', 1, reason);
  }
}
