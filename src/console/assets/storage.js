/** The Storage page: the state of durable history, disk use and sync time on each node. */
import { absentNodes } from './absent-nodes.js';
import { listAll } from './api.js';
import { banner, card, dot, nodeName, prose, row, table } from './dom.js';
import { bytes, count, duration, plural } from './format.js';
import { h } from './preact.js';
import { query, show } from './queries.js';
import { storedChannels } from './stored-channels.js';

const TONES = {
  missing: 'bad',
  settled: 'good',
  transferring: 'warn',
  degraded: 'bad',
  waiting: 'bad',
  unknown: 'warn',
};
const NOTES = { disabled: 'diskless node', unknown: 'no response' };
const COLUMNS = [
  'Node',
  'State',
  ['Channels', 'number'],
  ['Waiting', 'number'],
  ['Log entries', 'number'],
  ['Memory', 'number'],
  ['Disk', 'number'],
  ['Free', 'number'],
  ['Sync time', 'number'],
];

/** `syncTimes` maps each node to its sync totals and the mean duration of its latest syncs. */
async function load(_, { previous }) {
  const reports = await listAll('storage.status', 'nodes');
  const stores = reports.filter(({ storage }) => storage !== null);
  const syncTimes = new Map(
    stores.map(({ node, storage }) => [node, measureSyncs(storage, previous?.syncTimes.get(node))]),
  );
  return { reports, syncTimes };
}

export const storage = () => [h('h1', {}, 'Storage'), show(query(load), view)];

function view({ reports, syncTimes }) {
  if (reports.every(({ state }) => state === 'disabled')) {
    const text = prose('No node has a data directory. Durable channels need `storage.directory`.');
    return card('Nodes', null, h('p', { class: 'empty' }, text));
  }
  const all = [...reports, ...absentNodes(reports).map((node) => ({ node, state: 'missing', storage: null }))];
  const term = Math.max(0, ...reports.map(({ storage }) => storage?.term ?? 0));
  return [
    summary(reports),
    card(
      'Nodes',
      term === 0 ? 'The cluster has not formed yet' : `Membership version ${term}`,
      table(
        COLUMNS,
        all.map((report) => row(report.node, cells(report, syncTimes))),
      ),
    ),
    storedChannels(),
  ];
}

/** Returns one sentence for each distinct cause that makes durable channels unavailable. */
export function outages(reports) {
  const causes = reports.flatMap(({ storage }) => {
    if (storage?.state === 'waiting')
      return `Durable channels are unavailable: ${storage.obstacle?.text ?? 'the nodes are agreeing on a membership change'}.`;
    if (storage?.state !== 'degraded') return [];
    const names = storage.missing.map(({ node }) => node).join(', ');
    return `Some durable channels are unavailable because all their replicas are missing: ${names}.`;
  });
  return [...new Set(causes)];
}

/** Returns one sentence for each distinct problem that keeps durable channels from accepting publishes, or puts them at risk. */
export function storageProblems(reports) {
  const risks = reports.flatMap(({ storage }) => [
    ...(storage?.full ?? []).map((name) => `The disk of ${name} is nearly full, so its channels refuse publishes.`),
    ...(storage?.warnings ?? []).map(({ text }) => `Warning: ${text}.`),
  ]);
  return [...outages(reports), ...new Set(risks)];
}

function summary(reports) {
  const problems = storageProblems(reports);
  if (problems.length > 0) return banner('bad', problems);
  const unsettled = reports.filter(({ state }) => state !== 'settled' && state !== 'disabled').length;
  if (unsettled === 0) return banner('good', ['All durable channels are available.']);
  const subject = plural(unsettled, 'node has', 'nodes have');
  return banner('warn', [`${subject} not finished copying durable channels, or did not report.`]);
}

/** Keeps the previous mean while a node is idle. The first mean, and the first after a restart, covers the node's uptime. */
function measureSyncs({ syncs, syncSeconds }, earlier) {
  const from = earlier !== undefined && earlier.syncs <= syncs ? earlier : { syncs: 0, syncSeconds: 0, ms: null };
  const ms = syncs === from.syncs ? from.ms : ((syncSeconds - from.syncSeconds) / (syncs - from.syncs)) * 1000;
  return { syncs, syncSeconds, ms };
}

function cells({ node, self, state, storage }, syncTimes) {
  const progress = `${count(storage?.comparedChannels ?? 0)} channels compared, ${bytes(storage?.copiedBytes ?? 0)} copied`;
  const note = storage?.wasDamaged ? 'replaced a damaged store' : state === 'transferring' ? progress : NOTES[state];
  const head = [
    h('span', { class: 'who' }, nodeName(node), self ? h('small', {}, 'this node') : null),
    h('span', { class: 'state' }, dot(TONES[state] ?? 'off'), state, note ? h('small', {}, note) : null),
  ];
  if (storage === null) return [...head, ...COLUMNS.slice(2).map(() => '–')];
  const flagged = (isBad, text) => h('span', { class: isBad ? 'bad-text' : null }, text);
  return [
    ...head,
    count(storage.channels),
    flagged(storage.waitingChannels > 0, count(storage.waitingChannels)),
    count(storage.entries),
    bytes(storage.bytes),
    bytes(storage.diskBytes),
    storage.freeBytes === null ? '–' : bytes(storage.freeBytes),
    duration(syncTimes.get(node).ms),
  ];
}
