/** What differs between the nodes of a machine: names, ports of their own, and whom they join. */
import type { Config } from '../../config/schema.js';
import type { Addresses } from '../../node/running-node.js';
import type { WorkerSlot } from './worker-slot.js';

/**
 * Settings for the next process of a place, as flags. The first node has the configuration's own ports for peers and gRPC; those that
 * it chose itself stay for the processes that replace it, because others have learned them.
 */
export function flagsOf(place: WorkerSlot, places: readonly WorkerSlot[], config: Config, apiPort: number): string[] {
  const first = places[0].addresses;
  const api = `api.port=${apiPort}`;
  if (first === null) return [api];
  const up = places.filter(({ state, addresses }) => state === 'ready' && addresses !== null);
  const joins = up.map(({ addresses }) => (addresses as Addresses).peers);
  // The file may have fewer servers by now, or more: its own ports are left to it.
  const chosen = config.servers.flatMap(({ port }, k) =>
    port === 0 && k < first.clients.length ? [`servers.${k}.port=${portOf(first.clients[k])}`] : [],
  );
  const shared = [api, ...chosen];
  if (place.index === 1) {
    return [
      ...shared,
      `node.id=${first.id}`,
      `cluster.port=${config.cluster.port || portOf(first.peers)}`,
      // A port that is disabled, or that was taken, has no address.
      ...(first.grpc === '' ? [] : [`api.grpcPort=${portOf(first.grpc)}`]),
      ...(first.redis === '' ? [] : [`api.redisPort=${portOf(first.redis)}`]),
      // Looks for the mesh outside of this machine, too, as long as it lives.
      `cluster.seeds=${[...config.cluster.seeds, ...joins].join(',')}`,
    ];
  }
  return [
    ...shared,
    `node.id=${first.id}.${place.index}`,
    'cluster.port=0',
    'cluster.advertise=',
    `cluster.seeds=${(joins.length > 0 ? joins : config.cluster.seeds).join(',')}`,
    'api.grpcPort=0',
    'api.redisPort=0',
  ];
}

function portOf(address: string): string {
  return address.slice(address.lastIndexOf(':') + 1);
}
