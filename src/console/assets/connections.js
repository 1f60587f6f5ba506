/** The clients of the whole mesh: found by user, channel, address and node, and closed. */
import { call, withQuery } from './api.js';
import { card, draw, element, table } from './dom.js';
import { age, bytes, count, plural } from './format.js';

const PAGE = 100;
const FIELDS = [
  ['user', 'User'],
  ['channel', 'Channel'],
  ['address', 'Address, as in 10.0.*'],
  ['node', 'Node'],
];
const asked = { user: '', channel: '', address: '', node: '' };
let after = '';
let said = '';
/** What was asked to be closed once. */
let sure = '';

/** `preset`: `channel=name`, from another page. */
export async function connections(root, preset, isNew) {
  listen(root);
  if (isNew) sure = '';
  if (isNew && preset !== '') {
    const [name, value] = preset.split(/=(.*)/s);
    for (const key of Object.keys(asked)) asked[key] = key === name ? value : '';
    after = '';
    for (const input of root.querySelectorAll('input')) input.value = asked[input.name];
  }
  const query = { ...asked };
  const list = await call(withQuery('/v1/connections', { ...query, after, limit: PAGE }));
  if (Object.keys(query).some((key) => query[key] !== asked[key])) return;
  const all = Object.values(list.matching).reduce((sum, number) => sum + (number ?? 0), 0);
  const narrow = asked.user + asked.channel + asked.address !== '';
  draw(
    root,
    element('h1', {}, 'Connections'),
    element(
      'form',
      { class: 'filters' },
      FIELDS.map(([name, text]) =>
        element(
          'label',
          {},
          text,
          element('input', { name, value: asked[name], autocomplete: 'off', spellcheck: 'false' }),
        ),
      ),
    ),
    element('p', { class: 'result', role: 'status' }, said),
    card(
      plural(all, 'client'),
      narrow && all > 0 ? closer('all', `Close ${all === 1 ? 'it' : `all ${count(all)}`}`) : '',
      table(
        ['User', 'Address', 'Node', ['Connected', 'number'], ['Waiting', 'number'], 'Channels', ''],
        list.connections.map(row),
        'No client fits.',
      ),
      list.next === null && after === '' ? null : pager(list.next),
    ),
  );
}

function row({ id, node, user, protocol, address, seconds, waitingBytes, subscriptions, channels }) {
  const more = subscriptions > channels.length ? ` and ${subscriptions - channels.length} more` : '';
  return [
    user === ''
      ? element('span', { class: 'mono quiet' }, id)
      : [element('b', {}, user), element('small', { class: 'mono' }, id)],
    [address, protocol === 'websocket' ? null : element('small', {}, protocol)],
    node,
    age(seconds),
    waitingBytes === 0 ? '–' : bytes(waitingBytes),
    element('span', { class: 'mono wrap' }, channels.join(' ') + more),
    closer(id, 'Close'),
  ];
}

const closer = (what, text) =>
  element(
    'button',
    { type: 'button', class: 'small', 'data-close': what, 'data-sure': sure === what },
    sure === what ? 'Really?' : text,
  );

function pager(next) {
  const turn = (text, to, off) => element('button', { type: 'button', 'data-turn': to, disabled: off }, text);
  return element(
    'nav',
    { class: 'pager' },
    turn('From the start', '', after === ''),
    turn('Next', next ?? '', next === null),
  );
}

function listen(root) {
  const again = () => connections(root, '').catch(() => {});
  root.onsubmit ??= (event) => event.preventDefault();
  root.oninput ??= ({ target }) => {
    asked[target.name] = target.value.trim();
    after = '';
    sure = '';
    again();
  };
  root.onclick ??= async ({ target, detail }) => {
    const { close, turn } = target.dataset;
    // A double click has not read the question.
    if (close !== undefined && detail > 1) return;
    if (turn !== undefined) after = turn;
    // The second click means it.
    if (close !== undefined && sure === close) said = await closed(close === 'all' ? asked : { c: close });
    sure = close === sure ? '' : (close ?? '');
    if (turn !== undefined || close !== undefined) again();
  };
}

async function closed(filter) {
  try {
    const answer = await call('/v1/connections/close', { ...filter, reason: 'closed by the operator' });
    const silent = answer.unconfirmed.length > 0 ? ` No answer from ${answer.unconfirmed.join(', ')}.` : '';
    return `${plural(answer.closed, 'connection')} closed.${silent}`;
  } catch (refusal) {
    return refusal.message;
  }
}
