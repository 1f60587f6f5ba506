/** The Lua page: each node's script versions, statistics, slow and suspended callbacks, deadlines, errors and queues. */
import { listAll } from './api.js';
import { slowLines, waitingLines } from './callback-lines.js';
import { card, dot, nodeName, row, table } from './dom.js';
import { age, bytes, count, plural, time } from './format.js';
import { channelLink } from './links.js';
import { cloneElement, h } from './preact.js';
import { query, show } from './queries.js';
import { queueCard } from './queues.js';

const loadScripts = () => listAll('scripts.list', 'scripts');

export const lua = () => [h('h1', {}, 'Lua'), show(query(loadScripts), scriptCards), queueCard()];

function scriptCards(scripts) {
  const groups = byScript(scripts);
  const routine = groups.filter(isRoutine);
  return [
    groups.filter((group) => !isRoutine(group)).map((group) => cloneElement(scriptCard(group), { key: group.name })),
    routine.length > 0 ? card('Bundled scripts', 'No errors', routine.map(folded)) : null,
    groups.length === 0 ? h('p', { class: 'empty' }, 'No listener has a script.') : null,
  ];
}

/** Returns the problems of the Overview page. A node reports a script that does not load among its own warnings. */
export function scriptProblems(scripts) {
  const differing = byScript(scripts).filter(({ versions }) => versions.length > 1);
  return [...differing.map(versionProblem), ...deadlinesOf(scripts).flatMap(deadlineProblem)];
}

/** Groups the rows of `scripts.list` by script, with the user's own scripts first. */
function byScript(scripts) {
  const lists = new Map();
  for (const script of scripts.toSorted((a, b) => (a.node < b.node ? -1 : 1))) {
    const name = `${script.entry} (${script.protocol})`;
    lists.set(name, [...(lists.get(name) ?? []), script]);
  }
  return [...lists]
    .map(([name, list]) => ({
      name,
      list,
      versions: [...new Set(list.map(({ version }) => version))],
      isBundled: list.some(({ bundled }) => bundled),
    }))
    .sort((a, b) => a.isBundled - b.isBundled || (a.name < b.name ? -1 : 1));
}

/** Returns true for a bundled script that needs no attention. */
function isRoutine({ list, versions, isBundled }) {
  const isQuiet = ({ refused, memoryWarning, latest, deadlines = [], slowest = [] }) =>
    refused === null && !memoryWarning && latest.length + deadlines.length + slowest.length === 0;
  return isBundled && versions.length === 1 && list.every(isQuiet);
}

function versionProblem({ list, versions }) {
  const nodesOf = (version) => new Set(list.filter((one) => one.version === version).map(({ node }) => node));
  const parts = versions.map((version) => `${version} on ${[...nodesOf(version)].join(', ')}`);
  return `Nodes run different versions of ${list[0].entry}: ${parts.join('; ')}.`;
}

/** Every node reports the same maps, so this returns the worst report for each. */
function deadlinesOf(scripts) {
  const reports = scripts.flatMap(({ deadlines }) => deadlines);
  const severity = ({ problem, oldest }) =>
    problem === null ? (oldest?.overdueSeconds ?? 0) : Number.MAX_SAFE_INTEGER;
  const worst = new Map(reports.sort((a, b) => severity(a) - severity(b)).map((one) => [one.map, one]));
  return [...worst.values()].sort((a, b) => (a.map < b.map ? -1 : 1));
}

function deadlineProblem({ map, overdue, oldest, problem }) {
  if (problem !== null) return [`Deadlines cannot run: ${problem}.`];
  if (oldest === null) return [];
  const late = `${oldest.name} is ${age(oldest.overdueSeconds)} late after ${plural(oldest.attempts, 'attempt')}`;
  return [`${map} has ${plural(overdue, 'overdue deadline')}; ${late}.`];
}

