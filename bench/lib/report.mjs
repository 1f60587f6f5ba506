/** Generates docs/performance.md and its chart from the scenarios, results.json and the text in performance.template.md. */
import { readFileSync } from 'node:fs';
import { format, ratios } from './measure.mjs';

/** Background load above this percentage is noted next to the result. */
const QUIET_PERCENT = 5;

const row = (cells) => `| ${cells.join(' | ')} |`;
const table = (header, rows) => [row(header), `${'|---'.repeat(header.length)}|`, ...rows.map(row)].join('\n');
const distinct = (values) => [...new Set(values)];

/** Returns each metric's ratio to the best other system, worst first. */
function comparisons(scenarios, results) {
  return Object.entries(scenarios)
    .flatMap(([name, { title, metrics }]) =>
      Object.entries(results[name]?.values ?? {}).flatMap(([key, values]) =>
        ratios(metrics[key], values)
          .sort((a, b) => a.ratio - b.ratio)
          .slice(0, 1)
          .map((best) => ({ title, label: metrics[key].label, ...best })),
      ),
    )
    .sort((a, b) => a.ratio - b.ratio);
}

function section(name, { title, description, caveat, metrics }, result, showMachine) {
  const heading = [`### ${title}`, caveat ? `${description} **Caveat:** ${caveat}` : description];
  if (!result) return [...heading, `Not recorded. Run \`npm run bench -- ${name}\`.`].join('\n\n');
  const systems = Object.keys(Object.values(result.values)[0]);
  const rows = Object.entries(result.values).map(([key, values]) => {
    const best = (metrics[key].lowerIsBetter ? Math.min : Math.max)(...Object.values(values));
    const cell = (value) => (systems.length > 1 && value === best ? `**${format(value)}**` : format(value));
    return [metrics[key].label, ...systems.map((system) => cell(values[system]))];
  });
  const source = [
    `\`npm run bench -- ${name}\``,
    `commit ${result.commit ? `\`${result.commit}\`` : 'unknown'}`,
    result.rounds === 1 ? '1 round' : `median of ${result.rounds} rounds`,
  ];
  if (result.backgroundPercent > QUIET_PERCENT)
    source.push(`other programs used ${result.backgroundPercent}% of the CPU`);
  if (showMachine) source.push(result.machine);
  return [...heading, table(['Metric', ...systems], rows), `${source.join(', ')}.`].join('\n\n');
}

export function renderPage(scenarios, results) {
  const recorded = Object.values(results);
  const machines = distinct(recorded.map(({ machine }) => machine));
  const losses = comparisons(scenarios, results).filter(({ ratio }) => ratio < 1);
  const fields = {
    releases: distinct(recorded.map(({ release }) => release)).join(' and '),
    commits: distinct(recorded.map(({ commit }) => commit)).length,
    scenarios: recorded.length,
    singleRounds: recorded.filter(({ rounds }) => rounds === 1).length,
    machines: machines.join('; '),
    versions: distinct(recorded.flatMap(({ versions }) => versions.split(', ').filter(Boolean))).join(', '),
    losses: table(
      ['Scenario', 'Metric', 'Best system', 'Ratio'],
      losses.map(({ title, label, system, ratio }) => [title, label, system, ratio.toFixed(2)]),
    ),
    results: Object.entries(scenarios)
      .map(([name, scenario]) => section(name, scenario, results[name], machines.length > 1))
      .join('\n\n'),
  };
  const template = readFileSync(new URL('../performance.template.md', import.meta.url), 'utf8');
  return template.replace(/\{\{(\w+)\}\}/g, (_, field) => fields[field]);
}

const STYLE = `text{font:12px system-ui,sans-serif;fill:#1f2328}.page{fill:#fff}.win{fill:#0969da}.loss{fill:#cf222e}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117}.win{fill:#4493f8}.loss{fill:#f85149}}`;

/** Draws the ratios on a logarithmic axis, so that a loss is as long as a win by the same factor. */
export function renderChart(scenarios, results) {
  const [width, axis, rowHeight, pixelsPerDoubling] = [900, 550, 20, 45];
  const bars = comparisons(scenarios, results).map(({ title, label, system, ratio }, i) => {
    const y = 10 + i * rowHeight;
    const length = Math.max(1, Math.round(Math.abs(Math.log2(ratio)) * pixelsPerDoubling));
    const [kind, x] = ratio < 1 ? ['loss', axis - length] : ['win', axis];
    return `<text x="10" y="${y + 12}">${title}: ${label}</text>
<rect class="${kind}" x="${x}" y="${y}" width="${length}" height="15"/>
<text x="${x + length + 6}" y="${y + 12}">${ratio.toFixed(2)} ${system.replace(' with Redis', '')}</text>`;
  });
  const height = 20 + bars.length * rowHeight;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" role="img">
<title>Performance of lumesh relative to the best other system</title>
<style>${STYLE}</style>
<rect class="page" width="${width}" height="${height}"/>
${bars.join('\n')}
</svg>
`;
}
