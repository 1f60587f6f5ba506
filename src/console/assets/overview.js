/** The Overview page: a summary of the cluster's health and traffic. */
import { call } from './api.js';
import { chart } from './chart.js';
import { card, draw, element, prose, table } from './dom.js';
import { eventRows } from './events.js';
import { age, count, plural, rate } from './format.js';
import { nodeTable } from './nodes.js';
import { storageProblems } from './storage.js';
import { mesh, stateOf, toneOf } from './store.js';
import { pairsOf, topology } from './topology.js';

/**
 * The health banner shows warnings from this period. It omits membership events, because node and link states are more
 * current.
 */
const RECENT_MS = 600_000;
const MAX_PROBLEMS = 4;
const MEMBERSHIP_EVENTS = ['dead', 'detour', 'gap'];

export async function overview(root) {
  const [links, traffic, events, storage] = await Promise.all([
    call('/v1/links'),
    call('/v1/traffic?limit=8'),
    call('/v1/events?limit=100'),
    call('/v1/storage'),
  ]);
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
    card('Recent events', element('a', { href: '#events' }, 'All events'), eventRows(events.slice(0, 8))),
  );
}

/** Returns the health banner, which lists current problems or reports that all nodes are healthy. */
function health(links, events, storage) {
  const unhealthy = mesh.living.filter((node) => toneOf(node) !== 'good');
  const died = mesh.gone.filter(({ state, gone }) => state === 'dead' && gone.seconds < 600);
  const lines = [
    ...unhealthy.map(
      (node) => `${node.nodeId} is ${stateOf(node)}${node.reasons?.length ? `: ${node.reasons.join(', ')}` : ''}.`,
    ),
    ...died.map(({ nodeId, gone }) => `${nodeId} died ${age(gone.seconds)} ago: ${gone.why}.`),
    ...storageProblems(storage),
  ];
  for (const { a, b, through } of pairsOf(links))
    if (through !== null) lines.push(`${a} and ${b} have no direct link; traffic is relayed by ${through}.`);
  const alive = plural(mesh.living.length, 'node');
  const recent = recentProblems(events);
  if (lines.length === 0 && recent.length > 0) lines.push(`${alive} alive. Problems in the last 10 minutes:`);
  lines.push(...recent);
  const good = mesh.living.length === 1 ? '1 node, healthy.' : `${alive}, all healthy.`;
  return element(
    'p',
    { class: `health ${lines.length === 0 ? 'good' : died.length > 0 ? 'bad' : 'warn'}`, role: 'status' },
    ...(lines.length === 0 ? [good] : lines.map((line) => element('span', {}, prose(line)))),
  );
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
  const rows = traffic.map(({ channel, publishes, deliveries }) => [
    element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    rate(publishes),
    rate(deliveries),
  ]);
  const columns = ['Channel', ['Publishes/s', 'number'], ['Deliveries/s', 'number']];
  return table(columns, rows, 'No recent messages.');
}
