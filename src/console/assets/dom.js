/** Building and updating elements. No text ever becomes markup. */

const SVG = 'http://www.w3.org/2000/svg';

/** element('li', { class: 'x' }, 'text', other) ; null children and attributes are left out. */
export function element(name, attributes = {}, ...children) {
  return fill(document.createElement(name), attributes, children);
}

export function drawing(name, attributes = {}, ...children) {
  return fill(document.createElementNS(SVG, name), attributes, children);
}

function fill(made, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== null && value !== undefined && value !== false) made.setAttribute(key, value === true ? '' : value);
  }
  made.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== ''));
  return made;
}

export const byId = (id) => document.getElementById(id);

/**
 * Makes what is in `target` into these children. What is there already stays and is changed only where it differs, so that focus,
 * selection and scrolling survive a look every two seconds.
 */
export function draw(target, ...children) {
  adapt(
    target,
    children.flat().filter((child) => child !== null),
  );
}

function adapt(target, wanted) {
  const there = [...target.childNodes];
  wanted.forEach((child, i) => {
    if (i >= there.length) target.append(child);
    else if (typeof child === 'string') morph(there[i], document.createTextNode(child));
    else morph(there[i], child);
  });
  for (const extra of there.slice(wanted.length)) extra.remove();
}

function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  // Whether a fold is open is its reader's.
  for (const { name } of [...old.attributes])
    if (name !== 'open' && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  adapt(old, [...fresh.childNodes]);
}

/** A table; `columns` are titles, or [title, class]. Each row is a list of cells, or { class, cells }. */
export function table(columns, rows, empty = 'Nothing.') {
  const heads = columns.map((column) => (Array.isArray(column) ? column : [column, null]));
  if (rows.length === 0) return element('p', { class: 'empty' }, empty);
  const body = rows.map((row) => {
    const { cells, ...attributes } = Array.isArray(row) ? { cells: row } : row;
    const made = cells.map((cell, i) =>
      element(
        'td',
        { class: heads[i][1], 'data-label': heads[i][0] },
        ...[cell]
          .flat()
          .filter((one) => one !== null)
          .map(textual),
      ),
    );
    return element('tr', attributes, made);
  });
  const head = heads.map(([title, kind]) =>
    title === '' ? element('td') : element('th', { scope: 'col', class: kind }, title),
  );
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

/** How a table gives way on small screens (components.css). */
const widthOf = (columns) => (columns <= 3 ? 'few' : columns > 10 ? 'many' : null);

const textual = (cell) => (typeof cell === 'number' ? String(cell) : cell);

/** A part of a page with its title; `aside` stands at its other end. */
export function card(title, aside, ...children) {
  const head = element(
    'header',
    {},
    element('h2', {}, title),
    aside ? element('span', { class: 'quiet' }, aside) : null,
  );
  return element('section', { class: 'card' }, head, ...children);
}

export const dot = (tone) => element('i', { class: `dot ${tone}`, 'aria-hidden': 'true' });

/** Text of the documents: `code`, and links as their words. */
export function prose(text) {
  const parts = text.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').split('`');
  return parts.map((part, i) => (i % 2 === 1 ? element('code', {}, part) : part));
}
