/** Helpers for creating and updating DOM elements. Text is never parsed as HTML. */

const SVG = 'http://www.w3.org/2000/svg';

/**
 * Creates an element, as in `element('li', { class: 'x' }, 'text', child)`. Null children and attributes are omitted.
 */
export function element(name, attributes = {}, ...children) {
  return fill(document.createElement(name), attributes, children);
}

export function drawing(name, attributes = {}, ...children) {
  return fill(document.createElementNS(SVG, name), attributes, children);
}

function fill(created, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== null && value !== undefined && value !== false)
      created.setAttribute(key, value === true ? '' : value);
  }
  created.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== ''));
  return created;
}

export const byId = (id) => document.getElementById(id);

/**
 * Updates the children of `target` to match `children`. Existing nodes are patched in place, so focus, selection and
 * scroll position survive each refresh.
 */
export function draw(target, ...children) {
  patchChildren(
    target,
    children.flat().filter((child) => child !== null),
  );
}

function patchChildren(target, wanted) {
  const existing = [...target.childNodes];
  wanted.forEach((child, i) => {
    if (i >= existing.length) target.append(child);
    else if (typeof child === 'string') morph(existing[i], document.createTextNode(child));
    else morph(existing[i], child);
  });
  for (const extra of existing.slice(wanted.length)) extra.remove();
}

function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  // Keep the `open` attribute, which the user controls on a <details> element.
  for (const { name } of [...old.attributes])
    if (name !== 'open' && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  patchChildren(old, [...fresh.childNodes]);
}

/**
 * Creates a table. Each column is a title, [title, class] or, if a click sorts by it, [title, class, { key, order }].
 * Each row is an array of cells or { class, cells }.
 */
export function table(columns, rows, empty = 'No data.') {
  const heads = columns.map((column) => (Array.isArray(column) ? column : [column, null]));
  if (rows.length === 0) return element('p', { class: 'empty' }, empty);
  const body = rows.map((row) => {
    const { cells, ...attributes } = Array.isArray(row) ? { cells: row } : row;
    const created = cells.map((cell, i) =>
      element(
        'td',
        { class: heads[i][1], 'data-label': heads[i][0] },
        ...[cell]
          .flat()
          .filter((one) => one !== null)
          .map(textual),
      ),
    );
    return element('tr', attributes, created);
  });
  const head = heads.map(([title, kind, sorting]) => {
    if (title === '') return element('td');
    const label = sorting ? element('button', { type: 'button', 'data-sort': sorting.key }, title) : title;
    return element('th', { scope: 'col', class: kind, 'aria-sort': sorting?.order }, label);
  });
  return element(
    'div',
    { class: 'frame' },
    element(
      'table',
      { class: widthOf(heads.length) },
      element('thead', {}, element('tr', {}, head)),
      element('tbody', {}, body),
    ),
  );
}

/** Returns the class that selects the table's small-screen layout in components.css. */
const widthOf = (columns) => (columns <= 3 ? 'few' : columns > 10 ? 'many' : null);

const textual = (cell) => (typeof cell === 'number' ? String(cell) : cell);

/** Creates a titled section. `aside` appears at the right end of the header. */
export function card(title, aside, ...children) {
  const head = element(
    'header',
    {},
    element('h2', {}, title),
    aside ? element('span', { class: 'quiet' }, aside) : null,
  );
  return element('section', { class: 'card' }, head, ...children);
}

/** Creates a form of text fields. `labels` and `values` are keyed by field name. */
export function filterForm(labels, values) {
  const field = ([name, label]) =>
    element(
      'label',
      {},
      label,
      element('input', { name, value: values[name], autocomplete: 'off', spellcheck: 'false' }),
    );
  return element('form', { class: 'filters' }, Object.entries(labels).map(field));
}

/** Creates a node name. Short names stay on one line instead of breaking at a hyphen. */
export const nodeName = (name) => element('b', { class: name.length <= 20 ? 'nowrap' : 'name' }, name);

export const dot = (tone) => element('i', { class: `dot ${tone}`, 'aria-hidden': 'true' });

/** Renders a subset of Markdown: backticks become <code>, and links become their text. */
export function prose(text) {
  const parts = text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').split('`');
  return parts.map((part, i) => (i % 2 === 1 ? element('code', {}, part) : part));
}
