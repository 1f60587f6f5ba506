/** The Queues page: messages that scripts pushed with mix.queue, and their readers. */
import { listAll } from './api.js';
import { card, draw, element, table } from './dom.js';
import { age, count } from './format.js';

const OLD_SECONDS = 30;

export async function queues(root) {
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
  draw(
    root,
    element('h1', {}, 'Queues'),
    card(
      'Topics',
      'Messages from mix.queue.push that no backend has consumed yet',
      table(columns, rows, 'No queued messages or queue readers.'),
    ),
  );
}
