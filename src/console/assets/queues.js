/** The Queues page: a summary of the job queues, and the messages that scripts pushed with mix.queue. */
import { listAll } from './api.js';
import { listPools } from './consumers.js';
import { card, draw, element, table } from './dom.js';
import { age, count, plural } from './format.js';

const OLD_SECONDS = 30;

export async function queues(root) {
  const [list, pools] = await Promise.all([listAll('queues.list', 'queues'), listPools()]);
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
    poolSummary(pools),
    card(
      'Script queues',
      'Values from mix.queue.push that no backend has read yet',
      table(columns, rows, 'No script has queued a value, and no queue reader is connected.'),
    ),
  );
}

/** Job queues are durable channels with a named consumer, but users look for them on this page too. */
function poolSummary(pools) {
  const jobs = pools.reduce((sum, { lag }) => sum + lag, 0);
  const text =
    pools.length === 0
      ? 'No worker has pulled jobs from a durable channel.'
      : `${plural(jobs, 'unacknowledged job')} in ${plural(pools.length, 'worker pool')}.`;
  return card('Job queues', element('a', { href: '#consumers' }, 'Details'), element('p', { class: 'empty' }, text));
}
