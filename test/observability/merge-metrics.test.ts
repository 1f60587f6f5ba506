import t from 'tap';
import { mergeMetrics } from '../../src/observability/merge-metrics.js';
import { createMetrics } from '../../src/observability/prometheus.js';

t.test('mergeMetrics: lists each family once and labels each series with its node', async (t) => {
  const a = '# HELP x What it is.\n# TYPE x counter\nx 1\nx{le="+Inf",k="a\\"b}"} 2\n';
  const b = '# HELP x What it is.\n# TYPE x counter\nx 3\n\n# HELP y Other.\n# TYPE y gauge\ny{k="v"} 4\n';
  t.equal(
    mergeMetrics([
      ['n.2', b],
      ['n"1', a],
    ]),
    [
      '# HELP x What it is.',
      '# TYPE x counter',
      'x{node="n\\"1"} 1',
      'x{node="n\\"1",le="+Inf",k="a\\"b}"} 2',
      'x{node="n.2"} 3',
      '',
      '# HELP y Other.',
      '# TYPE y gauge',
      'y{node="n.2",k="v"} 4',
      '',
    ].join('\n'),
  );
});

t.test('mergeMetrics: keeps every series of a real node', async (t) => {
  const text = await createMetrics().text();
  const series = (of: string) => of.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  const merged = mergeMetrics([['only', text]]);
  t.equal(series(merged).length, series(text).length);
  t.ok(series(merged).every((line) => /^\w+\{node="only"[,}]/.test(line)));
});
