/** What scripts may do to the world outside their VM: the ScriptHost role, made of the mesh, the gateway and the queue. */
import type { Mesh } from '../core/mesh/mesh.js';
import type { ClientSubscribeOptions, SubscribeOutcome } from '../core/message.js';
import type { ScriptConnection, ScriptHost } from '../scripting/host.js';
import type { ClientRouter } from './client-router.js';
import type { SubscriptionDispatch } from './subscription-dispatch.js';

/** What others offer as it is. */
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

/** What it missed is given to it before `done` is called. */
export function subscribeClient(
  mesh: SubscriptionDispatch,
  connection: ScriptConnection,
  channel: string,
  done: (outcome: SubscribeOutcome) => void,
  { since, positions = false }: ClientSubscribeOptions = {},
): void {
  if (!connection.isOpen) return done({ ok: false, reason: 'closed' });
  // How it gets messages is settled when a subscription begins, so one of the other kind ends first: its sockets are found by that. The
  // mesh does not notice: interest outlives it.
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
