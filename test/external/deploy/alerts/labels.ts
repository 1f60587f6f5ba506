/** The labels that Prometheus adds to the series of a node in each kind of deployment. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import type { Labels } from '../../prometheus.js';
import { ACCESS } from '../helm-values.js';

const CHART = fileURLToPath(new URL('../../../../deploy/helm', import.meta.url));
const VALUES =
  'secrets.cluster=a,secrets.api=b,secrets.clientToken=c,serviceMonitor.enabled=true,gateways.enabled=true';

const asLabels = (entries: [string, string][]): Labels =>
  Object.fromEntries(entries.map(([name, value]) => [name.replace(/\W/g, '_'), value]));

/**
 * Renders a release of the chart. The returned function gives the labels of one of its pods, first as the Prometheus
 * Operator derives them from the ServiceMonitor, and then as the usual job for annotated pods does.
 */
export async function chartLabels(
  release: string,
): Promise<(pod: string, kind?: 'StatefulSet' | 'Deployment') => Labels[]> {
  // A synchronous call would block the fault proxies of the concurrent tests, and so partition their clusters.
  const { stdout } = await promisify(execFile)('helm', ['template', release, CHART, ...ACCESS, '--set', VALUES]);
  const objects = parseAllDocuments(stdout).map((document) => document.toJS());
  const {
    jobLabel,
    podTargetLabels = [],
    endpoints,
    selector,
  } = objects.find(({ kind }) => kind === 'ServiceMonitor').spec;
  const includes = (labels: Labels, part: Labels) =>
    Object.entries(part).every(([name, value]) => labels[name] === value);
  return (pod, kind = 'StatefulSet') => {
    const { labels } = objects.find((object) => object.kind === kind).spec.template.metadata;
    const service = objects.find(
      ({ kind, metadata, spec }) =>
        kind === 'Service' && includes(metadata.labels, selector.matchLabels) && includes(labels, spec.selector),
    ).metadata;
    const common = { namespace: 'production', pod };
    return [
      {
        ...common,
        ...asLabels(podTargetLabels.map((name: string) => [name, labels[name]])),
        job: service.labels[jobLabel],
        service: service.name,
        endpoint: endpoints[0].port,
      },
      { ...common, ...asLabels(Object.entries(labels)), job: 'kubernetes-pods', node: `machine-of-${pod}` },
    ];
  };
}

/** Names the kind of deployment that an alert or a target belongs to. The Compose files add no labels. */
export function deploymentOf({ job, namespace }: Labels): string {
  if (namespace === undefined) return 'Compose';
  return job === 'lumesh' ? 'ServiceMonitor' : 'annotations';
}
