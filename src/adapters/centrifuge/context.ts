/** State shared by the components of one Centrifugo listener. */

import type { ChannelOptions } from './channel-options.js';
import type { Client } from './client.js';
import type { AdapterDeps } from './deps.js';
import type { TimerWheel } from './timer-wheel.js';
import type { Tokens } from './tokens.js';

export interface AdapterContext extends AdapterDeps {
  readonly tokens: Tokens;
  readonly timers: TimerWheel;
  readonly channelOptions: ChannelOptions;
  /** The ping interval. */
  readonly pingSeconds: number;
  /** The `refresh_proxy` option is set and the script handles it, so the server refreshes connections instead of the client. */
  hasRefreshProxy(): boolean;
  /** The same for `sub_refresh_proxy` and a subscription to the channel. */
  hasSubRefreshProxy(channel: string): boolean;
  /** The server version in the connect reply. */
  readonly version: string;
  /** Reschedules a client's timer after it connects or one of its expiry times changes. */
  schedule(client: Client): void;
}
