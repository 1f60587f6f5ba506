/** Connects the Redis adapter to the mesh and to the API's authentication. */

import type { AdapterHost } from '../../api/adapter-host.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { version } from '../../runtime/version.js';
import type { Adapter, NodeContext } from '../adapter.js';
import { RedisListener } from './listener.js';

/** The name of the peer request for PUBSUB queries. */
const QUESTION = 'redis';

export const redis: Adapter = { apiListener: (node, host) => createListener(node, host('redis')) };

function createListener({ config: { api }, mesh, log, meter }: NodeContext, entrance: AdapterHost): RedisListener {
  const publishOptions = { allNodes: api.redisPublishToAllNodes };
  return new RedisListener(
    {
      ...api,
      port: api.redisPort,
      isEnabled: api.redisEnabled,
      isCluster: api.redisCluster,
      patienceMs: api.http.requestSeconds * 1000,
    },
    {
      entrance,
      log,
      meter,
      mesh: {
        nodeId: mesh.nodeId,
        version,
        isJoining: () => mesh.phase === 'joining',
        publish: (channel, payload, binary, done) => mesh.publish(channel, payload, binary, done, publishOptions),
        subscribe: mesh.subscribe.bind(mesh),
        unsubscribe: mesh.unsubscribe.bind(mesh),
        newClientId: mesh.newClientId.bind(mesh),
        subscriberCounts: mesh.subscriberCounts.bind(mesh),
        subscribersOf: mesh.subscribersOf.bind(mesh),
        channelCount: () => mesh.counts().channels,
        askAll: (question, done) => askAllNodes(mesh, question, done),
        onQuestion: (answer) =>
          mesh.handle(QUESTION, (question, reply) => answer(question, (said) => reply(true, said))),
      },
    },
  );
}

/**
 * Skips unreachable nodes, whose subscribers could not receive messages either. A timeout is an error, because that
 * node may have some.
 */
function askAllNodes(
  mesh: Mesh,
  question: Uint8Array,
  done: (error: string | null, answers: readonly Uint8Array[]) => void,
): void {
  requestAll(mesh, QUESTION, question, (outcomes) => {
    const answers: Uint8Array[] = [];
    let error: string | null = null;
    for (const [nodeId, outcome] of outcomes) {
      if (outcome.ok) answers.push(outcome.body);
      else if (outcome.reason !== 'unreachable' && outcome.reason !== 'no_such_node')
        error = `${nodeId}: ${outcome.text}`;
    }
    done(error, answers);
  });
}
