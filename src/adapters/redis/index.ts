/** Connects the Redis adapter to the mesh and to the API's authentication. */

import type { AdapterHost } from '../../api/adapter-host.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { version } from '../../runtime/version.js';
import type { Adapter, NodeContext } from '../adapter.js';
import { RedisListener } from './listener.js';

/** The name of the peer request for PUBSUB queries. */
const PEER_REQUEST = 'redis';

export const redis: Adapter = { apiListener: (node, host) => createListener(node, host('redis')) };

function createListener({ config: { api }, mesh, budgets, log, meter }: NodeContext, host: AdapterHost): RedisListener {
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
        queryAll: (query, done) => queryAllNodes(mesh, query, done),
        onQuery: (handler) =>
          mesh.handle(PEER_REQUEST, (query, reply) => handler(query, (response) => reply(true, response))),
      },
    },
  );
}

/**
 * Skips unreachable nodes, whose subscribers could not receive messages either. A timeout is an error, because that
 * node may have some.
 */
function queryAllNodes(
  mesh: Mesh,
  query: Uint8Array,
  done: (error: string | null, responses: readonly Uint8Array[]) => void,
): void {
  requestAll(mesh, PEER_REQUEST, query, (outcomes) => {
    const responses: Uint8Array[] = [];
    let error: string | null = null;
    for (const [nodeId, outcome] of outcomes) {
      if (outcome.ok) responses.push(outcome.body);
      else if (outcome.reason !== 'unreachable' && outcome.reason !== 'no_such_node')
        error = `${nodeId}: ${outcome.text}`;
    }
    done(error, responses);
  });
}
