/** Subscribes an authorized SSE stream to one of the channels in its request. */
import { isAMap } from '../../core/message/map.js';
import type {
  ClientSubscribeOptions,
  Position,
  SubscribeOutcome,
  SubscribeSuccess,
} from '../../core/message/message.js';
import type { Subscribe } from '../handlers.js';
import type { SseConnection } from './connection.js';
import { validateMapEventNames } from './event-name.js';
import type { MapValues } from './map-values.js';
import type { EventRequest } from './request.js';

/** Receives the outcome, or an error message if the request can never succeed. It is not called after the stream has closed. */
type Done = (outcome: SubscribeOutcome | string) => void;

export class ChannelOpening {
  private readonly channel: string;
  private places: EventRequest['places'];
  /** The position from the event ID or, without one, from the URL. */
  private since: Position | undefined;
  private hasSentReset = false;

  constructor(
    private readonly stream: SseConnection,
    private readonly index: number,
    private readonly subscribe: Subscribe,
    private readonly mapValues: MapValues,
    private readonly done: Done,
  ) {
    const { channels, places, hasEventId } = stream.request;
    this.channel = channels[index];
    const since = Array.isArray(places) ? (places[index] ?? undefined) : undefined;
    // On a latest-only channel, the latest message replaces the recovery from an event ID. A count such as -20 is honored.
    const isReplaced = hasEventId && stream.isLatestOnly(this.channel) && (since?.offset ?? 0) >= 0;
    this.places = isReplaced ? null : places;
    this.since = isReplaced ? undefined : since;
  }

  /** Starts without a replay, and tells a client that asked for one. An HTTP error would stop an EventSource permanently. */
  discardPosition(): void {
    if (this.since !== undefined || typeof this.places === 'string') this.reset('no_history');
    this.places = null;
    this.since = undefined;
  }

  /** Subscribes to messages first, because the request does not say which channels are maps. */
  start(): void {
    const { stream, channel } = this;
    const ended = (outcome: SubscribeOutcome): void => {
      if (!stream.isOpen) return;
      if (!outcome.ok && outcome.reason === 'is_map') return this.subscribeToMap();
      if (outcome.ok) this.joined(outcome);
      this.done(outcome);
    };
    // A latest-only channel sends its latest message after a failed recovery, and a page may discard its state on `reset`.
    const firstMessages: ClientSubscribeOptions['firstMessages'] = (_channel, { history }) => {
      const { recovered, reason, replay } = history!;
      if (recovered === false && replay.length > 0) this.reset(reason!);
      return replay;
    };
    const options = this.messageOptions();
    this.subscribe(stream, channel, ended, stream.isLatestOnly(channel) ? { ...options, firstMessages } : options);
  }

  /** If the event ID is unusable, the client receives `reset` and starts at the URL's position, like a new client. */
  private messageOptions(): ClientSubscribeOptions {
    const { places, since } = this;
    const { positions, fallbacks } = this.stream.request;
    const fallback = places === null ? null : fallbacks?.[this.index];
    // Every ID of this stream is too long, so an absolute position would repeat all its messages after each reconnect.
    if (!fallback || (places === 'id_too_long' && fallback.offset >= 0)) return { since, positions };
    if (typeof places !== 'string')
      return { since, positions, fallback: { since: fallback, onUse: (reason) => this.reset(reason) } };
    this.reset(places);
    return { since: fallback, positions };
  }

  /** Records the channel's position after the replay, and sends `reset` if recovery failed. */
  private joined({ history }: SubscribeSuccess): void {
    if (typeof this.places === 'string') this.reset(this.places);
    if (history === undefined) return;
    this.stream.setPosition(this.channel, history.position);
    if (history.recovered === false) this.reset(history.reason ?? 'unavailable');
  }

  private reset(reason: string): void {
    if (!this.hasSentReset) this.stream.sendControl('reset', this.channel, reason);
    this.hasSentReset = true;
  }

  /** A client that cannot recover receives the whole map, so it needs no `reset`. */
  private subscribeToMap(): void {
    const { stream, channel } = this;
    const { request } = stream;
    if (stream.shared.script.allowsSseMaps?.() === false)
      return this.done(isAMap(channel, 'this listener serves maps over SSE only with the listener option sse_maps'));
    const invalid = validateMapEventNames(request.event, request.channels);
    if (invalid !== null) return this.done(invalid);
    stream.addMap(channel);
    const firstMessages: ClientSubscribeOptions['firstMessages'] = (_channel, { map, history }) => {
      if (map !== undefined) stream.sendMap(channel, this.mapValues.encode(channel, map, request));
      return history!.replay;
    };
    const ended = (outcome: SubscribeOutcome): void => {
      if (!stream.isOpen) return;
      if (outcome.ok) stream.setPosition(channel, outcome.history!.position);
      this.done(outcome);
    };
    this.subscribe(stream, channel, ended, { since: this.since, positions: request.positions, map: {}, firstMessages });
  }
}
