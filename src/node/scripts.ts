/** Loads a node's scripts, each in its own Lua VM, and implements the ScriptHost that they call. */

import { existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import type { Config, ServerConfig } from '../config/schema.js';
import { scriptSlots } from '../config/script-slots.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { ClientSubscribeOptions, ConsumerOptions, SubscribeOutcome } from '../core/message.js';
import { SUBSCRIBE_ERRORS } from '../core/subscription-kind.js';
import { packagePath } from '../runtime/package-path.js';
import type { ScriptConnection, ScriptHost } from '../scripting/host.js';
import { initialMessages } from '../scripting/map-state.js';
import { createScript, type Script } from '../scripting/script.js';
import type { CleanupStack } from './cleanup-stack.js';
import { namedChannelsOf } from './client-permissions.js';
import type { ClientRouter } from './client-router.js';
import type { SubscriptionDispatch } from './subscription-dispatch.js';

/** Returns the scripts in the order of `scriptSlots`. Throws a MeshError if a script is missing or invalid. */
export async function loadScripts(
  { lua, servers, clients }: Config,
  folder: string,
  host: ScriptHost,
  cleanup: CleanupStack,
): Promise<Script[]> {
  const scripts: Script[] = [];
  for (const { server } of scriptSlots({ servers })) {
    const script = await createScript({ ...lua, ...server, clients, entry: entryFile(server, folder) }, host);
    cleanup.add(() => script.close());
    scripts.push(script);
  }
  return scripts;
}

/**
 * Resolves a script's path relative to the configuration's folder. A missing script under `lua/` falls back to the
 * bundled one.
 */
export function entryFile(server: ServerConfig, folder: string): string {
  const entry = server.entry || `lua/entry.${server.protocol}.lua`;
  const local = isAbsolute(entry) ? entry : resolve(folder, entry);
  if (existsSync(local) || isAbsolute(entry)) return local;
  const bundled = packagePath(entry);
  return entry.startsWith('lua/') && existsSync(bundled) ? bundled : local;
}

/** Members of the host that are passed through unchanged. */
type PassThrough = Pick<
  ScriptHost,
  'api' | 'log' | 'meter' | 'unfinished' | 'publish' | 'connection' | 'queuePush' | 'revocations' | 'userConnections'
>;

export function createScriptHost(
  mesh: Mesh,
  subscriptions: SubscriptionDispatch,
  router: ClientRouter,
  passThrough: PassThrough,
): ScriptHost {
  return {
    ...passThrough,
    subscribe(connection, channel, done, options) {
      // The mesh refuses this request. `subscribeClient` would end the client's existing subscription first.
      const isWrongKind = (options?.map === undefined) !== (mesh.maps.ruleOf(channel) === null);
      if (isWrongKind) return subscriptions.subscribe(connection, channel, done, { map: options?.map });
      subscribeClient(subscriptions, connection, channel, done, options, !options?.positions && !options?.since);
    },
    prepareSubscribe: mesh.prepareSubscribe.bind(mesh),
    channelsOf: (connection) => namedChannelsOf(mesh, connection),
    maps: mesh.maps,
    isDurable: mesh.isDurable.bind(mesh),
    positionOf: mesh.positionOf.bind(mesh),
    history: mesh.history.bind(mesh),
    acknowledge: (...args) => mesh.consumers.subscriptions.acknowledge(...args),
    presence: mesh.presence.bind(mesh),
    validatePresence: mesh.validatePresence.bind(mesh),
    shown: (connection) => mesh.setPresence(connection, { user: connection.user, info: connection.info }),
    unsubscribe: (connection, channel) => void subscriptions.unsubscribe(connection, channel),
    unsubscribeAll: (connection, kind) => subscriptions.unsubscribeAll(connection, kind),
    send: (clientId, payload, binary, done) =>
      router.send(clientId, payload, binary, (outcome) => done(outcome.ok ? null : outcome.text)),
  };
}

/** Subscribes a connection and replays its missed messages before calling `done`. */
export function subscribeClient(
  mesh: SubscriptionDispatch,
  connection: ScriptConnection,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
  { since, positions = false, consumer, map }: ClientSubscribeOptions = {},
  isPositionOptional = false,
): void {
  if (!connection.isOpen) return done({ ok: false, reason: 'closed' });
  // An adapter's protocol defines the format of its messages, so `on_publish` does not apply.
  if (connection.adapter) return mesh.subscribe(connection, channel, done);
  // Whether a subscription uses `on_publish` is fixed when it starts, because sockets are grouped by that choice.
  // Changing it requires unsubscribing first. Other nodes do not notice, because this node stays registered for the
  // channel for a while after its last unsubscribe.
  // The core replaces an existing subscription if the new one has a map or a consumer, which would reset the choice.
  const hookChanged = connection.usesPublishHook(channel) !== positions || map !== undefined || consumer !== undefined;
  if (hookChanged) mesh.unsubscribe(connection, channel);
  connection.setPublishHook(channel, positions);
  const onSubscribed = (outcome: SubscribeOutcome): void => {
    if (outcome.ok && map) return done(sendMap(mesh, connection, channel, outcome));
    if (outcome.ok) connection.replay(outcome.history?.replay ?? []);
    else if (hookChanged) connection.setPublishHook(channel, false);
    done(outcome);
  };
  const notify: ConsumerOptions['notify'] = (event) => {
    // If retention overtakes a replay, the core unsubscribes, reports the gap and starts the replay again.
    if (event === 'gap') connection.setPublishHook(channel, positions);
    consumer?.notify(event);
  };
  const options = { since, isPositionOptional, consumer: consumer && { ...consumer, notify }, map };
  mesh.subscribe(connection, channel, onSubscribed, options);
}

/** Sends a map to its new subscriber. If a part cannot be sent, it ends the subscription and returns a failure. */
function sendMap(
  mesh: SubscriptionDispatch,
  connection: ScriptConnection,
  channel: string,
  outcome: Extract<SubscribeOutcome, { ok: true }>,
): SubscribeOutcome {
  const messages = initialMessages(channel, outcome.map, outcome.history!.replay);
  // Stop at the first failure, so that the client never sees a position that its copy has not reached.
  if (messages.every((message) => connection.replay([message]))) return outcome;
  mesh.unsubscribe(connection, channel);
  if (!connection.isOpen) return { ok: false, reason: 'closed' };
  connection.refused({ action: 'subscribe', reason: 'script', channel, text: SUBSCRIBE_ERRORS.map_not_sent });
  return { ok: false, reason: 'map_not_sent' };
}
