/** The Channels page: a paginated list of the cluster's channels, and the details of one channel. */
import { call } from './api.js';
import { listChannels } from './channel-list.js';
import { listPools } from './consumers.js';
import { card, draw, element, table } from './dom.js';
import { age, count, day, plural, bytes as sizeText, time } from './format.js';
import { channelLink, traceLink } from './links.js';
import { Pager } from './pager.js';

const KINDS = { plain: 'No history', history: 'History in memory', durable: 'Durable', map: 'Map' };
const MAP_KEYS = 100;
const query = { text: '' };
const pager = new Pager();

const ROUTE_REASONS = {
  'subscribers here': 'Has local subscribers',
  interest: 'Has reported subscribers to the channel',
  lease: 'Has subscribers, according to a cached list',
  pattern: 'Has subscribers to a matching pattern',
  'other view': 'Disagrees about the cluster’s members, so its subscribers are unknown',
  'no sync mark': 'Has not finished reporting its subscriptions, so it may have subscribers',
  'no owner answered': 'The subscribed nodes could not be determined, so all nodes receive the message',
};

export async function channels(root, name) {
  root.dataset.at = name;
  if (name !== '') return details(root, name);
  const { text } = query;
  const { after } = pager;
  const [list, pools] = await Promise.all([listChannels(text, after), listPools()]);
  if (text !== query.text || after !== pager.after || root.dataset.at !== '') return;
  listen(root);
  const jobChannels = new Set(pools.map(({ channel }) => channel));
  const rows = list.rows.map(({ channel, kind, subscribers, nodes, messages }) => [
    channelLink(channel),
    kind === 'durable' && jobChannels.has(channel) ? 'Job queue' : (KINDS[kind] ?? '–'),
    count(subscribers),
    count(nodes),
    count(messages),
  ]);
  draw(
    root,
    element('h1', {}, 'Channels'),
    search(),
    card(
      'Subscribed or stored channels',
      `With subscribers on ${matching(list.matching)}`,
      table(
        ['Channel', 'Kind', ['Subscribers', 'number'], ['Nodes', 'number'], ['Messages on disk', 'number']],
        rows,
        list.nextCursor === null ? 'No matching channels.' : 'No matching channels on this page. More may follow.',
      ),
      pager.draw(list.nextCursor),
    ),
  );
}

function search() {
  const hint = 'Search by prefix, or by a pattern such as *1001*';
  return element('input', {
    type: 'search',
    'data-search': true,
    'aria-label': hint,
    placeholder: hint,
    value: query.text,
    autocomplete: 'off',
    spellcheck: 'false',
  });
}

function listen(root) {
  root.oninput ??= ({ target }) => {
    if (target.dataset.search === undefined) return;
    query.text = target.value.trim();
    pager.reset();
    channels(root, '').catch(() => {});
  };
  root.onclick ??= ({ target }) => {
    if (pager.turn(target)) channels(root, '').catch(() => {});
  };
}

/** Formats the channel count of each node. A channel with subscribers on two nodes counts on both. */
function matching(counts) {
  const known = Object.entries(counts).filter(([, number]) => number !== null);
  const unresponsive = Object.keys(counts).length - known.length;
  const text = known.map(([node, number]) => `${node}: ${count(number)}`).join(' · ');
  return unresponsive > 0 ? `${text} · ${plural(unresponsive, 'node')} did not respond` : text;
}

async function details(root, name) {
  const report = await call('channels.get', { channel: name });
  const isMap = report.rule?.map !== undefined;
  const keys = isMap ? await call('map.get', { channel: name, limit: MAP_KEYS }) : null;
  const stored =
    report.history && !isMap
      ? await call('history', { channel: name, limit: 20, reverse: true, withTimes: true })
      : null;
  const present = report.presence ? await call('presence', { channel: name, limit: 50 }) : null;
  if (root.dataset.at !== name) return;
  const { subscribers, patterns, owners, route, lookup } = report;
  const nodes = Object.entries(subscribers);
  const known = nodes.filter(([, number]) => number !== null);
  const sum = known.reduce((all, [, number]) => all + number, 0);
  draw(
    root,
    element('p', { class: 'way' }, element('a', { href: '#channels' }, 'Channels')),
    element('h1', { class: 'mono' }, name),
    element(
      'p',
      { class: 'actions' },
      isMap ? null : element('a', { class: 'button', href: `#live/${encodeURIComponent(name)}` }, 'Listen and publish'),
      element('a', { class: 'button', href: `#connections/channel=${encodeURIComponent(name)}` }, 'View connections'),
      traceLink('channel', name, 'Trace', { class: 'button' }),
    ),
    element(
      'div',
      { class: 'halves' },
      card(
        plural(sum, 'subscriber'),
        nodes.length > known.length
          ? `Excludes ${plural(nodes.length - known.length, 'node')} that did not respond`
          : '',
        table(
          ['Node', ['Subscribers', 'number']],
          nodes.map(([id, number]) => [id, count(number)]),
          'No subscribers.',
        ),
        patterns.length === 0
          ? null
          : element(
              'p',
              {},
              'Matching pattern subscriptions: ',
              element('span', { class: 'mono' }, patterns.join(' ')),
            ),
      ),
      card(
        'Publish route',
        lookup?.answeredBy ? `According to ${lookup.answeredBy}` : '',
        table(
          ['Node', 'Reason'],
          route.map(({ node, reason }) => [node, element('span', { class: 'wrap' }, ROUTE_REASONS[reason] ?? reason)]),
          'A publish would not be sent to any node.',
        ),
        element('p', { class: 'quiet' }, `Nodes that track this channel’s subscribers: ${owners.join(', ')}.`),
      ),
    ),
    isMap ? mapSettings(report) : settings(report),
    keys === null ? null : mapKeys(keys, report.history),
    stored === null ? null : history(stored, report.history),
    present === null ? null : presence(present),
  );
}

