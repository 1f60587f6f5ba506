/** Assembles the cluster-wide queries of the admin API. */

import type { QueueReport, Reports, ScriptReport, TrafficReport } from '../../api/backplane.js';
import type { Queue } from '../../api/queue/queue.js';
import type { Config } from '../../config/schema.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { gatherRows } from '../../core/mesh/scatter-gather.js';
import { busier, type ChannelTraffic } from '../../core/routing/channel-stats.js';
import type { Script } from '../../scripting/script.js';
import { listChannels } from './channel-list.js';
import { reportChannel } from './channel-report.js';
import { type Clients, connectionCalls } from './connection-list.js';
import { type EventLog, listEvents } from './event-log.js';
import { listLinks, listNodes, type SelfReport } from './node-list.js';
import { listStorage, type StorageDeps } from './storage-report.js';

/** Response types, re-exported for the command-line tool. */
export type {
  ChannelList,
  ChannelReport,
  ConnectionList,
  ConnectionsClosed,
  EventReport,
  LinkReport,
  NodeReport,
  NodeStorage,
  StorageReport,
  TrafficReport,
} from '../../api/backplane.js';

export interface ReportDeps extends StorageDeps {
  readonly config: Config;
  readonly gateway: Clients;
  readonly events: EventLog;
  readonly scripts: readonly Script[];
}

export function createReports(deps: ReportDeps, queue: Queue, self: () => SelfReport): Reports {
  const { mesh, config, gateway, events, scripts } = deps;
  const connections = connectionCalls(mesh, gateway);
  return {
    nodes: listNodes(mesh, self),
    links: listLinks(mesh),
    channel: reportChannel(mesh),
    channels: listChannels(mesh),
    traffic: listTraffic(mesh),
    connections: connections.list,
    closeConnections: connections.close,
    scripts: listScripts(mesh, config, scripts),
    queues: listQueues(mesh, queue),
    storage: listStorage(deps),
    forgetStorageNode: (nodeId, done) => done(mesh.forgetStorageNode(nodeId)),
    events: listEvents(mesh, events),
  };
}

function listTraffic(mesh: Mesh): Reports['traffic'] {
  const gather = gatherRows(mesh, 'traffic', () => mesh.traffic());
  return (limit, done) => gather((rows) => done(busiest(rows, limit)));
}

/** Sums each channel's rates over all nodes and returns the busiest channels. */
function busiest(rows: readonly ChannelTraffic[], limit: number): TrafficReport[] {
  const sums = new Map<string, ChannelTraffic>();
  for (const row of rows) {
    const { channel } = row;
    const { publishes, deliveries } = sums.get(channel) ?? { publishes: 0, deliveries: 0 };
    sums.set(channel, {
      channel,
      publishes: publishes + row.publishes,
      deliveries: deliveries + row.deliveries,
    });
  }
  return [...sums.values()].sort(busier).slice(0, limit);
}

/** Registers this node's request handler and returns a function that queries all nodes. */
function listQueues(mesh: Mesh, queue: Queue): (done: (queues: readonly QueueReport[]) => void) => void {
  const localRows = (): QueueReport[] => {
    const ages = queue.ages();
    const unacknowledged = queue.unacknowledged();
    const consumers = queue.consumers();
    return [...queue.depths()].map(([topic, waiting]) => ({
      node: mesh.nodeId,
      topic,
      waiting,
      seconds: ages.get(topic) ?? 0,
      unacknowledged: unacknowledged.get(topic) ?? 0,
      consumers: consumers.get(topic) ?? 0,
    }));
  };
  return gatherRows(mesh, 'queues', localRows);
}

/**
 * Registers this node's request handler and returns a function that queries all nodes. `scripts` must be in the order
 * of `servers`.
 */
function listScripts(
  mesh: Mesh,
  { servers, lua }: Pick<Config, 'servers' | 'lua'>,
  scripts: readonly Script[],
): (done: (scripts: readonly ScriptReport[]) => void) => void {
  const localRows = (): ScriptReport[] =>
    scripts.map((script, i) => {
      const { protocol } = servers[i];
      const { callbacks, errors, waiting, connections, timers, reloads, memoryBytes } = script.stats();
      const { entry, version, seconds, refused, latest } = script.about();
      return {
        node: mesh.nodeId,
        server: i,
        protocol,
        entry,
        version,
        seconds,
        reloads,
        refused,
        callbacks,
        errors,
        waiting,
        connections,
        timers,
        memoryBytes,
        memoryLimitBytes: lua.memoryLimitMb * 1024 * 1024,
        latest: latest.map((error) => ({ ...error, at: new Date(error.at).toISOString() })),
      };
    });
  return gatherRows(mesh, 'scripts', localRows);
}
