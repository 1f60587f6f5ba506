/** The state of one app on one node, which all listeners that serve the app share. */
import type { NodeContext } from '../adapter.js';
import type { App } from './app.js';
import { PusherCodec } from './codec.js';
import { PresenceChannel } from './presence-channel.js';
import { AppWebhooks } from './webhooks.js';

export class AppService {
  readonly codec: PusherCodec;
  readonly webhooks: AppWebhooks;
  /** The presence channels that have local subscribers. */
  private readonly presenceChannels = new Map<string, PresenceChannel>();

  constructor(
    readonly node: NodeContext,
    readonly app: App,
  ) {
    this.codec = new PusherCodec(app);
    this.webhooks = new AppWebhooks(node, app.config);
  }

  /** The caller must add a participant. The channel is discarded when its last participant is removed. */
  presenceChannel(name: string): PresenceChannel {
    const channel =
      this.presenceChannels.get(name) ??
      new PresenceChannel(this.node, this.app, name, () => this.presenceChannels.delete(name));
    this.presenceChannels.set(name, channel);
    return channel;
  }
}
