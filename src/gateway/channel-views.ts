/** The channels for which one connection needs its own encoding or filter, instead of the shared frames. */
import type { ChannelView } from '../core/connection.js';
import type { Message } from '../core/message.js';

export class ChannelViews extends Map<string, ChannelView> {
  readonly wants = (message: Message): boolean => this.get(message.channel)?.wants(message) ?? true;

  /** Sets or removes a view. Returns undefined if none is left, so that a connection without views needs no map. */
  static update(views: ChannelViews | undefined, channel: string, view: ChannelView | null): ChannelViews | undefined {
    if (view !== null) return (views ?? new ChannelViews()).set(channel, view);
    views?.delete(channel);
    return views?.size ? views : undefined;
  }
}
