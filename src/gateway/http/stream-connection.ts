/**
 * A client that hears by an HTTP answer, which goes on for as long as it stays. A subscriber as any other connection, but that it sends
 * nothing here. What waits for it is bounded, and one over the bound is closed whatever the server's `onSlow` says: it comes back and
 * gets what it missed.
 */
import type { HttpResponse, TemplatedApp } from 'uWebSockets.js';
import type { ChannelView, FramedConnection, SendOutcome } from '../../core/connection.js';
import type { Message } from '../../core/message.js';
import { ChannelViews } from '../channel-views.js';
import { ClientConnection } from '../client-connection.js';
import { type CloseReason, SLOW_CONSUMER } from '../close-reasons.js';
import type { WebSocketHandler } from '../handlers.js';
import type { ListenerContext } from '../listener-context.js';
import { StreamingResponse } from './streaming-response.js';

export abstract class StreamConnection extends ClientConnection<WebSocketHandler> implements FramedConnection {
  protected views: ChannelViews | undefined;
  wants: ((message: Message) => boolean) | undefined;
  readonly bytesSinceActivity = 0;
  protected readonly response: StreamingResponse;
  /** `asked`: nobody has decided. `joining`: let in, and its answer has not begun. */
  protected phase: 'asked' | 'joining' | 'open' | 'over' = 'asked';

  constructor(
    id: string,
    remoteAddress: string,
    readonly app: TemplatedApp,
    res: HttpResponse,
    shared: ListenerContext<WebSocketHandler>,
    private readonly gone: () => void,
  ) {
    super(id, remoteAddress, shared, { ...shared.sendLimit, skip: false });
    // Heard of when something was written: half a timeout later there is something again.
    const wrote = (): void => {
      this.lastActivityTick = shared.tick;
    };
    this.response = new StreamingResponse(res, shared.turn, () => this.filler, wrote);
    res.onAborted(() => this.over());
  }

  /** Says nothing to the client. */
  protected abstract readonly filler: Buffer;
  /** The last that it hears. */
  protected abstract farewell(ending: CloseReason): Buffer;

  /** Writes a message; one that is not `bounded` may wait beyond the bound. False when it could not. */
  protected abstract give(message: Message, bounded: boolean): boolean;
  abstract send(data: Uint8Array, binary: boolean): SendOutcome;
  abstract write(data: Uint8Array, binary: boolean): SendOutcome;
  abstract writeMissed(data: Uint8Array, binary: boolean): void;
  abstract ping(): void;

  /** The protocol of its server: to scripts it is a client like the others. */
  get protocol(): 'websocket' {
    return 'websocket';
  }
  get bufferedBytes(): number {
    return this.response.waiting;
  }
  get isOpen(): boolean {
    return (this.phase === 'joining' || this.phase === 'open') && this.ending === null;
  }
  get isAsked(): boolean {
    return this.phase === 'asked';
  }

  setView(channel: string, view: ChannelView | null): void {
    this.views = ChannelViews.update(this.views, channel, view);
    this.wants = this.views?.wants;
  }

  onMessage(message: Message): boolean {
    return this.give(message, true);
  }
  replay(messages: readonly Message[]): void {
    for (const message of messages) this.give(message, false);
  }
  deliver(data: Uint8Array, binary: boolean): SendOutcome {
    return this.send(data, binary);
  }

  protected put(piece: Buffer, bounded: boolean): SendOutcome {
    if (!bounded) this.addReplayCredit(piece.length);
    else if (this.admit(piece.length) !== 'sent') return 'slow_consumer';
    this.response.add(piece);
    this.shared.outboundBudget.gave(piece.length);
    return 'sent';
  }

  /** How it gets messages is said in its request, and what it missed in its own protocol. */
  override setPublishHook(): void {}

  /** The whole idle timeout is over, and its script has not decided, or the mesh has not answered. */
  expire(): void {
    if (this.phase === 'open') return;
    this.shared.gaveUp('handshake_timeout', this);
    this.cut();
  }
  /** It sends nothing that could be held. */
  pause(): void {}
  resume(): void {}

  // ── the end ──

  /** At the end of the turn; what was sent before is sent first. */
  end(ending: CloseReason): void {
    if (this.ending !== null || this.phase === 'over') return;
    this.ending = ending;
    // A slow consumer is found in the middle of a delivery, whose subscribers stay as they are.
    if (ending !== SLOW_CONSUMER) this.shared.unsubscribe(this);
    this.shared.turn.atEnd(() => this.finish(ending));
  }

  private finish(ending: CloseReason): void {
    if (this.phase !== 'open' || ending === SLOW_CONSUMER) return this.cut();
    const { bufferedBytes: waiting } = this;
    if (waiting > 0 && !this.shared.outboundBudget.mayKeep(waiting)) return this.cut();
    this.response.add(this.farewell(ending));
    this.response.end();
    this.over();
  }

  /** To the client that is an error of the network: it tries again, as it never may after a status. */
  cut(): void {
    if (this.phase === 'over') return;
    this.response.cut();
    this.over();
  }

  /** Its response is gone. */
  over(): void {
    const { phase } = this;
    if (phase === 'over') return;
    this.phase = 'over';
    this.response.over();
    this.shared.unsubscribe(this);
    this.gone();
    // Who was not let in is forgotten where the script decides.
    if (phase !== 'asked') this.shared.tell(() => this.shared.script.closed(this, this.ending?.error ?? null));
  }
}
