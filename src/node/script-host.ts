/** Implements the ScriptHost interface with the mesh, the gateway and the queue. */
import type { Mesh } from '../core/mesh/mesh.js';
import type { ClientSubscribeOptions, SubscribeOutcome } from '../core/message.js';
import type { ScriptConnection, ScriptHost } from '../scripting/host.js';
import type { ClientRouter } from './client-router.js';
import type { SubscriptionDispatch } from './subscription-dispatch.js';

/** Members of the host that are passed through unchanged. */
type Given = Pick<ScriptHost, 'log' | 'meter' | 'unfinished' | 'publish' | 'connection' | 'queuePush'>;

export function createScriptHost(
  mesh: Mesh,
  subscribing: SubscriptionDispatch,
  reach: ClientRouter,
  given: Given,
): ScriptHost {
  return {
    ...given,
    subscribe: (connection, channel, done, wish) => subscribeClient(subscribing, connection, channel, done, wish),
    positionOf: mesh.positionOf.bind(mesh),
    history: mesh.history.bind(mesh),
    presence: mesh.presence.bind(mesh),
    shown: (connection) => mesh.setPresence(connection, { user: connection.user, info: connection.info }),
    unsubscribe: (connection, channel) => void subscribing.unsubscribe(connection, channel),
    unsubscribeAll: (connection, kind) => subscribing.unsubscribeAll(connection, kind),
    send: (clientId, payload, binary, done) =>
      reach.send(clientId, payload, binary, (outcome) => done(outcome.ok ? null : outcome.text)),
  };
}

/** Subscribes a connection and replays its missed messages before calling `done`. */
export function subscribeClient(
  mesh: SubscriptionDispatch,
  connection: ScriptConnection,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
  { since, positions = false }: ClientSubscribeOptions = {},
): void {
  if (!connection.isOpen) return done({ ok: false, reason: 'closed' });
  // Whether a subscription uses `on_publish` is fixed when it starts, because sockets are grouped by that. To change
  // it, unsubscribe first. Other nodes do not notice, because the node's interest lingers.
  const changes = connection.usesPublishHook(channel) !== positions;
  if (changes) mesh.unsubscribe(connection, channel);
  connection.setPublishHook(channel, positions);
  const ended = (outcome: SubscribeOutcome): void => {
    if (outcome.ok) connection.replay(outcome.history?.replay ?? []);
    else if (changes) connection.setPublishHook(channel, false);
    done(outcome);
  };
  mesh.subscribe(connection, channel, ended, { since });
}
