/** The registry of protocol adapters. */
import type { ServerConfig } from '../config/schema.js';
import type { Adapter, ClientProtocol } from './adapter.js';
import { centrifuge } from './centrifuge/index.js';
import { pusher } from './pusher/index.js';
import { redis } from './redis/index.js';

/** WebSocket and TCP listeners whose protocol is implemented by their Lua script. */
const scripted: Adapter = {
  protocols: {
    websocket: { listen: ({ gateway }, server, script) => gateway.listenWebSocket(server, script) },
    socket: { listen: ({ gateway }, server, script) => gateway.listenSocket(server, script) },
  },
};

export const ADAPTERS: readonly Adapter[] = [scripted, centrifuge, pusher, redis];

export function clientProtocol({ protocol }: Pick<ServerConfig, 'protocol'>): ClientProtocol {
  const [found] = ADAPTERS.flatMap(({ protocols }) => protocols?.[protocol] ?? []);
  if (found === undefined) throw new Error(`no adapter is registered for the protocol ${protocol}`);
  return found;
}
