/** What the parts of one server of this adapter share. */

import type { Client } from './client.js';
import type { AdapterDeps } from './deps.js';
import type { TimerWheel } from './timer-wheel.js';
import type { Tokens } from './tokens.js';

export interface AdapterContext extends AdapterDeps {
  readonly tokens: Tokens;
  readonly agenda: TimerWheel;
  /** Between two pings of a client. */
  readonly pingSeconds: number;
  /** The `refresh_proxy` option is set and the script handles it, so the server refreshes connections instead of the client. */
  hasRefreshProxy(): boolean;
  /** The same for `sub_refresh_proxy` and subscriptions. */
  hasSubRefreshProxy(): boolean;
  /** Told to clients. */
  readonly version: string;
  /** Where the script has no on_subscribe, everybody may subscribe. */
  readonly open: boolean;
  /** A client got in, or the end of something of its has changed. */
  plan(client: Client): void;
}
