/** The card of the Lua page that shows the values that scripts pushed with mix.queue. */
import { listAll } from './api.js';
import { card, element, table } from './dom.js';
import { age, count } from './format.js';

const OLD_SECONDS = 30;

export async function queueCard() {
  const list = await listAll('queues.list', 'queues');
  const rows = list
    .sort((a, b) => b.waiting - a.waiting)
    .map(({ node, topic, waiting, oldestAgeSeconds: seconds, unacknowledged, readers }) => [
      element('span', { class: 'mono' }, topic),
      node,
      count(waiting),
      waiting === 0 ? '–' : element('span', { class: seconds > OLD_SECONDS ? 'warn-text' : null }, age(seconds)),
      count(unacknowledged),
      readers === 0 && waiting > 0 ? element('span', { class: 'bad-text' }, 'none') : count(readers),
    ]);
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
    element('a', { href: '#consumers' }, 'Consumers'),
  ];
  return card(
    'Script queues',
    about,
    table(columns, rows, 'No script has queued a value, and no queue reader is connected.'),
  );
}
