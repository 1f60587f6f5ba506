/**
 * Runs a built node: joins the cluster, opens the client listeners once it is ready, and shuts down on request or when
 * another node takes its ID.
 */

import { clientProtocol } from '../adapters/index.js';
import { channelOfPresenceStream } from '../core/presence-stream-name.js';
import { MeshError } from '../errors.js';
import { reachable } from './advertise.js';
import type { NodeParts } from './build.js';
import type { CleanupStack } from './cleanup-stack.js';
import { guardDescriptors } from './descriptor-guard.js';
import { registerGauges } from './gauges.js';
import { logListeners, type OpenListener } from './listener-log.js';
import { createPresenceSink } from './presence-hooks.js';
import { applyConfig } from './reload.js';
import { type Addresses, type RunningNode, StartError } from './running-node.js';
import { leave } from './shutdown.js';

/** Starts joining the cluster and returns the node's handle. */
export function run(parts: NodeParts, takedown: CleanupStack): RunningNode {
  const { config, log, mesh, gateway, scripts, reach } = parts;
  registerGauges(parts);
  takedown.add(guardDescriptors(parts));
  takedown.add(() => gateway.close());
  mesh.onPresence(createPresenceSink(parts, takedown));
  mesh.onGap((channel, peer) => {
    // Presence watchers recover from gaps on their own.
    if (channel !== null && channelOfPresenceStream(channel) !== null) return;
    // A gap without a peer means that the history no longer has the messages. Other gaps on channels with history are
    // backfilled.
    const inHistory = channel !== null && peer === '';
    const isFinal = inHistory || (channel !== null && !mesh.hasHistory(channel));
    for (const script of scripts) script.gap(channel, isFinal);
    if (inHistory) gateway.missed(channel);
  });

  let ended: (() => void) | undefined;
  const closed = new Promise<void>((resolve) => {
    ended = resolve;
  });
  let closedEarly: ((error: MeshError) => void) | undefined;
  const end = async (): Promise<void> => {
    await leave(parts);
    await takedown.run();
    log.info('left the cluster');
    ended?.();
    closedEarly?.(new MeshError('not_ready', 'the node was closed before it was ready'));
  };
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    closing ??= end();
    return closing;
  };
  mesh.onNameTaken(() => void close());

  const clients: string[] = [];
  const ready = new Promise<void>((resolve, reject) => {
    closedEarly = reject;
    mesh.start(config.cluster.seeds, resolve);
  })
    .then(() => openClients(parts, clients))
    .catch(async (error) => {
      await close();
      throw error;
    });
  // Callers need not await `ready`, so prevent an unhandled rejection.
  ready.catch(() => undefined);

  const reload: RunningNode['reload'] = (changed) => applyConfig(parts, changed.config);
  return { log, mesh, reach, addresses: addressesOf(parts, clients), ready, closed, reload, close };
}

function addressesOf({ config, mesh, api }: NodeParts, clients: readonly string[]): Addresses {
  const at = (port: number): string => (port === 0 ? '' : `${reachable(config.api.bind)}:${port}`);
  return {
    id: mesh.nodeId,
    peers: mesh.self().address,
    api: at(api.httpPort),
    grpc: at(api.grpcPort),
    redis: at(api.portOf('redis')),
    clients,
  };
}

/** Opens the client listeners. The node must be ready to accept publishes. */
async function openClients(parts: NodeParts, clients: string[]) {
  const { config, scripts, log, mesh, api, state } = parts;
  const listeners: OpenListener[] = [];
  for (const [i, server] of config.servers.entries()) {
    const bypass = parts.implicitBypass(i);
    if (bypass !== null) {
      log.warn(
        `the default Centrifugo listener on port ${server.port} stays closed because it would bypass ${bypass}; to enable it, add { port: ${server.port}, protocol: centrifuge } to an explicit servers list`,
      );
      continue;
    }
    try {
      await parts.openPort(`servers.${i}.port`, async () => {
        const { port } = await clientProtocol(server).listen(parts.adapterContext, server, scripts[i]);
        clients.push(`${reachable(server.bind)}:${port}`);
        listeners.push({ server, port, script: scripts[i] });
      });
    } catch (error) {
      throw new StartError(`servers.${i}: ${(error as Error).message}`);
    }
  }
  state.open = true;
  const addresses = logListeners(listeners, log);
  const scheme = config.api.tls.cert === '' ? 'http' : 'https';
  log.info('ready', {
    event: 'ready',
    clients: addresses,
    api: api.httpPort,
    ...(api.httpPort === 0 ? {} : { console: `${scheme}://${reachable(config.api.bind)}:${api.httpPort}/` }),
    peers: mesh.self().address,
    members: mesh.members().length + 1,
  });
}
