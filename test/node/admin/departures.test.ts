/** The combination of the departures that the nodes report for a timeline. */
import t from 'tap';
import { mergeDepartures } from '../../../src/node/admin/departures.js';

const PERIOD_MS = 60_000;
const report = (uptimeMs: number, ages: Record<string, number> = {}, undated: string[] = []) => ({
  uptimeMs,
  departures: { dated: Object.entries(ages).map(([nodeId, ageMs]) => ({ nodeId, ageMs })), undated },
});
const merge = (...reports: Parameters<typeof mergeDepartures>[0]) =>
  mergeDepartures(reports, new Set(['running']), PERIOD_MS);

t.test('Departures: each node is named once with its latest departure, unless it has responded', async (t) => {
  t.strictSame(merge(report(9000, { a: 5, b: 3, running: 1 }), report(9000, { a: 8 }, ['b', 'c', 'running'])), {
    dated: [
      { nodeId: 'b', ageMs: 3 },
      { nodeId: 'a', ageMs: 5 },
    ],
    undated: ['c'],
  });
});

t.test('Departures: a node that has run for the whole period rules out the earlier departures', async (t) => {
  t.strictSame(merge(report(PERIOD_MS, {}, ['brief']), report(1000, {}, ['earlier'])), {
    dated: [],
    undated: ['brief'],
  });
});
