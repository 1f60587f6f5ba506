/** The page of refused client requests and of dropped messages and connections, with their reasons. */
import { call } from './api.js';
import { card, draw, element, filterForm, table } from './dom.js';
import { dropCards } from './drops.js';
import { count, time } from './format.js';
import { channelLink, traceLink } from './links.js';

const MAX_REFUSALS = 200;
const filters = { user: '', channel: '' };

const ACTIONS = { token: 'Token', connect: 'Connection', subscribe: 'Subscribe', publish: 'Publish' };
const MEANINGS = {
  missing: 'The client sent no token.',
  invalid: 'The token is malformed, or its signature, issuer or audience is wrong.',
  expired: 'The token has expired or is not valid yet. This is routine if the client then renews it.',
  mismatch: 'The token is for another user, connection or channel.',
  revoked: 'The user’s tokens were revoked.',
  keys_unavailable: 'The signing keys could not be fetched.',
  unauthenticated: 'The client has not logged in.',
  rule: 'The listener’s settings do not allow the request.',
  signature: 'The Pusher signature from your backend is missing or wrong.',
  script: 'Your script, or the backend that it calls, refused the request.',
  origin: 'The web page’s origin is not allowed.',
  bad_request: 'The request is malformed, or its path is unknown.',
  rate_limit: 'The client exceeded a rate limit.',
  limit: 'A limit on connections or subscriptions was reached.',
  unavailable: 'The cluster could not complete the request.',
};

export async function refusals(root) {
  root.onsubmit ??= (event) => event.preventDefault();
  root.oninput ??= ({ target }) => {
    filters[target.name] = target.value.trim();
    refusals(root).catch(() => {});
  };
  const query = { ...filters };
  const list = await call('refusals.list', { ...query, limit: MAX_REFUSALS });
  const [unexpectedDrops, routineDrops] = await dropCards();
  if (query.user !== filters.user || query.channel !== filters.channel) return;
  const empty =
    filters.user === ''
      ? 'No matching refusals.'
      : 'No matching refusals. A token that is missing or has a wrong signature is listed without a user.';
  draw(
    root,
    element('h1', {}, 'Refusals and drops'),
    unexpectedDrops,
    card('Refused client requests', 'Since each node started', refusalTotals(list.totals)),
    filterForm({ user: 'User', channel: 'Channel' }, filters),
    card(
      'Recent refusals',
      list.unconfirmed.length > 0 ? `No data from ${list.unconfirmed.join(', ')}` : 'Newest first',
      refusalTable(list.refusals, empty),
    ),
    routineDrops,
  );
}

const kindOf = ({ action, reason }) => [
  element('b', {}, ACTIONS[action] ?? action),
  element('small', {}, reason.replaceAll('_', ' ')),
];

export function refusalTable(list, empty) {
  const rows = list.map((refusal) => {
    const { at, node, user, address, channel, text, occurrences } = refusal;
    return [
      [element('time', { datetime: at, title: at }, time(at)), element('small', {}, node)],
      kindOf(refusal),
      [user === '' ? null : traceLink('user', user, user), element('small', {}, address)],
      channel === '' ? '–' : channelLink(channel),
      element('span', { class: 'wrap' }, text),
      count(occurrences),
    ];
  });
  return table(['Time', 'Refused', 'User', 'Channel', 'Explanation', ['Times', 'number']], rows, empty);
}

function refusalTotals(totals) {
  const rows = totals.map((total) => [
    kindOf(total),
    count(total.count),
    element('span', { class: 'wrap' }, MEANINGS[total.reason] ?? ''),
  ]);
  return table(['Refused', ['Count', 'number'], 'Meaning'], rows, 'No client has been refused.');
}
