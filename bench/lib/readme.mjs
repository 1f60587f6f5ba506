/** Generates the README's figures: one table for each kind of guarantee, beside the system whose guarantee is nearest. */
import { format } from './measure.mjs';
import { compare, describeComparison, largestLosses } from './results.mjs';
import { anchorOf, medianCell, table } from './tables.mjs';

const ALTERNATIVES = new Intl.ListFormat('en-GB', { type: 'disjunction' });

/** Each row names a scenario, one of its metrics, and a label that needs no knowledge of the scenario. */
export const README_TABLES = [
  {
    title: 'Live push, without history',
    peer: 'Centrifugo',
    rows: [
      ['user-messages', 'offline', 'A message to a user, when 90% of users are offline (CPU µs)'],
      ['user-messages', 'online', 'A message to a user who is online (CPU µs)'],
      ['user-messages', 'busySocket', 'A message to an online user, 256 calls in flight on one socket (CPU µs)'],
      ['user-messages', 'broadcast', 'A broadcast to 1,000 users, of whom 100 are online (CPU µs)'],
      ['live-room', 'tls cpu', 'A comment to one of 2,000 viewers of a live room, with TLS (CPU µs)'],
      ['connections', 'MB after', 'Memory of all servers with 10,000 connections (MB)'],
      ['devices-kill-live', 'seconds', 'Recovery from a killed node, with 20,000 devices (seconds)'],
    ],
  },
  {
    title: 'Messages on three disks',
    peer: 'NATS',
    peerTitle: 'NATS JetStream',
    rows: [
      ['inbox-messages', 'cpu', 'An inbox message and its acknowledgement (CPU ms)'],
      ['inboxes', 'cpu', 'A publish to one of 100,000 channels (CPU µs)'],
      ['publish-pauses', 'killLeader', 'A node is killed: pause of the channels that it leads (ms)'],
      ['publish-pauses', 'freezeLeader', 'A node freezes: pause of the channels that it leads (ms)'],
      ['publish-pauses', 'freezeFollower', 'A node freezes: pause of the other channels (ms)'],
    ],
  },
];

/** Returns the rows of a table that are recorded for both systems, without the samples of any other system. */
function recordedRows({ peer, rows }, recorded) {
  return rows.flatMap(([name, key, label]) => {
    const row = recorded.find((one) => one.name === name && one.key === key && one.samples[peer]);
    if (!row) return [];
    const samples = { lumesh: row.samples.lumesh, [peer]: row.samples[peer] };
    return { ...row, label, samples, comparison: compare(row.metric, samples) };
  });
}

export const readmeRows = (recorded) => README_TABLES.flatMap((one) => recordedRows(one, recorded));

/** A tie also shows the range of the rounds, because the medians alone can look far apart. */
function figureCell(row, system) {
  const values = row.samples[system];
  const range = ` (${format(Math.min(...values))}–${format(Math.max(...values))})`;
  return medianCell(row, system) + (row.comparison.outcome === 'tie' ? range : '');
}

function renderTable({ title, peer, peerTitle = peer }, rows) {
  const cells = rows.map((row) => [
    row.label,
    figureCell(row, 'lumesh'),
    figureCell(row, peer),
    describeComparison(row.comparison),
  ]);
  return table([title, 'lumesh', peerTitle, 'Result'], cells);
}

function describeLosses(recorded) {
  const losses = largestLosses(recorded);
  const compared = new Set(recorded.filter(({ comparison }) => comparison).map(({ name }) => name)).size;
  if (losses.length === 0) return `lumesh is behind in none of the ${compared} scenarios that include other systems.`;
  const [{ name, key, title, metric, comparison }] = losses;
  const count = `Of the ${compared} scenarios that include other systems, lumesh is [behind in ${losses.length}](docs/performance.md#where-lumesh-is-behind) in at least one measurement.`;
  const shown = readmeRows(recorded).find((row) => row.name === name && row.key === key);
  if (shown?.comparison.system === comparison.system) return count;
  const label = shown?.label ?? metric.label;
  return `${count} Its worst result is "${label}" in [${title}](bench/results.md#${anchorOf(title)}), which is ${describeComparison(comparison)} than ${comparison.system}.`;
}

export function renderReadme(recorded) {
  const rowsByTable = README_TABLES.map((one) => recordedRows(one, recorded));
  const all = (field) => ALTERNATIVES.format([...new Set(rowsByTable.flat().map(({ setup }) => setup[field]))].sort());
  return [
    `These are medians for lumesh ${all('release')} on ${all('machine')}. Each row is from one run, and lower is better. A result is a tie if the ranges of the rounds overlap, and its row then shows those ranges.`,
    ...README_TABLES.map((one, i) => renderTable(one, rowsByTable[i])),
    describeLosses(recorded),
  ].join('\n\n');
}
