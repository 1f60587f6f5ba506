/**
 * Runs a built node: joins the cluster, opens the client listeners once it is ready, and shuts down on request, when
 * another node takes its ID, or when its disk fails.
 */

import { clientProtocol } from '../../adapters/index.js';
import { scriptSlots } from '../../config/script-slots.js';
import { isInternalChannel } from '../../core/channels/internal-names.js';
import { MeshError } from '../../errors.js';
import { createRandom } from '../../runtime/clock.js';
import { DescriptorWatch, descriptorLimit, descriptorShares } from '../../runtime/file-descriptors.js';
import { type NodeComponents, notReadyReasons } from '../build.js';
import { bootstrapWarnings } from '../checks/bootstrap.js';
import { logListeners, type OpenListener } from '../checks/listener-log.js';
import { HookCoverage } from '../hooks/hook-coverage.js';
import { addOccupancySinks } from '../hooks/occupancy-hooks.js';
import { createPresenceSink } from '../hooks/presence-hooks.js';
import { WebhookConsumers } from '../hooks/webhook-consumers.js';
import { guardMemory } from '../limits/memory-guard.js';
import { registerGauges } from '../monitoring/gauges.js';
import { SharedSettings } from '../monitoring/shared-settings.js';
import { type Addresses, type NodeOptions, type RunningNode, StartError } from '../running-node.js';
import { reachable } from '../settings/advertise.js';
import { WitnessService } from '../witness/service.js';
import type { CleanupStack } from './cleanup-stack.js';
import { CrashGuard } from './crash-guard.js';
import { reloadConfig } from './reload.js';
import { leave } from './shutdown.js';

function startMonitoring(components: NodeComponents, cleanup: CleanupStack): void {
  const { config, mesh, clock, log, metrics } = components;
  registerGauges(components);
  const settings = new SharedSettings(config, mesh.cluster, clock, log);
  metrics.gauge('setting_differs', () => settings.gauge());
  cleanup.add(() => settings.stop());
}

/** Starts joining the cluster and returns the node's handle. */
export function run(components: NodeComponents, cleanup: CleanupStack, options: NodeOptions = {}): RunningNode {
  const { config, log, mesh, listeners, router, store, api } = components;
  startMonitoring(components, cleanup);
  cleanup.add(guardDescriptors(components, options));
  cleanup.add(guardMemory(components, options));
  cleanup.add(() => listeners.close());
  listeners.isReady = api.isReady;
  const hooks = startHooks(components, cleanup, options);
  reportGaps(components);
  if (store !== undefined) mesh.consumers.forwarding.isOverloaded = () => components.admission.isOverloaded;
  const webhooks = new WebhookConsumers(config, components.adapterContext);
  const witness = new WitnessService(components, options.siblings);

  const { promise: closed, resolve: resolveClosed } = Promise.withResolvers<void>();
  let rejectReady: ((error: Error) => void) | undefined;
  const closedEarly = (): Error =>
    store?.failure ?? new MeshError('not_ready', 'the node was closed before it was ready');
  const end = async (): Promise<void> => {
    witness.stop();
    await leave(components, webhooks.stop());
    await cleanup.run();
    log.info('left the cluster');
    resolveClosed();
    rejectReady?.(closedEarly());
  };
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    closing ??= end();
    return closing;
  };
  mesh.onNameTaken(() => void close());
  // A graceful leave would wait for writes that can no longer complete.
  void store?.failed.then(() => {
    mesh.stop();
    return close();
  });

  const clients: string[] = [];
  const ready = new Promise<void>((resolve, reject) => {
    rejectReady = reject;
    mesh.start(config.cluster.seeds, resolve);
  })
    .then(() => Promise.race([components.revocations.catchUp(), closed]))
    .then(() => Promise.race([Promise.all(components.scripts.map((script) => script.checkClock())), closed]))
    .then(() => (closing === undefined ? openClients(components, clients) : Promise.reject(closedEarly())))
    .then(() => witness.update())
    .then(() => hooks.check())
    .then(createBootstrapCheck(components, options))
    .catch(async (error) => {
      await close();
      throw error;
    });
  // Callers need not await `ready`, so prevent an unhandled rejection.
  ready.catch(() => undefined);

  const reload: RunningNode['reload'] = (changed) => {
    reloadConfig(components, changed);
    webhooks.update();
    witness.update();
  };
  const addresses = addressesOf(components, clients);
  const reasons = (): string[] => notReadyReasons(components);
  const crashed = guardCrashes(components);
  const parts = { log, mesh, admission: components.admission, router, store, call: api.call, audit: api.audit };
  return { ...parts, addresses, ready, closed, notReadyReasons: reasons, crashed, reload, close };
}

function startHooks(components: NodeComponents, cleanup: CleanupStack, options: NodeOptions): HookCoverage {
  components.mesh.presence.onEvent(createPresenceSink(components, cleanup));
  addOccupancySinks(components, cleanup, options);
  const coverage = new HookCoverage(components, options);
  cleanup.add(coverage.stop);
  return coverage;
}

