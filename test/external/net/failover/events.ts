/** The events. Each ends with all nodes running and the network intact. */
import type { Prometheus } from '../../prometheus.js';
import type { MeshNode } from './deployment.js';
import type { LiveTraffic } from './live-traffic.js';
import type { Traffic, TrafficClient } from './traffic.js';

export interface Scene {
  readonly nodes: readonly MeshNode[];
  /** The node that a fault affects. */
  readonly victim: MeshNode;
  readonly traffic: Traffic;
  readonly prometheus: Prometheus;
  startLiveTraffic(): Promise<LiveTraffic>;
}

/** The time for which Prometheus sees a fault, and a restarting node. The test itself does not wait for that long. */
const FAULT_SECONDS = 300;
const RESTART_SECONDS = 30;

async function rollingRestart({ nodes, traffic, prometheus }: Scene): Promise<void> {
  for (const node of nodes) {
    await node.stop('SIGTERM');
    await prometheus.record(RESTART_SECONDS, { down: [node.api] });
    await node.start();
    await prometheus.record(RESTART_SECONDS);
  }
  await traffic.acceptsConnections();
  await prometheus.record(FAULT_SECONDS);
}

async function killedNode({ victim, traffic, prometheus }: Scene): Promise<void> {
  await victim.stop('SIGKILL');
  await Promise.all([traffic.flows(), traffic.acceptsConnections()]);
  await prometheus.record(FAULT_SECONDS, { down: [victim.api] });
  await victim.start();
}

async function lostMachine({ victim, traffic, prometheus }: Scene): Promise<void> {
  victim.host.dropPackets('0.0.0.0/0');
  await Promise.all([traffic.flows(), traffic.acceptsConnections()]);
  await prometheus.record(FAULT_SECONDS, { down: [victim.api] });
  victim.host.restoreNetwork();
}

/** The proxies still reach the node, so only `cluster.witnessUrl` moves its clients. Returns the additional clients. */
async function cutOffNode({ victim, traffic, prometheus, startLiveTraffic }: Scene): Promise<TrafficClient[]> {
  const live = await startLiveTraffic();
  const cutAt = performance.now();
  victim.host.dropPackets('10.0.0.0/24');
  await Promise.all([traffic.flows(), live.flows(), victim.hasPeers(0)]);
  await traffic.acceptsConnections();
  const clients = await live.endAfterFault(cutAt);
  await prometheus.record(FAULT_SECONDS);
  victim.host.restoreNetwork();
  await victim.isReady();
  return clients;
}

export const EVENTS = {
  kill: { title: 'Killed node', run: killedNode, alert: 'LumeshNodeDown' },
  lost: { title: 'Lost machine', run: lostMachine, alert: 'LumeshNodeDown' },
  'cut-off': { title: 'Node cut off', run: cutOffNode, alert: 'LumeshNodeCutOff' },
  restart: { title: 'Rolling restart', run: rollingRestart, alert: null },
};
