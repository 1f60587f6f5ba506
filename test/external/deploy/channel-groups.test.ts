/** Evaluates the dashboard's queries for channel groups in a real Prometheus that scrapes three real nodes. */
import { readFileSync } from 'node:fs';
import t from 'tap';
import { Cluster } from '../../processes/cluster.js';
import { until } from '../../support/until.js';
import { Prometheus, withoutPrometheus } from '../prometheus.js';
import { apiOf, call } from './alerts/monitored.js';

const { panels } = JSON.parse(readFileSync(new URL('../../../deploy/grafana/lumesh.json', import.meta.url), 'utf8'));
const TENANTS = Array.from({ length: 100 }, (_, i) => `tenant-${i}`);
const BUSY = 'tenant-73';
/** The interval of deploy/prometheus/prometheus.yml. Grafana's rate interval is four times as long. */
const SCRAPE_SECONDS = 15;

const queryOf = (title: string): string =>
  panels
    .find((panel) => panel.title === title)
    .targets[0].expr.replace('$instance', '.*')
    .replace('$__rate_interval', `${4 * SCRAPE_SECONDS}s`);

t.test('Dashboard: names the tenant that sends ten times its share', { skip: withoutPrometheus }, async (t) => {
  const cluster = await Cluster.start(3, ['channelGroups=["{group}:*"]'], { direct: true });
  t.teardown(() => cluster.stop());
  const { nodes } = cluster;
  const prometheus = await Prometheus.start(t, nodes.map(apiOf), { scrapeSeconds: SCRAPE_SECONDS });
  const listening = new AbortController();
  t.teardown(() => listening.abort());
  const channels = TENANTS.map((tenant) => `channel=${tenant}:chat`).join('&');
  const events = await fetch(`http://${nodes[0].addresses.clients[0]}/sse?${channels}`, { signal: listening.signal });
  t.equal(events.status, 200);

  // All messages are sent at once, so the queries find them only if Prometheus sees the first increase of each series.
  const sentAt = Date.now();
  const senders = [...TENANTS, ...new Array(9).fill(BUSY)];
  for (const node of nodes)
    await call(node, 'batch', { publishes: senders.map((tenant) => ({ channel: `${tenant}:chat`, data: 'hello' })) });

  const ranking = async (query: string) =>
    (await prometheus.query(`sort_desc(${query})`)).map(
      ({ metric, value }) => [metric.group, Number(value[1])] as const,
    );
  const total = 'sum(lumesh_channel_group_publishes_total)';
  await until(
    async () => (await ranking(total))[0]?.[1] === nodes.length * senders.length,
    'all publishes are scraped',
  );
  t.comment(`Prometheus had all counts after ${Date.now() - sentAt} ms`);
  for (const title of ['Publishes by group', 'Published bytes by group', 'Deliveries by group']) {
    const [[group, rate], [, nextRate]] = await ranking(queryOf(title));
    t.equal(group, BUSY, title);
    t.equal(Math.round(rate / nextRate), 10, `${title}: ten times the next tenant`);
  }
  // Counting scrapes instead of seconds keeps the speed of the machine out of the result.
  const series = await prometheus.query(`lumesh_channel_group_publishes_total{group="${BUSY}"}[1h]`);
  t.equal(series.length, nodes.length);
  for (const { values } of series)
    t.ok(
      values!.filter(([, value]) => value === '0').length < 60 / SCRAPE_SECONDS,
      'the count arrives within a minute',
    );
});