/**
 * Returns a function that warns about `storage.bootstrap: 1` if the node started with a new data directory. It runs once the
 * seeds are resolved, because a node that is its own only seed needs that value, as in a Helm release with one replica.
 */
function createBootstrapCheck({ config, store, mesh, log }: NodeComponents, options: NodeOptions): () => void {
  const isNew = !store?.node?.rosters;
  return () => {
    // Only the first worker has the configured seeds.
    if (!isNew || (options.workerIndex ?? 1) > 1 || !mesh.cluster.hasOtherSeeds()) return;
    for (const warning of bootstrapWarnings(config, options.processes)) log.warn(warning);
  };
}

function reportGaps({ mesh, scripts, listeners }: NodeComponents): void {
  mesh.gaps.onGap((channel, peer, _why, loss) => {
    // Presence watchers and stream readers recover from gaps on their own.
    if (channel !== null && isInternalChannel(channel)) return;
    // A gap without a peer means that the messages are no longer in history. Clients that track a position must learn
    // that before the next message. All other clients are notified later, through `Subscriber.missed`.
    const inHistory = channel !== null && peer === '';
    for (const script of scripts) script.gap(loss, inHistory);
    if (inHistory) listeners.missed(channel);
  });
}

function guardCrashes({ mesh, clock, log, metrics, store, state }: NodeComponents): RunningNode['crashed'] {
  const ports = { clock, log, meter: metrics, random: createRandom() };
  const guard = new CrashGuard(mesh, ports, () => {
    if (store === undefined) return;
    store.suspendWrites();
    state.hasStoppedWriting = true;
  });
  metrics.gauge('restart_needed', () => Number(guard.hasFailed));
  return (error, exit) => guard.failed(error, exit);
}

function addressesOf({ config, mesh, api }: NodeComponents, clients: readonly string[]): Addresses {
  const at = (port: number): string => (port === 0 ? '' : `${reachable(config.api.bind)}:${port}`);
  return {
    id: mesh.nodeId,
    peers: mesh.cluster.self().address,
    api: at(api.httpPort),
    grpc: at(api.grpcPort),
    redis: at(api.portOf('redis')),
    clients,
  };
}

/** Opens the client listeners. The node must be ready to accept publishes. */
async function openClients(components: NodeComponents, clients: string[]) {
  const { config, scripts, log, mesh, api, state } = components;
  const opened: OpenListener[] = [];
  const slots = scriptSlots(config).map((slot, i) => ({ ...slot, script: scripts[i] }));
  for (const [i, server] of config.servers.entries()) {
    const bypass = components.implicitBypass(i);
    if (bypass !== null) {
      log.warn(
        `the default Centrifugo listener on port ${server.port} stays closed because it would bypass ${bypass}; to enable it, add { port: ${server.port}, protocol: centrifuge } to an explicit servers list`,
      );
      continue;
    }
    try {
      await components.openPort(`servers.${i}.port`, async () => {
        const own = slots.filter(({ listener }) => listener === i);
        const { port } = await clientProtocol(server).listen(
          components.adapterContext,
          server,
          scripts[i],
          own[1]?.script,
        );
        // Show the loopback address for a local trial, because it refuses clients that use the machine's network
        // address.
        const isTrial = own.some(({ script }) => script.access.listener.state === 'local trial');
        clients.push(`${isTrial && server.bind === '0.0.0.0' ? '127.0.0.1' : reachable(server.bind)}:${port}`);
        opened.push(...own.map((slot) => ({ ...slot, port })));
      });
    } catch (error) {
      throw new StartError(`servers.${i}: ${(error as Error).message}`, { cause: error });
    }
  }
  state.open = true;
  const addresses = logListeners(opened, components.config, log);
  const scheme = config.api.tls.cert === '' ? 'http' : 'https';
  log.info('ready', {
    event: 'ready',
    clients: addresses,
    api: api.httpPort,
    ...(api.httpPort === 0 ? {} : { console: `${scheme}://${reachable(config.api.bind)}:${api.httpPort}/` }),
    peers: mesh.cluster.self().address,
    members: mesh.cluster.members().length + 1,
  });
}

/**
 * Pauses the client listeners while the process is out of file descriptors. Returns a function that stops the
 * monitoring.
 */
function guardDescriptors({ config, log, metrics, listeners }: NodeComponents, { isDemo }: NodeOptions): () => void {
  const limit = descriptorLimit();
  const maxConnections = config.servers.reduce((sum, server) => sum + server.maxConnections, 0);
  if (!isDemo && maxConnections >= descriptorShares().clients) {
    log.warn('the open-file limit is too low for maxConnections; raise it with ulimit -n or lower maxConnections', {
      openFiles: limit,
      maxConnections,
    });
  }
  const watch = new DescriptorWatch({
    ranOut() {
      metrics.count('drops_total', 1, 'no_descriptors');
      log.error('out of file descriptors; client listeners are paused until descriptors are available', {
        openFiles: limit,
        connections: listeners.count(),
      });
      listeners.pause();
    },
    recovered() {
      listeners.resume();
      log.info('file descriptors are available again; client listeners resumed', { connections: listeners.count() });
    },
  });
  return () => watch.stop();
}
