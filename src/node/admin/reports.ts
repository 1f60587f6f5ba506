/** Implements the admin methods that api/admin/methods.ts declares. */

import type { TrafficReport } from '../../api/admin/channels.js';
import type { Admin } from '../../api/admin/methods.js';
import type { QueueReport, ScriptReport } from '../../api/admin/scripts.js';
import { consumerHandlers } from '../../api/consumer-calls.js';
import type { Queue } from '../../api/queue/queue.js';
import type { Config } from '../../config/schema.js';
import { scriptSlots } from '../../config/script-slots.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { busier, type ChannelTraffic } from '../../core/routing/channel-stats.js';
import { version } from '../../runtime/version.js';
import type { Script } from '../../scripting/script.js';
import type { LocalTraces } from '../activity/local-traces.js';
import type { NodeObserver } from '../activity/observer.js';
import type { RevocationService } from '../revocations/service.js';
import { listChannels } from './channel-list.js';
import { reportChannel } from './channel-report.js';
import { traceMethods } from './cluster-traces.js';
import { type Clients, closeConnections, listConnections } from './connection-list.js';
import { type EventLog, listEvents } from './event-log.js';
import { listLinks, listNodes, type SelfReport } from './node-list.js';
import { queryRows } from './query-rows.js';
import { listRefusals } from './refusal-list.js';
import { serveBackups } from './storage-backup.js';
import { forgetStorageNode, listStorage, type StorageDeps } from './storage-report.js';
import { listStoredChannels } from './stored-channel-list.js';

/** Response types, re-exported for the command-line tool. */
export type { ChannelList, ChannelReport, TrafficReport } from '../../api/admin/channels.js';
export type { ConnectionList, ConnectionsClosed } from '../../api/admin/connections.js';
export type { ConsumerPage } from '../../api/admin/consumers.js';
export type { EventReport } from '../../api/admin/events.js';
export type { LinkReport, NodeReport } from '../../api/admin/nodes.js';
export type { RefusalList } from '../../api/admin/refusals.js';
export type {
  BackupPart,
  BackupStart,
  NodeStorage,
  StorageReport,
  StoredChannelList,
} from '../../api/admin/storage.js';
export type { RevocationPage, TokensRestored, TokensRevoked } from '../../api/admin/tokens.js';
export type { StartedTrace, TraceEvent, TraceResult } from '../../api/admin/traces.js';

export interface ReportDeps extends StorageDeps {
  readonly config: Config;
  readonly gateway: Clients;
  readonly events: EventLog;
  readonly observer: NodeObserver;
  readonly traces: LocalTraces;
  readonly scripts: readonly Script[];
  readonly revocations: RevocationService;
}

export function createAdmin(deps: ReportDeps, queue: Queue, self: () => SelfReport): Admin {
  const { mesh, config, gateway, events, scripts } = deps;
  return {
    nodes: listNodes(mesh, self),
    links: listLinks(mesh),
    version: (_, done) => done({ version, node: mesh.nodeId }),
    channel: reportChannel(mesh),
    channels: listChannels(mesh),
    traffic: listTraffic(mesh),
    connections: listConnections(mesh, gateway),
    'connections.close': closeConnections(mesh, gateway),
    'tokens.revoke': deps.revocations.revoke,
    'tokens.restore': deps.revocations.restore,
    'tokens.revocations': deps.revocations.list,
    refusals: listRefusals(mesh, deps.observer.refusals),
    ...traceMethods(mesh, deps.traces),
    scripts: listScripts(mesh, config, scripts),
    queues: listQueues(mesh, queue),
    storage: listStorage(deps),
    'storage.channels': listStoredChannels(mesh),
    ...serveBackups(mesh, deps.store),
    'storage.forget': forgetStorageNode(mesh),
    events: listEvents(mesh, events),
    ...consumerHandlers(mesh),
  };
}

function listTraffic(mesh: Mesh): Admin['traffic'] {
  const queryNodes = queryRows(mesh, 'traffic', () => mesh.traffic());
  return ({ limit }, done) => queryNodes(null, (rows) => done(busiest(rows, limit)));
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
function listQueues(mesh: Mesh, queue: Queue): Admin['queues'] {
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
  return queryRows(mesh, 'queues', localRows);
}

/**
 * Registers this node's request handler and returns a function that queries all nodes. `scripts` must be in the order
 * of `scriptSlots`.
 */
function listScripts(
  mesh: Mesh,
  { servers, lua }: Pick<Config, 'servers' | 'lua'>,
  scripts: readonly Script[],
): Admin['scripts'] {
  const localRows = (): ScriptReport[] =>
    scripts.map((script, i) => {
      const { listener, server } = scriptSlots({ servers })[i];
      const { callbacks, errors, waiting, connections, timers, reloads, memoryBytes } = script.stats();
      const { entry, version, seconds, refused, latest } = script.about();
      return {
        node: mesh.nodeId,
        server: listener,
        protocol: server.protocol,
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
  return queryRows(mesh, 'scripts', localRows);
}
