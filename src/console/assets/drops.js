/** The Drops page: dropped messages and connections by reason, with the suggested fix. */
import { call, fetchJson } from './api.js';
import { card, draw, element, prose, table } from './dom.js';
import { count } from './format.js';
import { refusalTotals } from './refusals.js';
import { mesh } from './store.js';

let reasons = null;

export async function drops(root) {
  reasons ??= await fetchJson('/console/drops.json');
  const { totals } = await call('refusals.list', { limit: 1 });
  const sums = new Map();
  for (const { node: nodeId, stats } of mesh.living) {
    for (const [reason, number] of Object.entries(stats?.drops ?? {})) {
      if (number > 0) sums.set(reason, [...(sums.get(reason) ?? []), [nodeId, number]]);
    }
  }
  const all = [...sums].map(([reason, nodes]) => ({
    reason,
    nodes,
    sum: nodes.reduce((sum, [, one]) => sum + one, 0),
  }));
  const rowOf = ({ reason, nodes, sum }) => [
    element('b', {}, reason.replaceAll('_', ' ')),
    [count(sum), element('small', {}, nodes.map(([id, one]) => `${id}: ${count(one)}`).join(' · '))],
    element('span', { class: 'wrap' }, prose(reasons[reason]?.what ?? 'See the log for details.')),
    element('span', { class: 'wrap' }, prose(reasons[reason]?.cure ?? '')),
  ];
  const columns = ['Reason', ['Count', 'number'], 'Description', 'Suggested fix'];
  const byNumber = all.sort((a, b) => b.sum - a.sum);
  const isRoutine = ({ reason }) => reasons[reason]?.routine === true;
  draw(
    root,
    element('h1', {}, 'Drops'),
    card(
      'Needs attention',
      'Since each node started',
      table(
        columns,
        byNumber.filter((one) => !isRoutine(one)).map(rowOf),
        totals.length === 0
          ? 'No unexpected drops.'
          : 'Nothing was dropped unexpectedly, but client requests were refused.',
      ),
    ),
    totals.length > 0
      ? card('Refused client requests', element('a', { href: '#refusals' }, 'Details'), refusalTotals(totals))
      : null,
    byNumber.some(isRoutine)
      ? card('Routine', 'Expected on a healthy node', table(columns, byNumber.filter(isRoutine).map(rowOf)))
      : null,
  );
}
