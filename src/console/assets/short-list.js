/** Shows only the first rows of a long list, until the user asks for all of them. */
import { element } from './dom.js';
import { count } from './format.js';

const SHORT_ROWS = 10;
const expanded = new Set();

/** Returns the rows to show, and a button that shows or hides the others, or null if there are no others. */
export function shorten(name, all) {
  if (all.length <= SHORT_ROWS) return { rows: all, more: null };
  const isExpanded = expanded.has(name);
  const attributes = { type: 'button', 'data-expand': name, 'aria-expanded': String(isExpanded) };
  const button = element(
    'button',
    attributes,
    isExpanded ? 'Show fewer' : `Show ${count(all.length - SHORT_ROWS)} more`,
  );
  return { rows: isExpanded ? all : all.slice(0, SHORT_ROWS), more: element('div', { class: 'pager' }, button) };
}

/** Handles a click. Returns true if its target is such a button, and the list has therefore changed. */
export function toggleList({ dataset: { expand: name } }) {
  if (name === undefined) return false;
  if (!expanded.delete(name)) expanded.add(name);
  return true;
}
