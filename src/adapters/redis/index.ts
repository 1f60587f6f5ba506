/** Connects the Redis adapter to the mesh and to the API's authentication. */

import type { AdapterHost } from '../../api/adapter-host.js';
import { version } from '../../runtime/version.js';
import type { Adapter, NodeContext } from '../adapter.js';
import { RedisListener } from './listener.js';

export const redis: Adapter = { apiListener: (node, host) => createListener(node, host('redis')) };

function createListener(
  { config: { api }, mesh, budgets, clock, log, meter }: NodeContext,
  host: AdapterHost,
): RedisListener {
  const publishOptions = { allNodes: api.redisPublishToAllNodes };
  return new RedisListener(
    {
      ...api,
      port: api.redisPort,
      isEnabled: api.redisEnabled,
      isCluster: api.redisCluster,
      requestTimeoutMs: api.http.requestSeconds * 1000,
    },
    {
      host,
      budgets,
      clock,
      log,
      meter,
      mesh: {
        nodeId: mesh.nodeId,
        version,
        isJoining: () => mesh.phase === 'joining',
        publish: (channel, payload, binary, done) => mesh.publish(channel, payload, binary, done, publishOptions),
        subscribe: mesh.subscribe.bind(mesh),
        release: mesh.release.bind(mesh),
        unsubscribe: mesh.unsubscribe.bind(mesh),
        newClientId: mesh.newClientId.bind(mesh),
        subscriberCounts: mesh.subscriberCounts.bind(mesh),
        subscribersOf: mesh.subscribersOf.bind(mesh),
        channelCount: () => mesh.counts().channels,
        defineRequest: mesh.defineRequest.bind(mesh),
      },
    },
  );
}
