/** The Events page: recent events from all nodes. */
import { call } from './api.js';
import { card, dot, draw, element, nodeName, prose } from './dom.js';
import { time } from './format.js';

const MAX_EVENTS = 500;
const TONES = { info: 'off', warn: 'warn', error: 'bad' };
const GOOD_EVENTS = ['joined', 'ready', 'cleared', 'storage_available', 'storage_freed', 'memory_freed'];
const FIELD_LABELS = { why: 'cause', cure: 'hint' };
let selected = '';

export async function events(root) {
  const { events: all } = await call('events.list', { limit: MAX_EVENTS });
  const names = [...new Set(all.map(({ event }) => event))].sort();
  // Reset the filter if newer events have displaced all events of the selected type.
  if (!names.includes(selected)) selected = '';
  const choice = (name, text) =>
    element(
      'button',
      { type: 'button', class: 'chip', 'data-event': name, 'aria-pressed': String(selected === name) },
      text,
    );
  root.onclick ??= ({ target }) => {
    const picked = target.closest('[data-event]')?.dataset.event;
    if (picked === undefined) return;
    selected = picked;
    events(root).catch(() => {});
  };
  draw(
    root,
    element('h1', {}, 'Events'),
    element(
      'div',
      { class: 'chips' },
      choice('', 'all'),
      names.map((name) => choice(name, name.replaceAll('_', ' '))),
    ),
    card('Recent events', 'Newest first', eventRows(all.filter(({ event }) => selected === '' || event === selected))),
  );
}

export function eventRows(list) {
  if (list.length === 0) return element('p', { class: 'empty' }, 'No events.');
  return element(
    'ol',
    { class: 'events' },
    list.map(({ at, event, level, text, occurrences: times, nodes, fields }) => {
      const { member, ...others } = fields;
      const tone = GOOD_EVENTS.includes(event) ? 'good' : TONES[level];
      const details = Object.entries(others)
        .filter(([, value]) => value !== null && value !== '')
        .map(([name, value]) =>
          element('span', {}, element('i', {}, `${FIELD_LABELS[name] ?? name}: `), prose(textOf(value))),
        );
      return element(
        'li',
        {},
        element('time', { datetime: at, title: at }, time(at)),
        dot(tone),
        nodeName(member ?? nodes[0]),
        element('span', { class: 'what' }, prose(times > 1 ? `${text.replace(/\.$/, '')} (${times} times)` : text)),
        element('span', { class: 'details' }, details),
        member ? element('small', {}, `reported by ${nodes.join(', ')}`) : null,
      );
    }),
  );
}

const textOf = (value) =>
  typeof value === 'string' ? value : Array.isArray(value) ? value.map(textOf).join(', ') : JSON.stringify(value);
