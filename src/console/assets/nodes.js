/** The members of the mesh: what each does and takes, and the links of this node to them. */
import { call } from './api.js';
import { card, dot, draw, element, table } from './dom.js';
import { age, bytes, count, duration, rate } from './format.js';
import { mesh, shadeOf, stateOf, toneOf } from './store.js';

export async function nodes(root) {
  const links = await call('/v1/links');
  draw(
    root,
    element('h1', {}, 'Nodes'),
    card('Members', `${mesh.living.length} alive`, nodeTable(mesh.nodes, false)),
    card('Round trips', 'from the node on the left, as it measures them', matrix(links)),
  );
}

/** `brief`: without what only somebody looks at who looks for a fault. */
export function nodeTable(list, brief) {
  const columns = [
    'Node',
    'State',
    ['Clients', 'number'],
    ['Channels', 'number'],
    ['Publishes/s', 'number'],
    ['Deliveries/s', 'number'],
    ['CPU', 'number'],
    ['Memory', 'number'],
    ...(brief ? [] : [['Loop delay', 'number'], ['Up for', 'number'], 'Version', 'View']),
  ];
  const usual = commonDigest(list);
  return table(
    columns,
    list.map((node) => ({ class: node.gone ? 'gone' : null, cells: cells(node, brief, usual) })),
  );
}

function cells(node, brief, usual) {
  const { nodeId, self, gone, reasons, figures, connections, channels, version, link } = node;
  const rates = mesh.rates.get(nodeId);
  const why = gone ? [`${age(gone.seconds)} ago: ${gone.why}`] : (reasons ?? []);
  const state = element(
    'span',
    { class: 'state' },
    dot(toneOf(node)),
    stateOf(node),
    why.map((text) => element('small', {}, text)),
  );
  const name = element(
    'span',
    { class: 'who' },
    element('i', { class: `shade ${shadeOf(nodeId)}`, 'aria-hidden': 'true' }),
    element('b', {}, nodeId),
    self ? element('small', {}, 'this node') : null,
    self || gone || brief || node.api === ''
      ? null
      : element('a', { href: `//${node.api}/`, class: 'quiet' }, node.api),
  );
  const figure = (value, show) => (value === undefined || value === null ? '–' : show(value));
  return [
    name,
    state,
    count(connections),
    count(channels),
    rate(rates?.publishes),
    rate(rates?.deliveries),
    figure(rates?.cpu, (share) => `${Math.round(share * 100)} %`),
    memoryOf(figures, brief),
    ...(brief
      ? []
      : [figure(figures?.loopDelayMs, duration), figure(figures?.seconds, age), version, viewOf(link, self, usual)]),
  ];
}

/** With what it may keep of histories and for slow clients, which follows from the memory there. */
function memoryOf(figures, brief) {
  if (!figures) return '–';
  const { memoryBytes, bounds } = figures;
  if (brief || !bounds) return bytes(memoryBytes);
  const most = `histories up to ${bytes(bounds.historyBytes)}, for clients up to ${bytes(bounds.waitingBytes)}`;
  return [bytes(memoryBytes), element('small', {}, most)];
}

/** What most members announce is the view to compare with. */
function commonDigest(list) {
  const votes = new Map();
  for (const { link } of list) if (link?.digest) votes.set(link.digest, (votes.get(link.digest) ?? 0) + 1);
  return [...votes].sort((a, b) => b[1] - a[1])[0]?.[0] ?? '';
}

/** A member whose view differs sees other members than this node, for a moment or for longer. */
function viewOf(link, self, usual) {
  if (!link) return self ? 'its own' : '–';
  if (link.digest === usual) return 'the same';
  return element('span', { class: 'warn-text' }, link.digest === '' ? 'not announced' : 'another one');
}

function matrix(links) {
  const names = mesh.living.map(({ nodeId }) => nodeId);
  if (names.length < 2) return element('p', { class: 'empty' }, 'There is one node.');
  const found = new Map(links.map((link) => [`${link.from} ${link.to}`, link]));
  const cell = (from, to) => {
    const link = found.get(`${from} ${to}`);
    if (from === to || link === undefined) return '';
    if (link.state !== 'open') return element('span', { class: 'bad-text' }, 'no link');
    const more = [
      link.through ? `through ${link.through}` : '',
      link.queueBytes > 0 ? `${bytes(link.queueBytes)} wait` : '',
      link.dropped > 0 ? `${count(link.dropped)} dropped` : '',
    ].filter(Boolean);
    return [duration(link.roundTripMs), ...more.map((text) => element('small', { class: 'warn-text' }, text))];
  };
  return table(
    ['From', ...names.map((name) => [name, 'number host'])],
    names.map((from) => [
      element('span', { class: 'who' }, element('b', {}, from)),
      ...names.map((to) => cell(from, to)),
    ]),
  );
}
