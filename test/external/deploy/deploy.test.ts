/** Checks that the files in deploy/ are valid and refer only to metrics and settings that exist. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { parse, parseAllDocuments } from 'yaml';
import { loadConfig } from '../../../src/config/load.js';
import { DROPS } from '../../../src/core/monitoring/drop-reasons.js';
import { METRICS, type MetricRow } from '../../../src/core/monitoring/metrics.js';
import { createMetrics } from '../../../src/observability/prometheus.js';
import { missing } from '../../support/missing.js';

const file = (path: string) => readFileSync(new URL(`../../../deploy/${path}`, import.meta.url), 'utf8');
const ROWS: Readonly<Record<string, MetricRow>> = METRICS;

/** Returns the names of all metrics that a node exports, including the process metrics. */
async function exportedMetrics(): Promise<Set<string>> {
  const names = new Set<string>(['up']);
  for (const [name, { type }] of Object.entries(ROWS)) {
    if (type === 'histogram') for (const part of ['bucket', 'sum', 'count']) names.add(`lumesh_${name}_${part}`);
    else names.add(`lumesh_${name}`);
  }
  for (const line of (await createMetrics().text()).split('\n')) {
    const name = /^([a-z_][a-z0-9_]*)[ {]/.exec(line)?.[1];
    if (name !== undefined) names.add(name);
  }
  return names;
}

/** Returns the metrics in a PromQL expression, each with the labels in its selector. */
function metricsOf(query: string): { name: string; labels: string[] }[] {
  const found = [
    ...query.matchAll(/\b(?!lumesh_cluster\b)((?:lumesh|process|nodejs)_[a-z0-9_]+|up)\b(?:\{([^}]*)\})?/g),
  ];
  return found.map(([, name, selector]) => ({
    name,
    labels: [...(selector ?? '').matchAll(/(\w+)=/g)].map((m) => m[1]),
  }));
}

/** Labels that any metric may have. `node` distinguishes workers that share a port. */
const ANY_NODE = ['instance', 'job', 'le', 'lumesh_cluster', 'namespace', 'node'];

/** Returns the labels that a query may use with a metric. */
function labelsOf(name: string): string[] {
  const row = ROWS[name.replace(/^lumesh_/, '').replace(/_(bucket|sum|count)$/, '')];
  return [...ANY_NODE, ...(row?.label === undefined ? [] : [row.label])];
}

function check(t: import('tap').Test, where: string, query: string, names: Set<string>): void {
  const used = metricsOf(query);
  t.ok(used.length > 0, `${where} queries a metric: ${query}`);
  for (const { name, labels } of used) {
    t.ok(names.has(name), `${where}: ${name} is a metric`);
    for (const label of labels) t.ok(labelsOf(name).includes(label), `${where}: ${name} has the label ${label}`);
  }
  const known = used.flatMap(({ name }) => labelsOf(name));
  for (const [, grouped] of query.matchAll(/\bby \(([^)]*)\)/g))
    for (const label of grouped.split(/,\s*/)) t.ok(known.includes(label), `${where}: a metric has the label ${label}`);
}

interface Panel {
  readonly type: string;
  readonly title: string;
  readonly description?: string;
  readonly gridPos: { x: number; y: number; w: number; h: number };
  readonly targets?: { expr: string; legendFormat: string }[];
}

t.test('Grafana dashboard: every query uses existing metrics and labels', async (t) => {
  const names = await exportedMetrics();
  const { panels } = JSON.parse(file('grafana/lumesh.json')) as { panels: Panel[] };
  const graphs = panels.filter((panel) => panel.type !== 'row');
  t.ok(graphs.length >= 20);
  for (const panel of graphs) {
    t.ok(panel.description, `${panel.title} has a description`);
    for (const { expr, legendFormat } of panel.targets ?? []) {
      check(t, panel.title, expr, names);
      const allowed = metricsOf(expr).flatMap(({ name }) => labelsOf(name));
      for (const [, label] of legendFormat.matchAll(/\{\{(\w+)\}\}/g))
        t.ok(allowed.includes(label), `${panel.title}: {{${label}}}`);
    }
  }
});

