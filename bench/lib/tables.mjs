/** Formats the Markdown tables of the generated pages. */
import { format, median } from './measure.mjs';
import { isAhead, isRanked } from './results.mjs';

const tableRow = (cells) => `| ${cells.join(' | ')} |`;
export const table = (header, rows) =>
  rows.length === 0
    ? 'None.'
    : [tableRow(header), `${'|---'.repeat(header.length)}|`, ...rows.map(tableRow)].join('\n');

/** Returns the anchor of a heading. */
export const anchorOf = (title) =>
  title
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');

/** Formats one system's median, in bold if the system is ahead of all others. */
export function medianCell({ metric, samples }, system) {
  const own = samples[system];
  if (!own) return '';
  const beats = ([, values]) => isAhead(metric, own, values);
  const others = Object.entries(samples).filter((entry) => isRanked(entry) && entry[0] !== system);
  const isBest = isRanked([system]) && others.length > 0 && others.every(beats);
  return isBest ? `**${format(median(own))}**` : format(median(own));
}
