/** The Storage page: the state of durable history, disk use and sync time on each node. */
import { absentNodes } from './absent-nodes.js';
import { listAll } from './api.js';
import { card, dot, draw, element, nodeName, prose, table } from './dom.js';
import { bytes, count, duration, plural } from './format.js';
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

/** Maps each node to its sync totals at the last poll and the mean duration of its latest syncs. */
let syncTimes = new Map();

export async function storage(root) {
  const reports = await listAll('storage.status', 'nodes');
  const stores = reports.filter(({ storage }) => storage !== null);
  syncTimes = new Map(stores.map(({ node, storage }) => [node, measureSyncs(storage, syncTimes.get(node))]));
  if (reports.every(({ state }) => state === 'disabled')) {
    const text = prose('No node has a data directory. Durable channels need `storage.directory`.');
    return draw(root, element('h1', {}, 'Storage'), card('Nodes', null, element('p', { class: 'empty' }, text)));
  }
  const channels = await storedChannels(root, () => storage(root));
  if (channels === null) return;
  const rows = [...reports, ...absentNodes(reports).map((node) => ({ node, state: 'missing', storage: null }))];
  const term = Math.max(0, ...stores.map(({ storage }) => storage.term));
  draw(
    root,
    element('h1', {}, 'Storage'),
    banner(reports),
    card(
      'Nodes',
      term === 0 ? 'The cluster has not formed yet' : `Membership version ${term}`,
      table(COLUMNS, rows.map(cells)),
    ),
    ...channels,
  );
}

/** Returns one sentence for each distinct problem that keeps durable channels from accepting publishes, or puts them at risk. */
export function storageProblems(reports) {
  const problems = reports.flatMap(({ storage }) => {
    if (storage === null) return [];
    const { state, obstacle, missing, full, warnings = [] } = storage;
    const names = missing.map(({ node }) => node).join(', ');
    return [
      ...(state === 'waiting'
        ? [`Durable channels are unavailable: ${obstacle?.text ?? 'the nodes are agreeing on a membership change'}.`]
        : []),
      ...(state === 'degraded'
        ? [`Some durable channels are unavailable because all their replicas are missing: ${names}.`]
        : []),
      ...full.map((name) => `The disk of ${name} is nearly full, so its channels refuse publishes.`),
      ...warnings.map(({ text }) => `Warning: ${text}.`),
    ];
  });
  return [...new Set(problems)];
}

function banner(reports) {
  const problems = storageProblems(reports);
  const unsettled = reports.filter(({ state }) => state !== 'settled' && state !== 'disabled').length;
  const [tone, lines] =
    problems.length > 0
      ? ['bad', problems]
      : unsettled > 0
        ? [
            'warn',
            [
              `${plural(unsettled, 'node has', 'nodes have')} not finished copying durable channels, or did not report.`,
            ],
          ]
        : ['good', ['All durable channels are available.']];
  return element(
    'p',
    { class: `health ${tone}`, role: 'status' },
    lines.map((line) => element('span', {}, prose(line))),
  );
}

/** Keeps the previous mean while a node is idle. The first mean, and the first after a restart, covers the node's uptime. */
function measureSyncs({ syncs, syncSeconds }, earlier) {
  const from = earlier !== undefined && earlier.syncs <= syncs ? earlier : { syncs: 0, syncSeconds: 0, ms: null };
  const ms = syncs === from.syncs ? from.ms : ((syncSeconds - from.syncSeconds) / (syncs - from.syncs)) * 1000;
  return { syncs, syncSeconds, ms };
}

function cells({ node, self, state, storage }) {
  const progress = `${count(storage?.comparedChannels ?? 0)} channels compared, ${bytes(storage?.copiedBytes ?? 0)} copied`;
  const note = storage?.wasDamaged ? 'replaced a damaged store' : state === 'transferring' ? progress : NOTES[state];
  const head = [
    element('span', { class: 'who' }, nodeName(node), self ? element('small', {}, 'this node') : null),
    element('span', { class: 'state' }, dot(TONES[state] ?? 'off'), state, note ? element('small', {}, note) : null),
  ];
  if (storage === null) return [...head, ...COLUMNS.slice(2).map(() => '–')];
  const flagged = (isBad, text) => element('span', { class: isBad ? 'bad-text' : null }, text);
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
