/** Starts the nodes of a conformance test, which are full nodes unless the test is repeated through gateways. */
import type { Test } from 'tap';
import type { RunningNode } from '../../src/node/running-node.js';
import { startMesh, startNode } from '../node/cluster.js';
import { extendDeadlines } from '../support/long-timeouts.js';
import { until } from '../support/until.js';

type Settings = NonNullable<Parameters<typeof startNode>[1]>;

let usesGateways = false;

/** Applies to the tests that this process imports afterward. */
export function enableGateways(): void {
  usesGateways = true;
  extendDeadlines();
}

/** Returns `count` nodes of a new cluster. Gateways omit `storage` and `history`, which a further full node has. */
export async function startSubjects(t: Test, count: number, settings: Settings): Promise<RunningNode[]> {
  if (!usesGateways) {
    const nodes = await startMesh(count, settings);
    t.teardown(() => Promise.all(nodes.map((node) => node.close())));
    return nodes;
  }
  const full = await startNode('full', settings);
  const { storage: _storage, history: _history, ...shared } = settings;
  const own: Settings = { ...shared, node: { role: 'gateway' }, cluster: { seeds: [full.addresses.peers] } };
  const gateways = await Promise.all(Array.from({ length: count }, (_, i) => startNode(`node-${i + 1}`, own)));
  t.teardown(() => Promise.all(gateways.map((node) => node.close())).then(() => full.close()));
  await until(() => gateways.every(({ mesh }) => mesh.cluster.isGateway(mesh.nodeId)));
  return gateways;
}