t.test('Grafana dashboard: every query is valid PromQL', { skip: missing('promtool', '--version') }, async (t) => {
  const { panels } = JSON.parse(file('grafana/lumesh.json')) as { panels: Panel[] };
  const queries = panels.flatMap(({ targets }) => targets ?? []).map(({ expr }) => expr.replace(/\$__\w+/g, '1m'));
  const rules = queries.map((expr, i) => ({ record: `query_${i}`, expr }));
  const path = join(
    t.testdir({ 'rules.yml': JSON.stringify({ groups: [{ name: 'dashboard', rules }] }) }),
    'rules.yml',
  );
  const { status, stderr } = spawnSync('promtool', ['check', 'rules', path], { encoding: 'utf8' });
  t.equal(status, 0, stderr);
});

t.test('Grafana dashboard: shows every metric', async (t) => {
  const dashboard = file('grafana/lumesh.json');
  // The dashboard shows these drops as drops_total{reason="peer_queue_full"}.
  const elsewhere = new Set(['peer_dropped']);
  for (const name of Object.keys(ROWS)) if (!elsewhere.has(name)) t.ok(dashboard.includes(`lumesh_${name}`), name);
});

t.test('Prometheus: scrapes /metrics, and every alert uses existing metrics and is documented', async (t) => {
  const names = await exportedMetrics();
  const config = parse(file('prometheus/prometheus.yml'));
  t.equal(config.scrape_configs[0].metrics_path, '/metrics');
  t.strictSame(config.rule_files, ['alerts.yml', 'outbox-alerts.yml']);
  const meanings = readFileSync(new URL('../../../docs/monitoring.md', import.meta.url), 'utf8');
  for (const group of parse(file('prometheus/alerts.yml')).groups) {
    for (const { alert, expr, annotations } of group.rules) {
      check(t, alert, expr, names);
      t.ok(annotations.summary, `${alert} has a summary`);
      t.ok(meanings.includes(`\n| \`${alert}\` | `), `docs/monitoring.md documents ${alert}`);
    }
  }
});

t.test('Prometheus: LumeshDrops excludes the routine drop reasons', async (t) => {
  const routine = Object.keys(DROPS).filter((reason) => DROPS[reason].routine);
  t.match(file('prometheus/alerts.yml'), `lumesh_drops_total{reason!~"${routine.join('|')}"}`);
});

