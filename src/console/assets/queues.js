/** The card of the Lua page that shows the values that scripts pushed with mix.queue. */
import { listAll } from './api.js';
import { card, row, table } from './dom.js';
import { age, count } from './format.js';
import { h } from './preact.js';
import { query, show } from './queries.js';

const OLD_SECONDS = 30;

const loadQueues = () => listAll('queues.list', 'queues');

export const queueCard = () => show(query(loadQueues), cardOf, { title: 'Script queues' });

function cardOf(list) {
  const rows = list
    .toSorted((a, b) => b.waiting - a.waiting)
    .map(({ node, topic, waiting, oldestAgeSeconds: seconds, unacknowledged, readers }) =>
      row(`${node} ${topic}`, [
        h('span', { class: 'mono' }, topic),
        node,
        count(waiting),
        waiting === 0 ? '–' : h('span', { class: seconds > OLD_SECONDS ? 'warn-text' : null }, age(seconds)),
        count(unacknowledged),
        readers === 0 && waiting > 0 ? h('span', { class: 'bad-text' }, 'none') : count(readers),
      ]),
    );
  const columns = [
    'Topic',
    'Node',
    ['Queued', 'number'],
    ['Oldest', 'number'],
    ['Unacknowledged', 'number'],
    ['Readers', 'number'],
  ];
  const about = [
    'Unread values from mix.queue.push. Job queues are under ',
    h('a', { href: '#consumers' }, 'Consumers'),
  ];
  return card(
    'Script queues',
    about,
    table(columns, rows, 'No script has queued a value, and no queue reader is connected.'),
  );
}
