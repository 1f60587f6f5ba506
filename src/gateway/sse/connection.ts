/**
 * One client that reads server-sent events: a subscriber as any other connection, but for what its transport cannot: it sends nothing
 * here, takes text only, and comes back by itself, with the id of the last event. The answer begins when the mesh knows of all its
 * channels; until then events wait.
 */
import type { HttpResponse, TemplatedApp } from 'uWebSockets.js';
import type { SendOutcome } from '../../core/connection.js';
import { recordDrop } from '../../core/drop-reasons.js';
import type { Message, Position } from '../../core/message.js';
import type { CloseReason } from '../close-reasons.js';
import type { WebSocketHandler } from '../handlers.js';
import { StreamConnection } from '../http/stream-connection.js';
import type { ListenerContext } from '../listener-context.js';
import { COMMENT, eventText, formatPlaces, type MessageEvents, OVERSIZED_ID } from './encoding.js';
import type { EventRequest } from './request.js';

export class SseConnection extends StreamConnection {
  protected readonly filler = COMMENT;
  private readonly places: (Position | null)[];
  private head: readonly (readonly [string, string])[] = [];

  constructor(
    id: string,
    remoteAddress: string,
    app: TemplatedApp,
    readonly request: EventRequest,
    private readonly maxIdLength: number,
    res: HttpResponse,
    shared: ListenerContext<WebSocketHandler>,
    private readonly events: MessageEvents,
    gone: () => void,
  ) {
    super(id, remoteAddress, app, res, shared, gone);
    const { channels, places } = request;
    this.places = Array.isArray(places) ? [...places] : channels.map(() => null);
  }

  // ── its way in ──

  /** The script lets it in. */
  accepted(head: readonly (readonly [string, string])[]): void {
    this.head = head;
    this.phase = 'joining';
  }

  /** Messages of that channel go on after it: also where nothing was missed, and the client had named a place that moves, such as -20. */
  beginsAt(channel: string, position: Position | null): void {
    this.places[this.request.channels.indexOf(channel)] = position;
  }

  /** The mesh knows of all its channels. `retryMs`: when a client that lost its connection comes back. */
  begin(retryMs: number): void {
    // This event follows the replay. It gives the client a position to resume from if the connection breaks before the first message.
    this.response.add(eventText({ event: 'ready', id: this.lastId, retry: retryMs, data: '{}' }));
    this.startResponse();
  }

  private startResponse(): void {
    if (this.phase !== 'joining') return;
    this.phase = 'open';
    this.response.begin(this.head);
  }

  /** A replay that fills the send buffer starts the response early, because the subscribe cannot finish until the client reads. */
  override replay(messages: readonly Message[]): void {
    super.replay(messages);
    if (!this.hasRoom()) this.startResponse();
  }

  private get lastId(): string | undefined {
    if (this.places.every((place) => place === null)) return undefined;
    const id = formatPlaces(this.places);
    return id.length > this.maxIdLength ? OVERSIZED_ID : id;
  }

  // ── what it gets ──

  protected give(message: Message, bounded: boolean): boolean {
    if (!this.isOpen) return this.refuseClosed() === 'sent';
    const sent = this.request.positions ? this.shared.presentation.published(message) : message;
    const at = this.request.channels.indexOf(message.channel);
    if (at >= 0 && message.position !== undefined) this.places[at] = message.position;
    if (sent === null) return false;
    if (!sent.binary) return this.put(this.events.make(sent, this.lastId), bounded) === 'sent';
    recordDrop(this.shared, 'binary_event', { channel: message.channel });
    this.tell('refused', message.channel, 'binary');
    return false;
  }

  /** What a page hears under another name than messages: `reset`, it has missed some of a channel; `refused`, it cannot have one. */
  tell(event: 'reset' | 'refused', channel: string, reason: string): void {
    this.put(eventText({ event, id: this.lastId, data: JSON.stringify({ channel, reason }) }), false);
  }

  send(data: Uint8Array, binary: boolean): SendOutcome {
    if (!this.isOpen) return this.refuseClosed();
    if (!binary) return this.put(eventText({ data: Buffer.from(data).toString() }), true);
    this.shared.gaveUp('binary_event', this);
    return 'refused';
  }
  write(data: Uint8Array, binary: boolean): SendOutcome {
    return this.send(data, binary);
  }

  writeMissed(data: Uint8Array): void {
    this.put(eventText({ data: Buffer.from(data).toString() }), false);
  }

  // ── silence, and the end ──

  /** Nothing was written for half of the idle timeout: proxies must not take the stream for dead. */
  ping(): void {
    if (this.phase === 'open' && this.bufferedBytes === 0) this.response.add(COMMENT);
  }

  protected farewell({ code, reason }: CloseReason): Buffer {
    return eventText({ event: 'close', data: JSON.stringify({ code, reason }) });
  }
}