/** Shows a script as one line, which opens to its table. */
function folded(group) {
  const callbacks = group.list.reduce((sum, one) => sum + one.callbacks, 0);
  return h(
    'details',
    { key: group.name, class: 'failure' },
    h(
      'summary',
      {},
      dot('good'),
      h('span', { class: 'mono' }, group.name),
      h('small', {}, `Version ${group.versions[0]}, ${plural(callbacks, 'callback')}`),
    ),
    nodeTable(group),
    waitingLines(group.list),
  );
}

function scriptCard(group) {
  const { name, list, versions } = group;
  const deadlines = deadlinesOf(list);
  const problems = [
    ...(versions.length > 1 ? [versionProblem(group)] : []),
    ...deadlines.flatMap(deadlineProblem),
    ...list.flatMap(({ node, memoryWarning }) => (memoryWarning ? `On ${node}, ${memoryWarning}.` : [])),
  ];
  const errors = list.flatMap(({ node, latest }) => latest.map((error) => ({ node, ...error })));
  return card(
    name,
    versions.length === 1 ? `Version ${versions[0]} on all nodes` : `${versions.length} versions`,
    refusals(list),
    problems.map((text) => h('p', { class: 'note' }, text)),
    nodeTable(group),
    deadlines.length > 0 ? deadlineTable(deadlines) : null,
    slowLines(list),
    waitingLines(list),
    errors
      .sort((a, b) => (a.at < b.at ? 1 : -1))
      .slice(0, 20)
      .map(failure),
  );
}

/** Returns a note for each distinct error that prevents a reload. */
function refusals(list) {
  const errors = new Set(list.flatMap(({ refused }) => refused ?? []));
  return [...errors].map((error) => {
    const nodes = [...new Set(list.filter(({ refused }) => refused === error).map(({ node }) => node))].join(', ');
    return h(
      'p',
      { class: 'note bad' },
      h('b', {}, `Script reload failed on ${nodes}; the previous version is still running.`),
      ' Do not restart such a node until "lumesh config check" passes, because it cannot start with invalid files.',
      h('pre', {}, error),
    );
  });
}

function deadlineTable(deadlines) {
  const rows = deadlines.map(({ map, total, overdue }) =>
    row(map, [channelLink(map), count(total), overdue > 0 ? h('span', { class: 'bad-text' }, count(overdue)) : '0']),
  );
  return table(['Map', ['Deadlines', 'number'], ['Overdue', 'number']], rows);
}

function nodeTable({ list, versions }) {
  const columns = [
    'Node',
    'Version',
    ['Callbacks', 'number'],
    ['Suspended', 'number'],
    ['Timers', 'number'],
    ['Errors', 'number'],
    'Memory',
  ];
  const rows = list.map((one, i) =>
    row(`${one.node} ${i}`, [
      nodeName(one.node),
      [
        h('span', { class: versions.length > 1 ? 'mono warn-text' : 'mono' }, one.version),
        h(
          'small',
          {},
          `loaded ${age(one.ageSeconds)} ago${one.reloads > 0 ? `, ${plural(one.reloads, 'reload')}` : ''}`,
        ),
      ],
      count(one.callbacks),
      count(one.waiting),
      count(one.timers),
      one.errors > 0 ? h('span', { class: 'bad-text' }, count(one.errors)) : '0',
      [
        h('progress', { max: one.memoryLimitBytes, value: one.memoryBytes, 'aria-hidden': 'true' }),
        h('small', {}, `${bytes(one.memoryBytes)} of ${bytes(one.memoryLimitBytes)}`),
      ],
    ]),
  );
  return table(columns, rows);
}

function failure({ node, at, callback, error, occurrences: times }) {
  const [first, ...trace] = error.split('\n');
  return h(
    'details',
    { key: `${node} ${callback} ${error}`, class: 'failure' },
    h(
      'summary',
      {},
      dot('bad'),
      h('span', { class: 'mono' }, first),
      h('small', {}, `${callback} on ${node}, ${times > 1 ? `${count(times)} times, last ` : ''}at ${time(at)}`),
    ),
    h('pre', {}, trace.join('\n')),
  );
}
