import t from 'tap';
import { DROPS } from '../../src/core/monitoring/drop-reasons.js';
import { METRICS } from '../../src/core/monitoring/metrics.js';
import { ERRORS } from '../../src/errors.js';
import { createMetrics } from '../../src/observability/prometheus.js';
import { isCollected } from '../support/collected.js';

t.test('Metrics: exports counters, gauges and histograms in the Prometheus text format', async (t) => {
  const metrics = createMetrics();
  metrics.count('publishes_total');
  metrics.count('drops_total', 3, 'slow_consumer');
  metrics.observe('publish_seconds', 0.002);
  metrics.gauge('channels', () => 7);
  metrics.gauge('peers', () => new Map([['alive', 2]]));
  const text = await metrics.text();
  t.match(text, /^lumesh_publishes_total 1$/m);
  t.match(text, /^lumesh_drops_total\{reason="slow_consumer"\} 3$/m);
  t.match(text, /^# TYPE lumesh_publish_seconds histogram$/m);
  t.match(text, /^lumesh_publish_seconds_bucket\{le="0.001"\} 0$/m);
  t.match(text, /^lumesh_publish_seconds_bucket\{le="0.0025"\} 1$/m);
  t.match(text, /^lumesh_publish_seconds_bucket\{le="\+Inf"\} 1$/m);
  t.match(text, /^lumesh_publish_seconds_sum 0.002$/m);
  t.match(text, /^lumesh_publish_seconds_count 1$/m);
  t.match(text, /^lumesh_channels 7$/m);
  t.match(text, /^lumesh_peers\{state="alive"\} 2$/m);
  t.match(text, /^process_cpu_seconds_total /m);
});

t.test('Metrics: exports error counters as 0 before the first error', async (t) => {
  const text = await createMetrics().text();
  const counted = (metric: string) => text.match(new RegExp(`^lumesh_${metric}\\{.* 0$`, 'gm'))?.length;
  t.equal(counted('drops_total'), Object.keys(DROPS).length);
  t.equal(counted('api_errors_total'), Object.keys(ERRORS).length);
  t.equal(counted('history_roots_total'), 3);
  // The label values of these counters depend on the configuration, or they increase from the start.
  const exempt = /^(channel_group_|pusher_|lua_|peer_|forwarded_|messages_received_|api_requests_|stream_responses_)/;
  const counters = Object.keys(METRICS).filter((name) => name.endsWith('_total') && !exempt.test(name));
  t.strictSame(
    counters.filter((name) => !new RegExp(`^lumesh_${name}\\b.* 0$`, 'm').test(text)),
    [],
  );
});

t.test('Metrics: counts excess label values as "other"', async (t) => {
  const metrics = createMetrics();
  for (let i = 0; i < 1500; i++) metrics.count('drops_total', 1, `reason-${i}`);
  const text = await metrics.text();
  t.match(text, /^lumesh_drops_total\{reason="other"\} 500$/m);
});

t.test('Metrics: every help text is a sentence, and only counters end in _total', async (t) => {
  for (const [name, row] of Object.entries(METRICS)) {
    t.match(row.help, /^[A-Z].{10,}\.$/, name);
    t.equal(name.endsWith('_total'), row.type === 'counter', name);
  }
});

t.test('Metrics: do not keep a stopped node in memory, and a later node still has process metrics', async (t) => {
  const begin = () => {
    const node = { channels: 7 };
    const metrics = createMetrics();
    metrics.gauge('channels', () => node.channels);
    metrics.loop.stop();
    return new WeakRef(node);
  };
  t.ok(await isCollected(begin()));
  t.match(await createMetrics().text(), /^# TYPE nodejs_gc_duration_seconds histogram$/m);
});