/** Shows the history rule that applies to the channel, and its effect. */
function settings({ rule, history, durable, presence }) {
  if (rule === null)
    return element('p', { class: 'quiet' }, 'This channel has no history, because no history rule matches it.');
  const timeLimit = rule?.ttlSeconds ? `for up to ${age(rule.ttlSeconds)}` : 'without a time limit';
  const retention = history ? `${plural(rule.size, 'message')}, ${timeLimit}` : 'No history';
  const row = [
    element('span', { class: 'mono wrap' }, rule.channels.join(' ')),
    retention,
    history ? element('span', { class: 'wrap' }, storageOf(durable)) : '–',
    presence ? 'On' : 'Off',
  ];
  return card('Rule', 'From the history setting', table(['Channels', 'Retention', 'Storage', 'Presence'], [row]));
}

const storageOf = (durable) =>
  durable ? 'Durable: on disk, survives a restart of all nodes' : 'Not durable: in memory, lost if all replicas stop';

function mapSettings({ rule: { channels, size, map }, durable }) {
  const expiry = map.keyTtlSeconds > 0 ? `; keys expire after ${age(map.keyTtlSeconds)}` : '';
  const keys = { any: 'any key', client: 'the key of their client ID', user: 'the key of their user ID' }[
    map.clientKey
  ];
  const texts = [
    `${plural(map.maxKeys, 'key')}, ${sizeText(map.maxBytes)} and ${plural(size, 'change')} for reconnects${expiry}`,
    storageOf(durable),
    map.clients.length === 0 ? 'Can only read' : `Can ${map.clients.join(' and ')} ${keys}`,
  ];
  const row = [
    element('span', { class: 'mono wrap' }, channels.join(' ')),
    ...texts.map((text) => element('span', { class: 'wrap' }, text)),
  ];
  const columns = ['Channels', 'Limits', 'Storage', 'Clients'];
  return card('Map rule', 'From the history setting', table(columns, [row]));
}

function mapKeys({ position, keys, bytes, entries }, { replicas }) {
  const rows = entries
    .toSorted((a, b) => a.key.localeCompare(b.key, 'en', { numeric: true }))
    .map((entry) => [element('span', { class: 'mono wrap' }, entry.key), payload(entry)]);
  const shown = keys > entries.length ? `; showing the ${count(entries.length)} most recently written` : '';
  return card(
    `Map with ${plural(keys, 'key')}`,
    `${sizeText(bytes)} at position ${position}${shown}`,
    table(['Key', 'Value'], rows, 'The map is empty.'),
    element('p', { class: 'quiet' }, `Replicas, leader first: ${replicas.map(({ node }) => node).join(', ')}.`),
  );
}

function payload({ data, base64 }) {
  const text = data ?? `base64: ${base64}`;
  return element('pre', {}, text.length > 2000 ? `${text.slice(0, 1999)}…` : text);
}

function presence({ clients, users, members, complete }) {
  const rows = members.map(({ client, user, info }) => [
    element('span', { class: 'mono' }, client),
    user || 'anonymous',
    info === null ? '' : element('span', { class: 'mono quiet' }, JSON.stringify(info)),
  ]);
  return card(
    `${plural(clients, 'client')} present`,
    `${plural(users, 'user')}${complete ? '' : `; showing the first ${count(rows.length)} clients`}`,
    table(['Client', 'User', 'Info'], rows, 'No clients are present.'),
  );
}

function history({ position, messages }, { replicas, bytes }) {
  const rows = messages.map(({ data, base64, position, at }) => [
    [element('time', { datetime: at, title: at }, time(at)), element('small', {}, day(at))],
    element('span', { class: 'mono quiet' }, position),
    payload({ data, base64 }),
  ]);
  return card(
    'History',
    `Latest position ${position}`,
    table(['Time', 'Position', 'Message'], rows, 'The history is empty.'),
    element(
      'p',
      { class: 'quiet' },
      `Replicas: ${replicas.map(describeReplica).join(', ')}; ${count(bytes)} bytes each.`,
    ),
  );
}

/** Describes one replica. The first replica is the leader. */
function describeReplica({ node: nodeId, messages }, place) {
  const has = messages === null ? 'no response' : plural(messages, 'message');
  return `${nodeId} (${has}${place === 0 ? ', leader' : ''})`;
}
