/** Connects real nodes to Prometheus, and checks which alerts a fault fires. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { DurableCluster } from '../../../processes/durable-cluster.js';
import type { NodeProcess } from '../../../processes/process.js';
import { temporaryDirectory } from '../../../support/directories.js';
import { claimPort } from '../../../support/ports.js';
import { type Labels, Prometheus, RULES, SPEED_ALERTS, type Target } from '../../prometheus.js';
import { chartLabels, deploymentOf } from './labels.js';

/** The alerts that a test has expected to fire. */
export const checkedAlerts = new Set<string>();

const DEPLOYMENTS = ['Compose', 'ServiceMonitor', 'annotations'];

/** Returns the address of the API port, even if the node is not running. */
export const apiOf = ({ flags }: NodeProcess): string =>
  `127.0.0.1:${flags.findLast((flag) => flag.startsWith('api.port='))!.split('=')[1]}`;

/** Adds nodes that keep their API port when they restart. */
export async function addNodes(cluster: DurableCluster, count: number): Promise<NodeProcess[]> {
  const nodes = await cluster.add(count);
  for (const node of nodes) node.flags = [...node.flags, `api.port=${await claimPort()}`];
  return nodes;
}

export async function call(node: NodeProcess, method: string, params = {}, headers = {}) {
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(params),
  };
  return JSON.parse(await (await fetch(`http://${apiOf(node)}/v2/${method}`, request)).text());
}

/** Returns the path of a new script. Its `script` label is that of the default script. */
export function writeScript(t: Test, source: string): string {
  const folder = join(temporaryDirectory(t), 'lua');
  mkdirSync(folder);
  writeFileSync(join(folder, 'entry.websocket.lua'), source);
  return join(folder, 'entry.websocket.lua');
}

/** Starts a Prometheus in which each node has the labels of each kind of deployment. */
export async function monitor(
  t: Test,
  nodes: readonly NodeProcess[],
  { others = [] as readonly Target[], scrapeSeconds = 1 } = {},
): Promise<Prometheus> {
  const labelsOf = await chartLabels('shop');
  const targets = nodes.flatMap((node) => {
    const kind = node.flags.includes('node.role=gateway') ? 'Deployment' : 'StatefulSet';
    return [{}, ...labelsOf(node.id, kind)].map((labels) => ({ address: apiOf(node), labels }));
  });
  return Prometheus.start(t, [...targets, ...others], { scrapeSeconds });
}

/**
 * Checks that exactly the expected alerts have fired in each kind of deployment, and then empties the timeline. An alert
 * is written as its name and the labels that its summary shows, such as `LumeshLuaErrors on_call node-1`. The alerts in
 * `possible` may also fire.
 */
export async function expectAlerts(
  t: Test,
  prometheus: Prometheus,
  fault: string,
  expected: readonly string[],
  possible: readonly string[] = [],
): Promise<void> {
  for (const alert of expected) checkedAlerts.add(alert.split(' ')[0]);
  const alerts = await prometheus.alerts();
  const ignored = [...SPEED_ALERTS, ...possible];
  const matters = (alert: string) => expected.includes(alert) || !ignored.includes(alert.split(' ')[0]);
  const pods = new Map(prometheus.targets.map(({ address, labels }) => [address, labels.pod]));
  const describe = (labels: Labels): string => {
    const { summary } = RULES.find(({ alert }) => alert === labels.alertname)!.annotations;
    const shown = [...summary.matchAll(/\$labels\.(\w+) \}\}/g)].map(([, name]) => name);
    return [
      labels.alertname,
      ...shown.map((name) => (name === 'instance' ? pods.get(labels[name]) : labels[name]) ?? '?'),
    ].join(' ');
  };
  const fired = DEPLOYMENTS.map((name) => [
    name,
    alerts
      .filter((labels) => deploymentOf(labels) === name)
      .map(describe)
      .filter(matters)
      .sort(),
  ]);
  t.strictSame(
    Object.fromEntries(fired),
    Object.fromEntries(DEPLOYMENTS.map((name) => [name, expected.toSorted()])),
    fault,
  );
  prometheus.reset();
}

/** Returns the value of a series, such as `peers{state="alive"}`, or NaN if the node does not export it. */
export async function metric(node: NodeProcess, series: string): Promise<number> {
  const lines = (await (await fetch(`http://${apiOf(node)}/metrics`)).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`lumesh_${series} `))?.split(' ')[1]);
}
