/** The first page: how the mesh is, at a glance. */
import { call } from './api.js';
import { chart } from './chart.js';
import { card, draw, element, prose, table } from './dom.js';
import { eventRows } from './events.js';
import { age, count, plural, rate } from './format.js';
import { nodeTable } from './nodes.js';
import { mesh, stateOf, toneOf } from './store.js';
import { pairsOf, topology } from './topology.js';

/** What is to be looked at; events about members are told by their states and links, which say how it is now. */
const LATELY_MS = 600_000;
const TOLD = 4;
const OF_MEMBERS = ['dead', 'detour', 'gap'];

export async function overview(root) {
  const [links, traffic, events] = await Promise.all([
    call('/v1/links'),
    call('/v1/traffic?limit=8'),
    call('/v1/events?limit=100'),
  ]);
  draw(
    root,
    element('h1', {}, 'Overview'),
    health(links, events),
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
      card('Links', 'round trips between nodes', topology(links)),
      card('Busiest channels', 'over two seconds', busiest(traffic)),
    ),
    card('Nodes', element('a', { href: '#nodes' }, 'all about them'), nodeTable(mesh.nodes, true)),
    card('Lately', element('a', { href: '#events' }, 'all events'), eventRows(events.slice(0, 8))),
  );
}

/** One sentence that says whether there is anything to do. */
function health(links, events) {
  const troubled = mesh.living.filter((node) => toneOf(node) !== 'good');
  const died = mesh.gone.filter(({ state, gone }) => state === 'dead' && gone.seconds < 600);
  const lines = [
    ...troubled.map(
      (node) => `${node.nodeId} is ${stateOf(node)}${node.reasons?.length ? `: ${node.reasons.join(', ')}` : ''}.`,
    ),
    ...died.map(({ nodeId, gone }) => `${nodeId} died ${age(gone.seconds)} ago: ${gone.why}.`),
  ];
  for (const { a, b, through } of pairsOf(links))
    if (through !== null) lines.push(`${a} and ${b} reach each other only through ${through}.`);
  const alive = plural(mesh.living.length, 'node');
  const recent = lately(events);
  if (lines.length === 0 && recent.length > 0) lines.push(`${alive} alive. In the last ten minutes:`);
  lines.push(...recent);
  const good = `${alive}, all well.`;
  return element(
    'p',
    { class: `health ${lines.length === 0 ? 'good' : died.length > 0 ? 'bad' : 'warn'}`, role: 'status' },
    ...(lines.length === 0 ? [good] : lines.map((line) => element('span', {}, prose(line)))),
  );
}

/** One line for each kind of trouble: errors before warnings, the newest first. */
function lately(events) {
  const since = Date.now() - LATELY_MS;
  const troubles = new Map();
  const worstFirst = [...events].sort((a, b) => (b.level === 'error') - (a.level === 'error'));
  for (const { at, event, level, text, nodes } of worstFirst) {
    if (level === 'info' || OF_MEMBERS.includes(event) || Date.parse(at) < since) continue;
    troubles.set(text, new Set([...(troubles.get(text) ?? []), ...nodes]));
  }
  const lines = [...troubles].map(([text, nodes]) => `${[...nodes].join(', ')}: ${text.replace(/\.$/, '')}.`);
  return lines.length <= TOLD ? lines : [...lines.slice(0, TOLD), `And ${lines.length - TOLD} more: see the events.`];
}

function busiest(traffic) {
  const rows = traffic.map(({ channel, publishes, deliveries }) => [
    element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    rate(publishes),
    rate(deliveries),
  ]);
  const columns = ['Channel', ['Publishes/s', 'number'], ['Deliveries/s', 'number']];
  return table(columns, rows, 'No messages in the last seconds.');
}
