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
    caveat: false,
  });
});

t.test('Departures: a node that has run for the whole period rules out the earlier departures', async (t) => {
  t.strictSame(merge(report(PERIOD_MS, {}, ['brief']), report(1000, {}, ['earlier']), { uptimeMs: 2 * PERIOD_MS }), {
    dated: [],
    undated: ['brief'],
    caveat: false,
  });
});

t.test('Departures: the lists may be incomplete if only a node of release 0.15.0 has run long enough', async (t) => {
  t.match(merge(report(1000, {}, ['gone']), { uptimeMs: PERIOD_MS }), {
    undated: ['gone'],
    caveat: /stopped more than 1.0 s ago may not be named/,
  });
});
