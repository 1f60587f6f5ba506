/** The Lua page's tables of slow lines and suspended callbacks. */
import { nodeName, row, table } from './dom.js';
import { age, count, duration, time } from './format.js';
import { h } from './preact.js';

const MAX_ROWS = 20;

/** `scripts` holds the rows of `scripts.list` for one script. */
export function slowLines(scripts) {
  const lines = collect(scripts, 'slowest').sort((a, b) => a.isReplaced - b.isReplaced || b.maxMs - a.maxMs);
  const columns = [
    ['Longest', 'number'],
    ['Total', 'number'],
    ['Slow runs', 'number'],
    ['Last seen', 'number'],
  ];
  return lineTable('Slowest lines', lines, columns, ({ maxMs, totalMs, occurrences, at }) => [
    duration(maxMs),
    duration(totalMs),
    count(occurrences),
    time(at),
  ]);
}

export function waitingLines(scripts) {
  const lines = collect(scripts, 'oldestWaiting').sort((a, b) => b.ageSeconds - a.ageSeconds);
  const columns = [
    ['Age', 'number'],
    ['Suspended', 'number'],
  ];
  return lineTable('Oldest suspended callbacks', lines, columns, (one) => [age(one.ageSeconds), count(one.count)]);
}

function collect(scripts, field) {
  return scripts.flatMap((script) =>
    script[field].map((one) => ({ ...one, node: script.node, isReplaced: one.version !== script.version })),
  );
}

function lineTable(title, lines, columns, cellsOf) {
  if (lines.length === 0) return null;
  const rows = lines
    .slice(0, MAX_ROWS)
    .map((one) =>
      row(`${one.node} ${one.version} ${one.callback} ${one.line}`, [
        [h('span', { class: 'mono' }, one.line ?? 'unknown'), h('small', {}, one.callback)],
        nodeName(one.node),
        [
          h('span', { class: one.isReplaced ? 'mono warn-text' : 'mono' }, one.version),
          one.isReplaced ? h('small', {}, 'replaced') : null,
        ],
        ...cellsOf(one),
      ]),
    );
  return h('section', {}, h('h3', {}, title), table(['Line', 'Node', 'Version', ...columns], rows));
}
