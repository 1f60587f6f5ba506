/** Draws the SVG charts of the performance page. */
import { format, median } from './measure.mjs';
import { describeComparison, worstFirst } from './results.mjs';

const WIDTH = 900;
const ROW = 20;
const BAR = 14;
const STYLE = `text{font:12px system-ui,sans-serif;fill:#1f2328}.title{font-weight:600}.page{fill:#fff}
.own{fill:#54aeff}.loss{fill:#ff8182}.other{fill:#afb8c1}path{stroke:#1f2328;fill:none}.grid{stroke:#d0d7de}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117}.own{fill:#1f6feb}.loss{fill:#da3633}
.other{fill:#57606a}path{stroke:#e6edf3}.grid{stroke:#30363d}}`;

const escapeXml = (content) => content.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('`', '');
const text = (x, y, content, attributes = '') =>
  `<text x="${x}" y="${y + BAR - 3}"${attributes}>${escapeXml(content)}</text>`;
const bar = (kind, from, to, y) =>
  `<rect class="${kind}" x="${Math.min(from, to)}" y="${y}" width="${Math.max(1, Math.abs(to - from))}" height="${BAR}"/>`;
const whisker = (from, to, y) => `<path d="M${from} ${y + 4}v6m0 -3H${to}m0 -3v6"/>`;
const RIGHT = ' text-anchor="end"';

const svg = (title, height, parts) =>
  `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img">
<title>${title}</title>
<style>${STYLE}</style>
<rect class="page" width="${WIDTH}" height="${height}"/>
${parts.join('\n')}
</svg>
`;

/** Draws the ratios on a logarithmic axis, so that a loss is as long as a win by the same factor. Bars end at 16×. */
export function ratioChart(rows) {
  const [axis, pixelsPerDoubling, top] = [555, 32, 30];
  const x = (ratio) => axis + Math.round(Math.max(-4, Math.min(4, Math.log2(ratio))) * pixelsPerDoubling);
  const compared = worstFirst(rows);
  const height = top + compared.length * ROW + 5;
  const grid = [1 / 16, 1 / 4, 1, 4, 16].flatMap((ratio) => [
    `<path class="grid" d="M${x(ratio)} ${top - 4}V${height - 5}"/>`,
    text(x(ratio), 8, ratio === 1 ? 'equal' : `${Math.max(ratio, 1 / ratio)}×`, ' text-anchor="middle"'),
  ]);
  const bars = compared.flatMap(({ title, metric, comparison }, i) => {
    const { system, advantage, outcome, rounds } = comparison;
    const y = top + i * ROW;
    return [
      text(10, y, `${title}: ${metric.label}`),
      bar({ loss: 'loss', tie: 'other', win: 'own' }[outcome], axis, x(advantage), y),
      whisker(x(Math.min(...rounds)), x(Math.max(...rounds)), y),
      text(x(16) + 10, y, `${describeComparison(comparison)}, ${system}`),
    ];
  });
  return svg('lumesh relative to the best other system', height, [...grid, ...bars]);
}

function panel({ metric, samples, comparison }, left, top) {
  const [start, length] = [left + 130, 240];
  const largest = Math.max(...Object.values(samples).flat()) || 1;
  const x = (value) => start + Math.round((Math.max(0, value) / largest) * length);
  const own = comparison?.outcome === 'loss' ? 'loss' : 'own';
  const bars = Object.entries(samples).flatMap(([system, values], i) => {
    const y = top + (i + 1) * ROW;
    const end = x(Math.max(...values));
    return [
      text(start - 6, y, system, RIGHT),
      bar(system === 'lumesh' ? own : 'other', start, x(median(values)), y),
      whisker(x(Math.min(...values)), end, y),
      text(end + 6, y, format(median(values))),
    ];
  });
  return [text(left, top, `${metric.headline} ${metric.lowerIsBetter ? '↓' : '↑'}`, ' class="title"'), ...bars];
}

/** Draws one panel of absolute values for each headline metric, in two columns. */
export function headlineChart(rows) {
  const headlines = rows.filter(({ metric }) => metric.headline);
  const parts = [];
  let top = 10;
  for (let i = 0; i < headlines.length; i += 2) {
    const pair = headlines.slice(i, i + 2);
    parts.push(...pair.flatMap((row, column) => panel(row, 10 + (column * WIDTH) / 2, top)));
    top += (Math.max(...pair.map(({ samples }) => Object.keys(samples).length)) + 1.5) * ROW;
  }
  return svg('Medians and ranges of the main results', top, parts);
}
