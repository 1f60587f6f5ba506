/** Connects Centrifugo's client protocol and server API to a node. */
import { booleanOption, KEY_OPTIONS } from '../../access/listener-options.js';
import { readsOption } from '../../access/unenforced-settings.js';
import type { ServerConfig } from '../../config/schema.js';
import { isLoopback } from '../../config/validation/cross-validation.js';
import type { FramedConnection } from '../../core/clients/connection.js';
import type { WebSocketHandler } from '../../listeners/handlers.js';
import { createRandom } from '../../runtime/clock.js';
import { version } from '../../runtime/version.js';
import type { Script } from '../../scripting/script.js';
import type { AccessMode, Adapter, NodeContext } from '../adapter.js';
import { CentrifugeAdapter } from './adapter.js';
import { NEWER_OPTIONS, readChannelOptions } from './channel-options.js';
import type { Logins, Script as ScriptHooks } from './deps.js';
import { Emulation } from './emulation.js';
import { createServerApi } from './server-api/index.js';
import { emulationPath, socketPaths, streamPaths } from './wire/transports.js';

export const centrifuge: Adapter = {
  protocols: {
    centrifuge: {
      listen: (node, server, script) => node.listeners.listenWebSocket(server, centrifugeHandler(node, server, script)),
      accessMode,
      validate(server, script) {
        readChannelOptions(server.options.filter(({ name }) => !belongsToScript(name, [script])));
        // Reading the policy parses the keys and channel rules.
        void script.access.listener.policy;
      },
    },
  },
  httpApi: createServerApi,
};

const belongsToScript = (option: string, scripts: readonly Script[]): boolean =>
  NEWER_OPTIONS.includes(option) && scripts.some(({ access }) => readsOption(access.usage, option));

/** `others` are the scripts that serve another protocol on the same listener, and therefore share its options. */
export function centrifugeHandler(
  node: NodeContext,
  server: ServerConfig,
  script: Script,
  others: readonly Script[] = [],
): WebSocketHandler {
  const { listeners, mesh, budgets, clock, log, meter } = node;
  const options = server.options.filter(({ name }) => !belongsToScript(name, [script, ...others]));
  for (const { name } of server.options.filter((option) => !options.includes(option)))
    log.warn(
      `the listener does not apply the option ${name}, because its script reads it; rename the script's option and restart the node`,
    );
  // The adapter passes the script only connections that it received from the listener.
  const hooks: ScriptHooks<FramedConnection> = script;
  const logins: Logins<FramedConnection> = script.access.logins;
  const adapter = new CentrifugeAdapter(
    {
      ...server,
      options,
      access: script.access.listener,
      version: `lumesh ${version}`,
      isLoopback: isLoopback(server.bind),
    },
    {
      mesh,
      budgets,
      clock,
      random: createRandom(),
      log,
      meter,
      script: hooks,
      logins,
      unixTime: () => Date.now() / 1000,
    },
  );
  node.onClose(() => adapter.stop());
  const emulation = new Emulation(mesh.cluster, (id) => listeners.connection(id)?.adapter);
  return {
    paths: socketPaths,
    http: (prefix) => ({
      streams: streamPaths(prefix),
      routes: [{ path: emulationPath(prefix), methods: ['post'], serve: (...request) => emulation.serve(...request) }],
    }),
    missed: (channel) => adapter.missed(channel, mesh.subscriptions.subscribersTo(channel)),
    handshake: (socket, request, done) => adapter.handshake(socket, request, done),
    events: (...asked) => adapter.events(...asked),
    message: (socket, data) => adapter.message(socket, data),
    closed: (socket, error) => adapter.closed(socket, error),
    publication: (message) => adapter.publication(message),
    setContextValue: (...values) => script.setContextValue(...values),
    setContext: (...values) => script.setContext(...values),
  };
}

function accessMode(script: Script): AccessMode {
  const { listener, usage } = script.access;
  const isSet = (name: string): boolean => Boolean(listener.options.get(name)?.value);
  const isOptional = booleanOption(listener.options, 'allow_anonymous_connect_without_token');
  if (KEY_OPTIONS.some(isSet)) return isOptional ? 'token or anonymous' : 'token';
  if (isSet('connect_proxy')) return 'connect proxy';
  // The bundled script defines on_connect for any proxy, but only to collect headers.
  return script.defines('on_connect') && !usage.sources.has('proxies.lua') ? 'script' : 'anonymous';
}
