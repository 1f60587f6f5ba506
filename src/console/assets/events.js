/** What happened lately in the whole mesh. */
import { call } from './api.js';
import { card, dot, draw, element, prose } from './dom.js';
import { time } from './format.js';

const MOST = 500;
const TONES = { info: 'off', warn: 'warn', error: 'bad' };
let only = '';

export async function events(root) {
  const all = await call(`/v1/events?limit=${MOST}`);
  const names = [...new Set(all.map(({ event }) => event))].sort();
  // Newer ones may have pushed them all out.
  if (!names.includes(only)) only = '';
  const choice = (name, text) =>
    element(
      'button',
      { type: 'button', class: 'chip', 'data-event': name, 'aria-pressed': String(only === name) },
      text,
    );
  root.onclick ??= ({ target }) => {
    const picked = target.closest('[data-event]')?.dataset.event;
    if (picked === undefined) return;
    only = picked;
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
    card('What happened', 'the newest first', eventRows(all.filter(({ event }) => only === '' || event === only))),
  );
}

export function eventRows(list) {
  if (list.length === 0) return element('p', { class: 'empty' }, 'Nothing happened yet.');
  return element(
    'ol',
    { class: 'events' },
    list.map(({ at, event, level, text, times, nodes, fields }) => {
      const { member, ...others } = fields;
      const tone = event === 'joined' || event === 'ready' || event === 'cleared' ? 'good' : TONES[level];
      const details = Object.entries(others)
        .filter(([, value]) => value !== null && value !== '')
        .map(([name, value]) => element('span', {}, element('i', {}, `${name} `), prose(textOf(value))));
      return element(
        'li',
        {},
        element('time', { datetime: at, title: at }, time(at)),
        dot(tone),
        element('b', {}, member ?? nodes[0]),
        element('span', { class: 'what' }, prose(times > 1 ? `${text}, ${times} times` : text)),
        element('span', { class: 'details' }, details),
        member ? element('small', {}, `seen by ${nodes.join(', ')}`) : null,
      );
    }),
  );
}

const textOf = (value) =>
  typeof value === 'string' ? value : Array.isArray(value) ? value.map(textOf).join(', ') : JSON.stringify(value);
