/** What a client's connection is whatever its transport: whose it is, what its server allows, and whether this node ends it. */
import type { AdapterSession, ContextStore, SendOutcome } from '../core/connection.js';
import type { PresenceIdentity } from '../core/ports.js';
import { type CloseReason, requestedClose, SLOW_CONSUMER } from './close-reasons.js';
import type { ServerScript } from './handlers.js';
import type { ListenerContext } from './listener-context.js';

export abstract class ClientConnection<Script extends ServerScript> {
  scriptState: unknown = null;
  door: AdapterSession | null = null;
  user = '';
  info = '';
  /** Number of the idle sweep in which the connection was last known to live. */
  lastActivityTick: number;
  protected ending: CloseReason | null = null;
  private readonly since: number;

  constructor(
    readonly id: string,
    readonly remoteAddress: string,
    readonly shared: ListenerContext<Script>,
  ) {
    this.lastActivityTick = shared.tick;
    this.since = shared.second;
  }

  get contexts(): ContextStore {
    return this.shared.script;
  }
  /** As whom it is shown on channels with presence. */
  get presence(): PresenceIdentity {
    return { user: this.user, info: this.info };
  }
  get maxSubscriptions(): number {
    return this.shared.config.maxSubscriptions;
  }
  get maxPatterns(): number {
    return this.shared.config.maxPatterns;
  }
  get ageSeconds(): number {
    return this.shared.second - this.since;
  }
  get isEnding(): boolean {
    return this.ending !== null;
  }

  /** Ends the connection when what was sent before is on its way. */
  abstract end(ending: CloseReason): void;

  /** TCP carries no code and no reason; they are for WebSocket. */
  close(code = 1000, reason = ''): void {
    this.end(requestedClose(code, reason));
  }

  /** More waits for the client than may: the message is not sent. */
  protected overBound(): SendOutcome {
    if (this.shared.closeSlow) return this.giveUp();
    this.shared.gaveUp('slow_consumer_skipped', this);
    return 'dropped';
  }

  abstract readonly bufferedBytes: number;

  /** Bytes that its socket keeps for it. */
  get kept(): number {
    return this.bufferedBytes;
  }

  /** Frees what waits for it when the turn ends: too much waits for all clients together. */
  cutOff(): void {
    if (this.ending !== null) return;
    this.shared.gaveUp('waiting_bytes', this);
    this.end(SLOW_CONSUMER);
  }

  protected giveUp(): SendOutcome {
    this.shared.gaveUp('slow_consumer', this);
    this.end(SLOW_CONSUMER);
    return 'slow_consumer';
  }
}
