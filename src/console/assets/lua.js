/** The Lua page: each node's script versions, statistics, slow and suspended callbacks, deadlines, errors and queues. */
import { listAll } from './api.js';
import { slowLines, waitingLines } from './callback-lines.js';
import { card, dot, draw, element, nodeName, table } from './dom.js';
import { age, bytes, count, plural, time } from './format.js';
import { channelLink } from './links.js';
import { queueCard } from './queues.js';

export async function lua(root) {
  const [scripts, queues] = await Promise.all([listAll('scripts.list', 'scripts'), queueCard()]);
  const groups = byScript(scripts);
  const routine = groups.filter(isRoutine);
  draw(
    root,
    element('h1', {}, 'Lua'),
    groups.filter((group) => !isRoutine(group)).map(scriptCard),
    routine.length > 0 ? card('Bundled scripts', 'No errors', routine.map(folded)) : null,
    groups.length === 0 ? element('p', { class: 'empty' }, 'No listener has a script.') : null,
    queues,
  );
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
  return element(
    'details',
    { class: 'failure' },
    element(
      'summary',
      {},
      dot('good'),
      element('span', { class: 'mono' }, group.name),
      element('small', {}, `Version ${group.versions[0]}, ${plural(callbacks, 'callback')}`),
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
    problems.map((text) => element('p', { class: 'note' }, text)),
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
    return element(
      'p',
      { class: 'note bad' },
      element('b', {}, `Script reload failed on ${nodes}; the previous version is still running.`),
      ' Do not restart such a node until "lumesh config check" passes, because it cannot start with invalid files.',
      element('pre', {}, error),
    );
  });
}

function deadlineTable(deadlines) {
  const rows = deadlines.map(({ map, total, overdue }) => [
    channelLink(map),
    count(total),
    overdue > 0 ? element('span', { class: 'bad-text' }, count(overdue)) : '0',
  ]);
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
  const rows = list.map((one) => [
    nodeName(one.node),
    [
      element('span', { class: versions.length > 1 ? 'mono warn-text' : 'mono' }, one.version),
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
  return table(columns, rows);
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
