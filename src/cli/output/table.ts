/** Formats text tables with fitted column widths and right-aligned numbers. */
import { escapeControlChars } from '../../observability/escape-control-chars.js';

/** Matches a number with an optional unit, or a placeholder for a missing value. */
const NUMBER = /^(\d[\d.]*( [A-Za-z%]+)?|[?-]|)$/;

/** Formats a table. Every row must have as many cells as `head`. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = rows.map((row) => row.map(escapeControlChars));
  const columns = head.map((title, i) => ({
    width: cells.reduce((most, row) => Math.max(most, row[i].length), title.length),
    right: cells.length > 0 && cells.every((row) => NUMBER.test(row[i])),
  }));
  const line = (row: readonly string[]) =>
    row
      .map((cell, i) => (columns[i].right ? cell.padStart(columns[i].width) : cell.padEnd(columns[i].width)))
      .join('  ')
      .trimEnd();
  return [line(head), ...cells.map(line)].join('\n');
}

export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** Formats a duration, such as "45 s" or "3 h 12 min". */
export function formatDuration(seconds: number): string {
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} days`;
}

export function formatBytes(bytes: number | null): string {
  if (bytes === null) return '?';
  const units = ['B', 'KB', 'MB', 'GB', 'TB'];
  const power = units.findLastIndex((_, i) => bytes >= 1024 ** i);
  return power <= 0 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${units[power]}`;
}
