/**
 * The Connections page: lists the cluster's clients, filters them by user, channel, address or node, and closes them.
 */
import { call } from './api.js';
import { card, draw, element, filterForm, table } from './dom.js';
import { age, bytes, count, plural } from './format.js';
import { traceLink } from './links.js';
import { Pager, pageSize } from './pager.js';

const PAGE = 100;
const FIELDS = { user: 'User', channel: 'Channel', address: 'Address, like 10.0.*', node: 'Node' };
const ADAPTERS = { centrifuge: 'Centrifugo', pusher: 'Pusher' };
const TRANSPORTS = { websocket: 'WebSocket', tcp: 'TCP', socket: 'TCP', sse: 'SSE', http_stream: 'HTTP stream' };
const filters = { user: '', channel: '', address: '', node: '' };
const pager = new Pager();
let statusText = '';
/** The close target that is awaiting confirmation. */
let confirming = '';

/** `preset` is a filter from another page's link, such as `channel=name`. */
export async function connections(root, preset, isNew) {
  listen(root);
  if (isNew) confirming = '';
  if (isNew && preset !== '') {
    const [name, value] = preset.split(/=(.*)/s);
    for (const key of Object.keys(filters)) filters[key] = key === name ? value : '';
    pager.reset();
    for (const input of root.querySelectorAll('input')) input.value = filters[input.name];
  }
  const query = { ...filters };
  const list = await call('connections.list', { ...query, cursor: pager.after, limit: pageSize(PAGE) });
  if (Object.keys(query).some((key) => query[key] !== filters[key])) return;
  const all = Object.values(list.matching).reduce((sum, number) => sum + (number ?? 0), 0);
  const narrow = filters.user + filters.channel + filters.address !== '';
  draw(
    root,
    element('h1', {}, 'Connections'),
    filterForm(FIELDS, filters),
    element('p', { class: 'result', role: 'status' }, statusText),
    card(
      plural(all, 'connection'),
      narrow && all > 0 ? closeButton('all', all === 1 ? 'Close connection' : `Close all ${count(all)}`) : '',
      table(
        ['Client', 'Protocol', 'Address', 'Node', ['Connected', 'number'], ['Buffered', 'number'], 'Channels', ''],
        list.connections.map(row),
        'No matching connections.',
      ),
      pager.draw(list.nextCursor),
    ),
  );
}

function row(connection) {
  const { client: id, node, user, address, ageSeconds, bufferedBytes, subscriptions, channels } = connection;
  const more = subscriptions > channels.length ? ` and ${subscriptions - channels.length} more` : '';
  return [
    [
      user === '' ? null : traceLink('user', user, element('b', {}, user)),
      connection.clientName ? element('small', { class: 'wrap' }, connection.clientName) : null,
      element('small', { class: 'mono' }, traceLink('client', id, id, { class: 'quiet' })),
    ],
    protocolOf(connection),
    // Port 0 means that the client's port is unknown.
    address.replace(/:0$/, ''),
    node,
    age(ageSeconds),
    bufferedBytes === 0 ? '–' : bytes(bufferedBytes),
    element('span', { class: 'mono wrap' }, channels.join(' ') + more),
    closeButton(id, 'Close'),
  ];
}

function protocolOf({ transport, adapter }) {
  const name = TRANSPORTS[transport] ?? transport;
  return adapter ? [ADAPTERS[adapter] ?? adapter, element('small', {}, name)] : name;
}

const closeButton = (what, text) =>
  element(
    'button',
    { type: 'button', class: 'small', 'data-close': what, 'data-sure': confirming === what },
    confirming === what ? 'Confirm' : text,
  );

function listen(root) {
  const refresh = () => connections(root, '').catch(() => {});
  root.onsubmit ??= (event) => event.preventDefault();
  root.oninput ??= ({ target }) => {
    filters[target.name] = target.value.trim();
    pager.reset();
    confirming = '';
    refresh();
  };
  root.onclick ??= async ({ target, detail }) => {
    const { close } = target.dataset;
    // A double click must not count as confirmation.
    if (close !== undefined && detail > 1) return;
    const isTurned = pager.turn(target);
    // The second click confirms.
    if (close !== undefined && confirming === close)
      statusText = await closeConnections(close === 'all' ? filters : { client: close });
    confirming = close === confirming ? '' : (close ?? '');
    if (isTurned || close !== undefined) refresh();
  };
}

async function closeConnections(filter) {
  try {
    const result = await call('connections.close', { ...filter, reason: 'closed by the operator' });
    const unconfirmed = result.unconfirmed.length > 0 ? ` No response from ${result.unconfirmed.join(', ')}.` : '';
    return `${plural(result.closed, 'connection')} closed.${unconfirmed}`;
  } catch (error) {
    return error.message;
  }
}
