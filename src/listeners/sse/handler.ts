/** Serves `GET /sse` on a WebSocket listener, authorized by the script's `on_sse`. */

import { SUBSCRIBE_ERRORS } from '../../core/clients/subscription-kind.js';
import { isAMap } from '../../core/message/map.js';
import type { SubscribeOutcome } from '../../core/message/message.js';
import { endpointText } from '../../net/address.js';
import type { HttpRequest, HttpResponse } from '../engine/types.js';
import type { HandshakeOutcome, WebSocketHandler } from '../handlers.js';
import { corsHeaders, type HeaderList, preflightHeaders, STREAM_HEADERS } from '../http/response-headers.js';
import { FULL_OR_DRAINING, isEventSource, retryStream } from '../http/retry-later.js';
import { remover } from '../http/stream-connection.js';
import type { ListenerContext, ServerOptions } from '../listener-context.js';
import { type HttpRejection, headerSizeRefusal, originRefusal, remoteOf, requestOf } from '../websocket/handshake.js';
import { SseConnection } from './connection.js';
import { MessageEvents } from './encoding.js';
import { type EventRequest, eventIdAllowance, readEventRequest } from './request.js';

/** Minimum reconnect delay. Random jitter of up to the same amount spreads out reconnects. */
const RETRY_MS = 500;

const SSE_HEADERS: HeaderList = [['content-type', 'text/event-stream; charset=utf-8'], ...STREAM_HEADERS];

/** On a latest-only channel, the latest message replaces the recovery from an event ID. A count such as -20 is honored. */
function placesFor(stream: SseConnection, channel: string): EventRequest['places'] {
  const { channels, places, hasEventId } = stream.request;
  if (!hasEventId || !stream.isLatestOnly(channel)) return places;
  return Array.isArray(places) && (places[channels.indexOf(channel)]?.offset ?? 0) < 0 ? places : null;
}

export class SseHandler {
  readonly protocol = 'sse';
  readonly connections = new Map<string, SseConnection>();
  private readonly events = new MessageEvents();

  constructor(
    private readonly options: ServerOptions<WebSocketHandler>,
    private readonly shared: ListenerContext<WebSocketHandler>,
    /** Returns true if the listener is full or draining. */
    private readonly isUnavailable: (address: string) => boolean,
  ) {}

  serve(res: HttpResponse, req: HttpRequest): void {
    const { config, newClientId, proxies } = this.options;
    const remoteAddress = endpointText(remoteOf(res, req, proxies));
    const refuse = (refusal: HttpRejection, head: HeaderList): void => {
      this.shared.refused(remoteAddress, refusal);
      this.shared.responder.refuse(res, refusal.status, refusal.body, head);
    };
    const forbidden = originRefusal(req, config);
    if (forbidden !== null) return refuse(forbidden, []);
    if (req.getMethod() === 'options') return this.shared.responder.respond(res, 204, preflightHeaders(req, config));
    const cors = corsHeaders(req.getHeader('origin'), config);
    const [query, lastEventId] = [req.getQuery() ?? '', req.getHeader('last-event-id')];
    const { usedBytes, maxIdLength } = eventIdAllowance(query, lastEventId, config.maxHeaderBytes);
    const tooLarge = headerSizeRefusal(req, { ...config, maxHeaderBytes: config.maxHeaderBytes + usedBytes });
    if (tooLarge !== null) {
      const body = `The URL and headers exceed ${config.maxHeaderBytes} bytes (maxHeaderBytes). Request fewer channels or raise the limit.\n`;
      return refuse({ ...tooLarge, body }, cors);
    }
    const eventRequest = readEventRequest(query, lastEventId, config.maxSubscriptions);
    if (typeof eventRequest === 'string') return this.shared.responder.refuse(res, 400, `${eventRequest}\n`, cors);
    const retryLater = retryStream(this.shared.responder, res, req, cors, this.options.random);
    if (this.isUnavailable(remoteAddress)) return retryLater(FULL_OR_DRAINING);
    const request = requestOf(req, remoteAddress);
    const id = newClientId();
    const stream = new SseConnection(
      id,
      remoteAddress,
      eventRequest,
      maxIdLength,
      [...SSE_HEADERS, ...cors],
      res,
      this.shared,
      this.events,
      remover(this.connections, id),
    );
    this.connections.set(id, stream);
    const stopsAfterError = isEventSource(req);
    const decide = (decision: HandshakeOutcome): void => {
      if (!stream.isPending) return;
      if (decision.accept) return this.subscribe(stream, cors, res);
      this.shared.refused(stream.remoteAddress, decision, stream);
      // The response has started if a replay that the script requested did not fit in the buffer.
      if (stream.hasStarted) return stream.close(1008, 'refused by on_sse');
      stream.cleanUp();
      if (decision.status === 503 || (decision.status === 429 && stopsAfterError)) retryLater(decision.body);
      else this.shared.responder.refuse(res, decision.status, decision.body, cors);
    };
    stream.whenAdmitted(request, retryLater, () =>
      this.shared.script.events?.(stream, request, eventRequest.channels, decide),
    );
  }

  private subscribe(stream: SseConnection, cors: HeaderList, res: HttpResponse): void {
    stream.accepted();
    const { channels, positions } = stream.request;
    let waiting = channels.length;
    for (const [i, channel] of channels.entries()) {
      const places = placesFor(stream, channel);
      const since = Array.isArray(places) ? (places[i] ?? undefined) : undefined;
      const ended = (outcome: SubscribeOutcome): void => {
        if (!stream.isOpen) return;
        if (!outcome.ok && outcome.reason === 'is_map' && !stream.hasStarted) {
          // Unlike a temporary failure, this needs an HTTP error, which stops a browser from retrying.
          stream.cleanUp();
          const text = isAMap(channel, 'server-sent events do not support maps, so subscribe over WebSocket');
          return this.shared.responder.refuse(res, 400, `${text}\n`, cors);
        }
        if (!outcome.ok) return stream.cut(`Cannot subscribe: ${SUBSCRIBE_ERRORS[outcome.reason]}.`);
        this.joined(stream, channel, outcome);
        if (--waiting === 0) stream.begin(RETRY_MS + Math.floor(this.options.random.fraction() * RETRY_MS));
      };
      this.options.subscribe(stream, channel, ended, { since, positions });
    }
  }

  /** Records the channel's position after the replay, and sends `reset` if recovery failed. */
  private joined(stream: SseConnection, channel: string, { history }: Extract<SubscribeOutcome, { ok: true }>): void {
    const places = placesFor(stream, channel);
    if (typeof places === 'string') stream.sendControl('reset', channel, places);
    if (history === undefined) return;
    stream.setPosition(channel, history.position);
    if (history.recovered === false) stream.sendControl('reset', channel, history.reason ?? 'unavailable');
  }

  /** Sends `reset` to the channel's subscribers after an unrecoverable gap. */
  missed(channel: string): void {
    for (const stream of this.connections.values())
      if (stream.isOpen && stream.request.channels.includes(channel)) stream.sendControl('reset', channel, 'gap');
  }
}
