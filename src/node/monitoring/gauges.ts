/** Connects the gauges of /metrics to the components that provide their values. */
import type { NodeComponents } from '../build.js';
import { initializeScriptCounters, registerScriptGauges } from './script-health.js';

export function registerGauges(components: NodeComponents): void {
  registerNodeGauges(components);
  if (components.store !== undefined) registerStorageGauges(components, components.store);
  registerUsageCounters(components);
}

function registerNodeGauges(components: NodeComponents): void {
  const { metrics, mesh, listeners, scripts, api, budgets } = components;
  metrics.gauge('connections', () => listeners.counts());
  metrics.gauge('subscriptions', () => mesh.counts().subscriptions);
  metrics.gauge('channels', () => mesh.counts().channels);
  metrics.gauge('patterns', () => mesh.counts().patterns);
  metrics.gauge('peers', () => {
    const states = new Map(['alive', 'suspect', 'detour'].map((state) => [state, 0]));
    for (const { state, relayedBy } of mesh.cluster.members()) {
      const name = relayedBy === null ? state : 'detour';
      states.set(name, (states.get(name) ?? 0) + 1);
    }
    return states;
  });
  metrics.gauge('peer_dead', () => {
    const dead = mesh.cluster.departedMembers().filter(({ member }) => member.state === 'dead');
    return new Map([
      ...mesh.cluster.members().map(({ nodeId }) => [nodeId, 0] as const),
      ...dead.map(({ member }) => [member.nodeId, 1] as const),
    ]);
  });
  metrics.gauge('time_seconds', () => Date.now() / 1000);
  metrics.gauge(
    'peer_queue_bytes',
    () => new Map(mesh.cluster.members().map((peer) => [peer.nodeId, peer.queueBytes])),
  );
  metrics.gauge('peer_dropped', () => new Map(mesh.cluster.members().map((peer) => [peer.nodeId, peer.dropped])));
  metrics.gauge('peer_round_trip_seconds', () => {
    const seconds = new Map<string, number>();
    for (const { nodeId, roundTripMs } of mesh.cluster.members())
      if (roundTripMs !== null) seconds.set(nodeId, roundTripMs / 1000);
    return seconds;
  });
  metrics.gauge('leases', () => {
    const { leasesGranted, leasesHeld } = mesh.counts();
    return new Map([
      ['granted', leasesGranted],
      ['held', leasesHeld],
    ]);
  });
  metrics.gauge('directory_entries', () => mesh.counts().directory);
  metrics.gauge('publishes_waiting', () => mesh.counts().publishesWaiting);
  metrics.gauge('history_streams', () => mesh.history.counts()?.logs ?? 0);
  metrics.gauge('streams', () => mesh.streamTotals().streams);
  metrics.gauge('stream_bytes', () => mesh.streamTotals().bytes);
  metrics.gauge('history_entries', () => mesh.history.counts()?.entries ?? 0);
  metrics.gauge('history_bytes', () => mesh.history.counts()?.bytes ?? 0);
  metrics.gauge('map_bytes', () => mesh.maps.bytes);
  metrics.gauge('history_leading', () => mesh.history.counts()?.leading ?? 0);
  metrics.gauge('presence_clients', () => mesh.presence.counts()?.clients ?? 0);
  metrics.gauge('presence_channels', () => mesh.presence.counts()?.recorded ?? 0);
  metrics.gauge('webhook_bytes', () => components.adapterContext.webhookBudget.bytes);
  metrics.gauge('admission_waiting', () => components.admission.waiting());
  metrics.gauge('subscribes_waiting', () => mesh.counts().subscribesWaiting);
  metrics.gauge(
    'budget_bytes',
    () => new Map(Object.entries(budgets).map(([name, { usedBytes }]) => [name, usedBytes])),
  );
  // The label is the listener's index in `servers`.
  metrics.gauge('lua_waiting', () => new Map(scripts.map((script, i) => [String(i), script.stats().waiting])));
  metrics.gauge('lua_memory_bytes', () => new Map(scripts.map((script, i) => [String(i), script.stats().memoryBytes])));
  registerScriptGauges(metrics, scripts);
  initializeScriptCounters(metrics, components.config);
  metrics.gauge('api_connections', () => api.connections());
  metrics.gauge('queue_depth', () => api.queue.depths());
  metrics.gauge('queue_unacknowledged', () => api.queue.unacknowledged());
  metrics.gauge('queue_bytes', () => api.queue.heldBytes);
  metrics.gauge('queue_age_seconds', () => api.queue.ages());
}

function registerUsageCounters({ metrics, usage }: NodeComponents): void {
  metrics.collect('channel_group_publishes_total', () => usage.scrape('publishes'));
  metrics.collect('channel_group_published_bytes_total', () => usage.scrape('bytes'));
  metrics.collect('channel_group_deliveries_total', () => usage.scrape('deliveries'));
  metrics.collect('channel_group_reads_total', () => usage.scrape('reads'));
  metrics.collect('channel_group_limited_total', () => usage.scrape('limited'));
  metrics.gauge('channel_group_subscriptions', () => usage.scrapeLevel('subscriptions'));
  metrics.gauge('channel_group_stored_bytes', () => usage.scrapeLevel('storedBytes'));
}

/** Registers the gauges of durable history, which only a node with a data directory exports. */
function registerStorageGauges({ metrics, mesh }: NodeComponents, store: NonNullable<NodeComponents['store']>): void {
  const status = () => mesh.storage.status()!;
  const byConsumer = (figure: 'lag' | 'pending' | 'delayed' | 'oldestAgeMs', divisor = 1) =>
    new Map(mesh.consumers.metered().map((one) => [`${one.channel}/${one.name}`, one[figure] / divisor]));
  metrics.gauge('consumer_lag', () => byConsumer('lag'));
  metrics.gauge('consumer_pending', () => byConsumer('pending'));
  metrics.gauge('consumer_delayed', () => byConsumer('delayed'));
  metrics.gauge('consumer_oldest_age_seconds', () => byConsumer('oldestAgeMs', 1000));
  const byTarget = (figure: 'messages' | 'overdueMs', divisor = 1) =>
    new Map(mesh.consumers.forwarding.backlog().map((one) => [one.to, one[figure] / divisor]));
  metrics.gauge('forward_backlog', () => byTarget('messages'));
  metrics.gauge('forward_overdue_seconds', () => byTarget('overdueMs', 1000));
  metrics.gauge('storage_disk_bytes', () => store.bytesOnDisk);
  metrics.gauge('storage_free_bytes', () => store.freeBytes);
  metrics.gauge('storage_waiting', () => Number(['waiting', 'degraded'].includes(status().state)));
  metrics.gauge('storage_waiting_channels', () => status().waitingChannels);
  metrics.gauge('storage_full', () => Number(store.isNearlyFull || status().full.includes(mesh.nodeId)));
  const slowNodes = (): string[] =>
    status().warnings.flatMap(({ reason, nodes }) =>
      reason === 'slow_disk' || reason === 'slow_replica' ? nodes : [],
    );
  metrics.gauge('storage_slow', () => Number(slowNodes().includes(mesh.nodeId)));
  metrics.gauge('storage_damaged', () => Number(status().wasDamaged));
}
