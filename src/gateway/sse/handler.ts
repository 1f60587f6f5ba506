/**
 * `GET /sse` on a websocket server: a page, or curl, follows channels as server-sent events, with the policy of the script's `on_sse`.
 * What a client cannot have now (this node leaves, is full, or the mesh did not answer) ends without an answer: a browser tries
 * again after an error of the network, never after a status.
 */
import type { HttpRequest, HttpResponse, TemplatedApp } from 'uWebSockets.js';
import type { SubscribeOutcome } from '../../core/message.js';
import { endpointText } from '../../net/address.js';
import type { HandshakeVerdict, WebSocketHandler } from '../handlers.js';
import { answerPreflight, crossOrigin, type Head, refuseStream, STREAM_HEAD } from '../http/response-headers.js';
import type { ListenerContext, ServerOptions } from '../listener-context.js';
import { type HttpRejection, headRefusal, originRefusal, remoteOf, requestOf } from '../websocket/handshake.js';
import { SseConnection } from './connection.js';
import { MessageEvents } from './encoding.js';
import { eventIdAllowance, readEventRequest } from './request.js';

/** A client that lost its connection comes back after so long, and up to twice as long: not all at once. */
const RETRY_MS = 500;

const EVENTS_HEAD: Head = [['content-type', 'text/event-stream; charset=utf-8'], ...STREAM_HEAD];

export class SseHandler {
  readonly protocol = 'sse';
  readonly connections = new Map<string, SseConnection>();
  private readonly events = new MessageEvents();

  constructor(
    private readonly options: ServerOptions<WebSocketHandler>,
    private readonly shared: ListenerContext<WebSocketHandler>,
    /** No client may come in now. */
    private readonly isClosed: (address: string) => boolean,
  ) {}

  serve(app: TemplatedApp, res: HttpResponse, req: HttpRequest): void {
    const { config, newClientId, proxies } = this.options;
    const remoteAddress = endpointText(remoteOf(res, req, proxies));
    const refuse = (refusal: HttpRejection, head: Head): void => {
      this.shared.refused(remoteAddress, refusal);
      refuseStream(res, refusal.status, refusal.body, head);
    };
    const forbidden = originRefusal(req, config);
    if (forbidden !== null) return refuse(forbidden, []);
    if (req.getMethod() === 'options') return answerPreflight(this.shared, res, req);
    const cors = crossOrigin(req.getHeader('origin'), config);
    const [query, lastEventId] = [req.getQuery() ?? '', req.getHeader('last-event-id')];
    const { usedBytes, maxIdLength } = eventIdAllowance(query, lastEventId, config.maxHeaderBytes);
    const tooLarge = headRefusal(req, { ...config, maxHeaderBytes: config.maxHeaderBytes + usedBytes });
    if (tooLarge !== null) {
      const body = `The URL and headers exceed ${config.maxHeaderBytes} bytes (maxHeaderBytes). Request fewer channels or raise the limit.\n`;
      return refuse({ ...tooLarge, body }, cors);
    }
    const asked = readEventRequest(query, lastEventId, config.maxSubscriptions);
    if (typeof asked === 'string') return refuseStream(res, 400, `${asked}\n`, cors);
    if (this.isClosed(remoteAddress)) return void res.close();
    const request = requestOf(req, remoteAddress);
    const id = newClientId();
    const gone = (): void => void this.connections.delete(id);
    const stream = new SseConnection(id, remoteAddress, app, asked, maxIdLength, res, this.shared, this.events, gone);
    this.connections.set(id, stream);
    const decide = (verdict: HandshakeVerdict): void => this.decide(stream, verdict, cors, res);
    this.shared.tell(() => stream.isAsked && this.shared.script.events?.(stream, request, asked.channels, decide));
  }

  private decide(stream: SseConnection, verdict: HandshakeVerdict, cors: Head, res: HttpResponse): void {
    if (!stream.isAsked) return;
    if (!verdict.accept) {
      stream.over();
      this.shared.refused(stream.remoteAddress, verdict);
      return refuseStream(res, verdict.status, verdict.body, cors);
    }
    const head = [...EVENTS_HEAD, ...cors];
    stream.accepted(head);
    const { channels, positions, places } = stream.request;
    let waiting = channels.length;
    for (const [i, channel] of channels.entries()) {
      const since = Array.isArray(places) ? (places[i] ?? undefined) : undefined;
      const ended = (outcome: SubscribeOutcome): void => {
        if (!stream.isOpen) return;
        if (!outcome.ok) return stream.cut();
        this.joined(stream, channel, outcome);
        if (--waiting === 0) stream.begin(RETRY_MS + Math.floor(this.options.random.fraction() * RETRY_MS));
      };
      this.options.subscribe(stream, channel, ended, { since, positions });
    }
  }

  /** What it missed has been given to it; where that was not possible, it is told. */
  private joined(stream: SseConnection, channel: string, { history }: Extract<SubscribeOutcome, { ok: true }>): void {
    const { places } = stream.request;
    if (typeof places === 'string') stream.tell('reset', channel, places);
    if (history === undefined) return;
    stream.beginsAt(channel, history.position);
    if (history.recovered === false) stream.tell('reset', channel, history.reason ?? 'unavailable');
  }

  /** Messages of that channel were missed here that cannot be had any more. */
  missed(channel: string): void {
    for (const stream of this.connections.values())
      if (stream.isOpen && stream.request.channels.includes(channel)) stream.tell('reset', channel, 'gap');
  }
}