t.test('Kubernetes manifest: the resources are consistent and the node configuration is valid', async (t) => {
  const documents = parseAllDocuments(file('kubernetes/lumesh.yaml'));
  for (const document of documents) t.strictSame(document.errors, []);
  const objects = documents.map((document) => document.toJS());
  const find = (kind: string, name: string) => objects.find((o) => o.kind === kind && o.metadata.name === name);
  const set = find('StatefulSet', 'lumesh');
  const nodes = find('Service', 'lumesh-nodes');
  t.equal(set.spec.serviceName, 'lumesh-nodes');
  t.equal(nodes.spec.clusterIP, 'None');
  t.equal(nodes.spec.publishNotReadyAddresses, true);
  const [container] = set.spec.template.spec.containers;
  t.equal(find('PodDisruptionBudget', 'lumesh').spec.maxUnavailable, 1);
  const ports = new Set(container.ports.map((port: { containerPort: number }) => port.containerPort));
  for (const service of objects.filter((o) => o.kind === 'Service')) {
    t.strictSame(service.spec.selector, { app: set.spec.template.metadata.labels.app });
    for (const { port } of service.spec.ports) t.ok(ports.has(port), `${service.metadata.name}: ${port}`);
  }

  const files = {
    'cluster-secret': 'a',
    'previous-cluster-secret': '',
    'api-password': 'b',
    'admin-password': 'c',
    'metrics-password': 'd',
    'metrics-username': 'metrics',
    'client-token-secret': 'e',
    'previous-client-token-secret': '',
  };
  t.strictSame(Object.keys(find('Secret', 'lumesh').stringData).sort(), Object.keys(files).sort());
  const folder = t.testdir({ real: files, samples: find('Secret', 'lumesh').stringData });
  const text = find('ConfigMap', 'lumesh').data['lumesh.yaml'];
  const load = (name: string) =>
    loadConfig({ settings: parse(text.replaceAll('/etc/lumesh-secret', join(folder, name))) });
  t.throws(() => load('samples'), /(is a published sample.*){5}/s);
  const { config } = load('real');
  t.equal(config.cluster.secret, 'a');
  t.equal(config.access.users[0].password, 'b');
  const { terminationGracePeriodSeconds, enableServiceLinks } = set.spec.template.spec;
  const { acceptWhileDrainingSeconds, lua } = config;
  const drainSeconds = config.drainSeconds + config.drainExtensionSeconds;
  // A graceful leave has five steps of up to 5 s each (core/mesh/graceful-leave.ts), and clients have 3 s to close.
  t.ok(
    terminationGracePeriodSeconds > acceptWhileDrainingSeconds + drainSeconds + lua.shutdownGraceSeconds + 5 * 5 + 3,
  );
  t.equal(enableServiceLinks, false);
});

t.test('Dockerfile: copies every run-time file of the package', async (t) => {
  const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
  const copied = [...read('Dockerfile').matchAll(/^COPY .*\.\/(\S+)$/gm)].map(([, path]) => path);
  const { files } = JSON.parse(read('package.json')) as { files: string[] };
  // The image does not need the documentation and examples.
  for (const path of files.filter((path) => !/^(!|docs|deploy|examples|docker-compose)|\.md$/.test(path))) {
    t.ok(copied.includes(path.replace(/\/\*\.\w+$/, '')), `${path} is copied into the image`);
  }
});

t.test('Dependencies: every production dependency has a permissive license', async (t) => {
  const { packages } = JSON.parse(readFileSync(new URL('../../../package-lock.json', import.meta.url), 'utf8'));
  // The optional packages are the platform binaries of uWebSockets.js, which share its license.
  const all = Object.entries<{ dev?: true; optional?: true; link?: true; license?: string }>(packages);
  // A link has no `dev` flag, and its target is listed separately.
  const shipped = all.filter(([, { dev, optional, link }]) => !dev && !optional && !link);
  t.ok(shipped.length > 50);
  for (const [path, { license }] of shipped) {
    // These packages have no SPDX identifier in package.json, so the identifier comes from their license text.
    const fromText: Record<string, string> = {
      'node_modules/simple-lru-cache': 'MIT',
    };
    const identifier = fromText[path] ?? license;
    t.match(identifier, /^(MIT|ISC|Apache-2\.0|BSD-[23]-Clause|0BSD)$/, path || 'lumesh');
  }
});

t.test('Compose files: those without a login publish their ports only on loopback', async (t) => {
  for (const path of ['compose/scale.yml', '../docker-compose.yml'])
    for (const { ports } of Object.values(parse(file(path), { merge: true }).services))
      for (const port of ports) t.match(port, /^127\.0\.0\.1:/, `${port} in ${path}`);
});

t.test('Compose files: every service rotates its logs', async (t) => {
  const templates = ['chat', 'compose'].map((name) => `../templates/${name}/compose.yaml`);
  for (const path of ['compose/secure.yml', 'compose/scale.yml', '../docker-compose.yml', ...templates])
    for (const [name, { logging }] of Object.entries(parse(file(path), { merge: true }).services))
      t.strictSame(logging, { driver: 'local' }, `${name} in ${path}`);
});
