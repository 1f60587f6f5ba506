/** The Consumers page: the position, lag and pending messages of each named consumer. */
import { call } from './api.js';
import { card, draw, element, table } from './dom.js';
import { age, count } from './format.js';
import { Pager } from './pager.js';

const PAGE = 50;
const COLUMNS = [
  'Channel',
  'Consumer',
  'User',
  'Type',
  'Position',
  ['Lag', 'number'],
  ['Pending', 'number'],
  ['Idle', 'number'],
];
const pager = new Pager();

export async function consumers(root) {
  const { after } = pager;
  const page = await call('consumers.list', { cursor: after, limit: PAGE });
  if (after !== pager.after) return;
  root.onclick ??= ({ target }) => {
    if (pager.turn(target)) consumers(root).catch(() => {});
  };
  const isOnlyPage = after === '' && page.nextCursor === null;
  draw(
    root,
    element('h1', {}, 'Consumers'),
    card(
      'Named consumers',
      page.unconfirmed.length === 0
        ? 'The lag is the number of retained messages that are not acknowledged'
        : `Not included: ${page.unconfirmed.join(', ')}`,
      table(COLUMNS, page.consumers.map(cells), isOnlyPage ? 'There are no consumers.' : 'No consumers on this page.'),
      pager.draw(page.nextCursor),
    ),
  );
}

function cells({ channel, consumer, user, type, position, lag, pending, idleSeconds }) {
  return [
    element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    element('span', { class: 'mono' }, consumer),
    user === '' ? '–' : user,
    type,
    element('span', { class: 'mono' }, position),
    count(lag),
    type === 'pull' ? count(pending) : '–',
    age(idleSeconds),
  ];
}
