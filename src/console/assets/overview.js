/** The Overview page: a summary of the cluster's health and traffic. */
import { call, listAll } from './api.js';
import { chart } from './chart.js';
import { card, draw, element, prose, table } from './dom.js';
import { eventRows } from './events.js';
import { age, count, plural, rate, time } from './format.js';
import { channelLink } from './links.js';
import { nodeTable } from './nodes.js';
import { refusalTable } from './refusals.js';
import { storageProblems } from './storage.js';
import { mesh, stateOf, toneOf } from './store.js';
import { pairsOf, topology } from './topology.js';

/** The health banner shows the crashes and warnings of this period. */
const RECENT_MS = 600_000;
const MAX_PROBLEMS = 4;
const CRASH_EVENTS = ['dead', 'replaced'];
/** The banner reports these warnings as crashes, or through the states of nodes and links, which are more current. */
const MEMBERSHIP_EVENTS = ['dead', 'detour', 'gap'];

export async function overview(root) {
  const [links, traffic, events, storage, { refusals }] = await Promise.all([
    listAll('links.list', 'links'),
    call('channels.traffic', { limit: 8 }).then(({ channels }) => channels),
    call('events.list', { limit: 500 }).then(({ events }) => events),
    listAll('storage.status', 'nodes'),
    call('refusals.list', { limit: 5 }),
  ]);
  const refused = refusals.filter(({ at }) => Date.parse(at) >= Date.now() - RECENT_MS);
  draw(
    root,
    element('h1', {}, 'Overview'),
    health(links, events, storage),
    element(
      'div',
      { class: 'tiles' },
      chart('Clients', 'connections', count),
      chart('Publishes/s', 'publishes', rate),
      chart('Deliveries/s', 'deliveries', rate),
      chart('Drops/s', 'drops', rate),
    ),
    element(
      'div',
      { class: 'halves' },
      card('Links', 'Round-trip time between nodes', topology(links)),
      card('Busiest channels', 'Last 2 seconds', busiest(traffic)),
    ),
    card('Nodes', element('a', { href: '#nodes' }, 'Details'), nodeTable(mesh.nodes, true)),
    refused.length > 0
      ? card('Recent refusals', element('a', { href: '#refusals' }, 'All refusals'), refusalTable(refused))
      : null,
    card('Recent events', element('a', { href: '#events' }, 'All events'), eventRows(events.slice(0, 8))),
  );
}

/** Returns the health banner, which lists current problems or reports that all nodes are healthy. */
function health(links, events, storage) {
  const unhealthy = mesh.living.filter((node) => toneOf(node) !== 'good');
  const died = mesh.gone.filter(({ state, gone }) => state === 'dead' && gone.ageSeconds < 600);
  const lines = [
    ...unhealthy.map(
      (node) => `${node.node} is ${stateOf(node)}${node.reasons?.length ? `: ${node.reasons.join(', ')}` : ''}.`,
    ),
    ...died.map(({ node: nodeId, gone }) => `${nodeId} died ${age(gone.ageSeconds)} ago: ${gone.reason}.`),
    ...storageProblems(storage),
  ];
  for (const { a, b, through } of pairsOf(links))
    if (through !== null) lines.push(`${a} and ${b} have no direct link; traffic is relayed by ${through}.`);
  const alive = plural(mesh.living.length, 'node');
  const recent = [...recentCrashes(events), ...recentProblems(events)];
  if (lines.length === 0 && recent.length > 0) lines.push(`${alive} alive. Problems in the last 10 minutes:`);
  lines.push(...recent);
  const good = mesh.living.length === 1 ? '1 node, healthy.' : `${alive}, all healthy.`;
  return element(
    'p',
    { class: `health ${lines.length === 0 ? 'good' : died.length > 0 ? 'bad' : 'warn'}`, role: 'status' },
    ...(lines.length === 0 ? [good] : lines.map((line) => element('span', {}, prose(line)))),
  );
}

/** Returns one line for each member that failed and is back. Its current state no longer shows the failure. */
function recentCrashes(events) {
  return mesh.living.flatMap(({ node: nodeId }) => {
    const failures = events.filter(
      ({ at, event, fields }) =>
        CRASH_EVENTS.includes(event) && fields.member === nodeId && Date.parse(at) >= Date.now() - RECENT_MS,
    );
    if (failures.length === 0) return [];
    const [{ at, event, fields }] = failures;
    const what =
      event === 'dead'
        ? `was declared dead at ${time(at)} (${fields.why})`
        : `restarted without a shutdown at ${time(at)}`;
    return [`${nodeId} ${what} and has rejoined.${failures.length > 1 ? ` It failed ${failures.length} times.` : ''}`];
  });
}

/** Returns one line for each distinct problem: errors before warnings, then newest first. */
function recentProblems(events) {
  const since = Date.now() - RECENT_MS;
  const problems = new Map();
  const worstFirst = [...events].sort((a, b) => (b.level === 'error') - (a.level === 'error'));
  for (const { at, event, level, text, nodes } of worstFirst) {
    if (level === 'info' || MEMBERSHIP_EVENTS.includes(event) || Date.parse(at) < since) continue;
    problems.set(text, new Set([...(problems.get(text) ?? []), ...nodes]));
  }
  const lines = [...problems].map(([text, nodes]) => `${[...nodes].join(', ')}: ${text.replace(/\.$/, '')}.`);
  return lines.length <= MAX_PROBLEMS
    ? lines
    : [...lines.slice(0, MAX_PROBLEMS), `See the Events page for ${lines.length - MAX_PROBLEMS} more.`];
}

function busiest(traffic) {
  const rows = traffic.map(({ channel, publishesPerSecond, deliveriesPerSecond }) => [
    channelLink(channel),
    rate(publishesPerSecond),
    rate(deliveriesPerSecond),
  ]);
  const columns = ['Channel', ['Publishes/s', 'number'], ['Deliveries/s', 'number']];
  return table(columns, rows, 'No recent messages.');
}
