/** Draws the SVG chart of the performance page. */
import { format, median } from './measure.mjs';
import { readmeRows } from './readme.mjs';

const WIDTH = 1100;
const ROW = 20;
const BAR = 14;
const STYLE = `text{font:12px system-ui,sans-serif;fill:#1f2328}.title{font-weight:600}.page{fill:#fff}
.own{fill:#54aeff}.loss{fill:#ff8182}.other{fill:#afb8c1}path{stroke:#1f2328;fill:none}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117}.own{fill:#1f6feb}.loss{fill:#da3633}
.other{fill:#57606a}path{stroke:#e6edf3}}`;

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

function panel({ label, samples, comparison, setup }, left, top) {
  const [start, length] = [left + 80, 360];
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
  const title = setup.label ? `${setup.label}: ${label}` : label;
  return [text(left, top, title, ' class="title"'), ...bars];
}

/** Draws one panel of absolute values for each row of the README, in two columns. */
export function headlineChart(rows) {
  const headlines = readmeRows(rows);
  const parts = [];
  let top = 10;
  for (let i = 0; i < headlines.length; i += 2) {
    const pair = headlines.slice(i, i + 2);
    parts.push(...pair.flatMap((row, column) => panel(row, 10 + (column * WIDTH) / 2, top)));
    top += (Math.max(...pair.map(({ samples }) => Object.keys(samples).length)) + 1.5) * ROW;
  }
  return svg('Medians and ranges of the main results', top, parts);
}
