/** Encodes all values of a map as server-sent events. */
import type { MapState } from '../../core/message/map.js';
import { recordDrop } from '../../core/monitoring/drop-reasons.js';
import type { WebSocketHandler } from '../handlers.js';
import type { ListenerContext } from '../listener-context.js';
import { eventText } from './encoding.js';
import { eventNameOf } from './event-name.js';
import type { EventRequest } from './request.js';

type Format = Pick<EventRequest, 'event' | 'positions'>;

/** The events have no IDs, so streams that start from the same state can share one buffer. */
export class MapValues {
  /** An encoding is reused only within one second, because `on_publish` can be reloaded. */
  private readonly cache = new WeakMap<MapState, { readonly key: string; readonly events: Buffer }>();

  constructor(private readonly shared: ListenerContext<WebSocketHandler>) {}

  encode(channel: string, state: MapState, format: Format): Buffer {
    const key = `${format.event ?? ''} ${format.positions && this.shared.second}`;
    const cached = this.cache.get(state);
    if (cached?.key === key) return cached.events;
    const events = Buffer.concat([...this.eventsOf(channel, state, format)]);
    this.cache.set(state, { key, events });
    return events;
  }

  private *eventsOf(channel: string, { entries }: MapState, format: Format): Iterable<Buffer> {
    const { shared } = this;
    const event = eventNameOf(format.event, channel);
    for (const { key, data, binary, headers } of entries) {
      const message = { channel, data, binary, headers, change: { key, isRemoval: false } };
      const sent = format.positions ? shared.publishHook.published(message) : message;
      if (sent === null) {
        if (!shared.isSkipped(message))
          yield eventText({ event: 'reset', data: JSON.stringify({ channel, reason: 'not_sent', key }) });
      } else if (sent.binary) {
        recordDrop(shared, 'binary_event', { channel });
        yield eventText({ event: 'refused', data: JSON.stringify({ channel, reason: 'binary', key }) });
      } else yield eventText({ event, data: Buffer.from(sent.data).toString() });
    }
  }
}
