/** Implements the API's Backplane interface with the mesh and the admin queries (admin/reports.ts). */
import type { Backplane, Reports } from '../api/backplane.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { ClientRouter } from './client-router.js';

/** Members of the backplane that are passed through unchanged. */
type Given = Reports & Pick<Backplane, 'log' | 'meter' | 'version' | 'notReadyReasons' | 'metrics'>;

export function createBackplane(mesh: Mesh, reach: ClientRouter, given: Given): Backplane {
  return {
    ...given,
    nodeId: mesh.nodeId,
    publish: (channel, payload, binary, done, options) => mesh.publish(channel, payload, binary, done, options),
    subscribe: mesh.subscribe.bind(mesh),
    unsubscribe: mesh.unsubscribe.bind(mesh),
    positionOf: mesh.positionOf.bind(mesh),
    history: mesh.history.bind(mesh),
    presence: mesh.presence.bind(mesh),
    followPresence: mesh.followPresence.bind(mesh),
    newClientId: mesh.newClientId.bind(mesh),
    send: reach.send.bind(reach),
    call: reach.call.bind(reach),
  };
}
