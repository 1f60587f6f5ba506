/** Assembles the cluster-wide queries of the admin API. */

import type { Reports, TrafficReport } from '../../api/backplane.js';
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
import { listQueues } from './queue-list.js';
import { listScripts } from './script-list.js';

/** Response types, re-exported for the command-line tool. */
export type {
  ChannelList,
  ChannelReport,
  ConnectionList,
  ConnectionsClosed,
  EventReport,
  LinkReport,
  NodeReport,
  TrafficReport,
} from '../../api/backplane.js';

export interface ReportedParts {
  readonly mesh: Mesh;
  readonly config: Config;
  readonly gateway: Clients;
  readonly events: EventLog;
  readonly scripts: readonly Script[];
}

export function createReports(parts: ReportedParts, queue: Queue, self: () => SelfReport): Reports {
  const { mesh, config, gateway, events, scripts } = parts;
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
  for (const one of rows) {
    const { channel } = one;
    const { publishes, deliveries } = sums.get(channel) ?? { publishes: 0, deliveries: 0 };
    sums.set(channel, {
      channel,
      publishes: publishes + one.publishes,
      deliveries: deliveries + one.deliveries,
    });
  }
  return [...sums.values()].sort(busier).slice(0, limit);
}
