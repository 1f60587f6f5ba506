/** Shows only the first rows of a long list, until the user asks for all of them. */
import { address, setParams } from './address.js';
import { button } from './dom.js';
import { count } from './format.js';
import { h } from './preact.js';

const SHORT_ROWS = 10;

/** Returns the rows to show, and a button that shows or hides the others, or null if there are no others. */
export function shorten(name, all) {
  if (all.length <= SHORT_ROWS) return { rows: all, more: null };
  const expanded = address.params.getAll('all');
  const isExpanded = expanded.includes(name);
  const toggle = () => setParams({ all: isExpanded ? expanded.filter((one) => one !== name) : [...expanded, name] });
  const text = isExpanded ? 'Show fewer' : `Show ${count(all.length - SHORT_ROWS)} more`;
  const more = h('div', { class: 'pager' }, button(text, toggle, { 'aria-expanded': isExpanded }));
  return { rows: isExpanded ? all : all.slice(0, SHORT_ROWS), more };
}
