/** The Nodes page: each member's state, load and resource usage, and the round-trip times between members. */
import { absentNodes } from './absent-nodes.js';
import { listAll } from './api.js';
import { card, dot, nodeName, row, table } from './dom.js';
import { age, bytes, count, duration, rate } from './format.js';
import { consoleUrlOf } from './links.js';
import { h } from './preact.js';
import { query, show } from './queries.js';
import { mesh, shadeOf, stateOf, toneOf } from './store.js';

const load = () => Promise.all([listAll('links.list', 'links'), listAll('storage.status', 'nodes')]);

export function nodes() {
  const view = ([links, storage]) => [
    card('Members', `${mesh.living.length} alive`, nodeTable(storage, false)),
    card('Round-trip times', 'Measured by the node in the first column', matrix(links)),
  ];
  return [h('h1', {}, 'Nodes'), show(query(load), view)];
}

/** `storage` has the items of `storage.status`. `brief` omits the diagnostic columns. */
export function nodeTable(storage, brief) {
  const list = mesh.nodes;
  const columns = [
    'Node',
    'State',
    ['Clients', 'number'],
    ['Channels', 'number'],
    ['Publishes/s', 'number'],
    ['Deliveries/s', 'number'],
    ['CPU', 'number'],
    ['Memory', 'number'],
    ...(brief ? [] : [['Loop delay', 'number'], ['Uptime', 'number'], 'Version', 'View']),
  ];
  const majority = commonDigest(list);
  const rows = list.map((node) =>
    row(node.node, cells(node, brief, majority, slownessOf(node.node, storage)), { class: node.gone ? 'gone' : null }),
  );
  const absent = absentNodes(storage).filter((name) => !list.some(({ node }) => node === name));
  return table(columns, [...rows, ...absent.map((name) => absentRow(name, columns))]);
}

function absentRow(name, columns) {
  const state = h('span', { class: 'state' }, dot('bad'), 'down', h('small', {}, 'storage node'));
  const cells = [h('span', { class: 'who' }, nodeName(name)), state, ...columns.slice(2).map(() => '–')];
  return row(name, cells, { class: 'gone' });
}

/** Returns a label for each kind of slowness that any node's storage report attributes to this node. */
function slownessOf(nodeId, reports) {
  const warnings = reports.flatMap(({ storage }) => storage?.warnings ?? []);
  const own = warnings.filter(({ reason, nodes }) => reason.startsWith('slow_') && nodes.includes(nodeId));
  return [...new Set(own.map(({ reason }) => reason.replace('_', ' ')))];
}

function cells(node, brief, majority, slowness) {
  const { node: nodeId, self, gone, reasons, stats, connections, channels, zone, version, link } = node;
  const rates = mesh.rates.get(nodeId);
  const why = gone ? [`${age(gone.ageSeconds)} ago: ${gone.reason}`] : [...(reasons ?? []), ...slowness];
  const state = h(
    'span',
    { class: 'state' },
    dot(toneOf(node) === 'good' && slowness.length > 0 ? 'warn' : toneOf(node)),
    stateOf(node),
    why.map((text) => h('small', {}, text)),
  );
  const name = h(
    'span',
    { class: 'who' },
    h('i', { class: `shade ${shadeOf(nodeId)}`, 'aria-hidden': 'true' }),
    nodeName(nodeId),
    self ? h('small', {}, 'this node') : null,
    node.role === 'gateway' ? h('small', {}, 'gateway') : null,
    gone || brief || consoleUrlOf(node) === null
      ? null
      : h('a', { href: consoleUrlOf(node), class: 'quiet' }, node.api),
    zone && !brief ? h('small', { class: 'zone' }, `zone ${zone}`) : null,
  );
  const figure = (value, show) => (value === undefined || value === null ? '–' : show(value));
  return [
    name,
    state,
    count(connections),
    count(channels),
    rate(rates?.publishes),
    rate(rates?.deliveries),
    figure(rates?.cpu, (share) => `${Math.round(share * 100)}%`),
    memoryOf(stats, brief),
    ...(brief
      ? []
      : [
          figure(stats?.loopDelayMs, duration),
          figure(stats?.uptimeSeconds, age),
          version,
          viewOf(link, self, majority),
        ]),
  ];
}

/** Shows memory usage and, in the full table, the node's limits for history and send buffers. */
function memoryOf(stats, brief) {
  if (!stats) return '–';
  const { memoryBytes, limits } = stats;
  if (brief || !limits) return bytes(memoryBytes);
  const limit = (name, value) => h('small', {}, `${name} limit ${bytes(value).replace(' ', '\u00a0')}`);
  return [bytes(memoryBytes), limit('history', limits.historyBytes), limit('buffer', limits.bufferedBytes)];
}

/** Returns the view digest that most members report. */
function commonDigest(list) {
  const votes = new Map();
  for (const { link } of list) if (link?.digest) votes.set(link.digest, (votes.get(link.digest) ?? 0) + 1);
  return [...votes].sort((a, b) => b[1] - a[1])[0]?.[0] ?? '';
}

/** Compares a member's view digest with the majority's. A different digest means a different member list. */
function viewOf(link, self, majority) {
  if (!link) return self ? 'local' : '–';
  if (link.digest === majority) return 'in sync';
  return h('span', { class: 'warn-text' }, link.digest === '' ? 'unknown' : 'differs');
}

function matrix(links) {
  const names = mesh.living.map(({ node }) => node);
  if (names.length < 2) return h('p', { class: 'empty' }, 'No other node is running.');
  const found = new Map(links.map((link) => [`${link.from} ${link.to}`, link]));
  const cell = (from, to) => {
    const link = found.get(`${from} ${to}`);
    if (from === to || link === undefined) return '';
    if (link.state !== 'open') return h('span', { class: 'bad-text' }, 'no link');
    const more = [
      link.through ? `via ${link.through}` : '',
      link.queueBytes > 0 ? `${bytes(link.queueBytes)} queued` : '',
      link.dropped > 0 ? `${count(link.dropped)} dropped` : '',
    ].filter(Boolean);
    return [duration(link.roundTripMs), ...more.map((text) => h('small', { class: 'warn-text' }, text))];
  };
  return table(
    ['From', ...names.map((name) => [name, name.length <= 20 ? 'number host nowrap' : 'number host'])],
    names.map((from) => row(from, [h('span', { class: 'who' }, nodeName(from)), ...names.map((to) => cell(from, to))])),
  );
}
