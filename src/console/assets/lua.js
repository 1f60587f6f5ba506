/** The Lua page: each node's script versions, statistics, recent errors and queues. */
import { listAll } from './api.js';
import { card, dot, draw, element, nodeName, table } from './dom.js';
import { age, bytes, count, plural, time } from './format.js';
import { queueCard } from './queues.js';

export async function lua(root) {
  const [scripts, queues] = await Promise.all([listAll('scripts.list', 'scripts'), queueCard()]);
  const servers = new Map();
  for (const script of scripts) {
    const name = `${script.entry} (${script.protocol})`;
    servers.set(name, [...(servers.get(name) ?? []), script]);
  }
  draw(
    root,
    element('h1', {}, 'Lua'),
    [...servers].map(([name, list]) =>
      server(
        name,
        list.sort((a, b) => (a.node < b.node ? -1 : 1)),
      ),
    ),
    servers.size === 0 ? element('p', { class: 'empty' }, 'No listener has a script.') : null,
    queues,
  );
}

function server(name, list) {
  const versions = new Set(list.map(({ version }) => version));
  const aside = versions.size === 1 ? `Version ${[...versions][0]} on all nodes` : `${versions.size} versions`;
  const columns = [
    'Node',
    'Version',
    ['Callbacks', 'number'],
    ['Suspended', 'number'],
    ['Timers', 'number'],
    ['Errors', 'number'],
    'Memory',
  ];
  const rows = list.map((one) => [
    nodeName(one.node),
    [
      element('span', { class: versions.size > 1 ? 'mono warn-text' : 'mono' }, one.version),
      element(
        'small',
        {},
        `loaded ${age(one.ageSeconds)} ago${one.reloads > 0 ? `, ${plural(one.reloads, 'reload')}` : ''}`,
      ),
    ],
    count(one.callbacks),
    count(one.waiting),
    count(one.timers),
    one.errors > 0 ? element('span', { class: 'bad-text' }, count(one.errors)) : '0',
    [
      element('progress', { max: one.memoryLimitBytes, value: one.memoryBytes, 'aria-hidden': 'true' }),
      element('small', {}, `${bytes(one.memoryBytes)} of ${bytes(one.memoryLimitBytes)}`),
    ],
  ]);
  const refused = list.filter((one) => one.refused !== null);
  const errors = list.flatMap(({ node, latest }) => latest.map((error) => ({ node, ...error })));
  return card(
    name,
    aside,
    table(columns, rows),
    refused.map((one) =>
      element(
        'p',
        { class: 'note bad' },
        element('b', {}, `Script reload failed on ${one.node}; the previous version is still running.`),
        element('pre', {}, one.refused),
      ),
    ),
    errors
      .sort((a, b) => (a.at < b.at ? 1 : -1))
      .slice(0, 20)
      .map(failure),
  );
}

function failure({ node, at, callback, error, occurrences: times }) {
  const [first, ...trace] = error.split('\n');
  return element(
    'details',
    { class: 'failure' },
    element(
      'summary',
      {},
      dot('bad'),
      element('span', { class: 'mono' }, first),
      element('small', {}, `${callback} on ${node}, ${times > 1 ? `${count(times)} times, last ` : ''}at ${time(at)}`),
    ),
    element('pre', {}, trace.join('\n')),
  );
}
