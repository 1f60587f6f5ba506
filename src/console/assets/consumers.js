/** The Consumers page: the worker pools and the devices that use named consumers, with their lag. */
import { call } from './api.js';
import { card, draw, element, filterForm, prose, table } from './dom.js';
import { failuresCard, retryClicked } from './failed-jobs.js';
import { age, count, plural } from './format.js';
import { Pager } from './pager.js';
import { shorten, toggleList } from './short-list.js';

/** The rows of one page are sorted in the browser, so a page is as large as the API allows. */
const PAGE = 1000;
/** A page of the API can be empty although more follow, because one request scans a limited number of channels. */
const MAX_REQUESTS = 10;
const FIELDS = { channel: 'Channel', user: 'User' };

const mono = (text) => element('span', { class: 'mono' }, text);
const flagged = (isBad, text) => element('span', { class: isBad ? 'bad-text' : null }, text);
const column = (title, key, render, kind = 'number') => ({ title, key, render, kind });

const NAME_COLUMNS = [
  column(
    'Channel',
    'channel',
    ({ channel }) => element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    null,
  ),
  column('Consumer', 'consumer', ({ consumer }) => mono(consumer), null),
];
const LAG_COLUMNS = [
  column('Lag', 'lag', ({ lag }) => count(lag)),
  column('Oldest', 'oldestAgeSeconds', ({ lag, oldestAgeSeconds }) => (lag === 0 ? '–' : age(oldestAgeSeconds))),
  column('Missed', 'missed', ({ missed }) => flagged(missed > 0, count(missed))),
];
const LAST_COLUMNS = [
  column('Idle', 'idleSeconds', ({ idleSeconds }) => age(idleSeconds)),
  column('Position', 'position', ({ position }) => mono(position), null),
];

const section = (fields) => ({ ...fields, pager: new Pager(), sortKey: 'lag', isDescending: true });
const SECTIONS = {
  pull: section({
    title: 'Worker pools',
    about: 'Backends that pull jobs',
    columns: [
      ...NAME_COLUMNS,
      ...LAG_COLUMNS,
      column('Pending', 'pending', ({ pending }) => count(pending)),
      column('Delayed', 'delayed', ({ delayed }) => count(delayed)),
      column('Failures', 'failures', ({ failures }) => count(failures)),
      ...LAST_COLUMNS,
    ],
  }),
  subscription: section({
    title: 'Devices',
    about: 'Clients and backends that subscribe',
    columns: [
      ...NAME_COLUMNS,
      column('User', 'user', ({ user }) => element('span', { class: 'wrap' }, user || '–'), null),
      ...LAG_COLUMNS,
      ...LAST_COLUMNS,
    ],
  }),
};
const filters = { channel: '', user: '' };
/** Increases with each change by the user, so that a response to an older query is discarded. */
let revision = 0;

export async function consumers(root) {
  listen(root);
  const started = revision;
  const pages = await Promise.all(Object.entries(SECTIONS).map(([type, { pager }]) => load(type, pager.after)));
  if (started !== revision) return;
  const problems = poolProblems(pages[0].consumers);
  draw(
    root,
    element('h1', {}, 'Consumers'),
    filterForm(FIELDS, filters),
    problems.length === 0
      ? null
      : element(
          'p',
          { class: 'health warn', role: 'status' },
          problems.map((line) => element('span', {}, prose(line))),
        ),
    sectionCard('pull', pages[0]),
    failuresCard(pages[0].consumers),
    sectionCard('subscription', pages[1]),
  );
}

async function load(type, cursor) {
  const params = { type, channel: filters.channel, ...(filters.user === '' ? {} : { user: filters.user }) };
  const page = { consumers: [], nextCursor: cursor, unconfirmed: [] };
  for (let i = 0; i < MAX_REQUESTS && page.nextCursor !== null && page.consumers.length < PAGE; i++) {
    const next = await call('consumers.list', {
      ...params,
      cursor: page.nextCursor,
      limit: PAGE - page.consumers.length,
    });
    Object.assign(page, next, { consumers: [...page.consumers, ...next.consumers] });
  }
  return page;
}

/** Returns the first page of worker pools, for the summaries on other pages. */
export const listPools = () => call('consumers.list', { type: 'pull', limit: PAGE }).then((page) => page.consumers);

export const poolProblems = (pools) => [...blockedPools(pools), ...waitingDeadLetters(pools)];

/** Returns one sentence for all pools, because one outage of a backend can affect hundreds of them. */
function waitingDeadLetters(pools) {
  const failed = pools.filter(({ deadLetters }) => deadLetters > 0);
  if (failed.length === 0) return [];
  const total = failed.reduce((sum, { deadLetters }) => sum + deadLetters, 0);
  const [{ consumer, channel }] = failed;
  const subject = failed.length === 1 ? `The pool ${consumer} on ${channel} has` : `${count(failed.length)} pools have`;
  return [`${subject} ${plural(total, 'dead letter')}; see Failed jobs on the Consumers page.`];
}

/** Returns one sentence for each pool that a limit is holding back. */
function blockedPools(pools) {
  return pools.flatMap(({ channel, consumer, blockedBy, pending, delayed }) => {
    if (!blockedBy) return [];
    const cause =
      blockedBy === 'maxDelayed'
        ? `${plural(delayed, 'job is', 'jobs are')} waiting for a retry`
        : `its workers hold ${plural(pending, 'unacknowledged job')}`;
    return `The pool ${consumer} on ${channel} gets no new jobs, because ${cause} (\`consumers.${blockedBy}\`).`;
  });
}

function sectionCard(type, { consumers, nextCursor, unconfirmed }) {
  const { title, about, columns, pager, sortKey, isDescending } = SECTIONS[type];
  const isOnlyPage = pager.after === '' && nextCursor === null;
  const compare = (a, b) => (a[sortKey] < b[sortKey] ? -1 : a[sortKey] > b[sortKey] ? 1 : 0);
  const sorted = consumers.toSorted((a, b) => (isDescending ? compare(b, a) : compare(a, b)));
  const { rows, more } = shorten(type, sorted);
  const heads = columns.map(({ title, key, kind }) => [
    title,
    kind,
    { key, order: key !== sortKey ? 'none' : isDescending ? 'descending' : 'ascending' },
  ]);
  const isFiltered = filters.channel + filters.user !== '';
  const empty = !isOnlyPage ? 'No consumers on this page.' : isFiltered ? 'No matching consumers.' : 'There are none.';
  const aside =
    unconfirmed.length > 0 ? `Not included: ${unconfirmed.join(', ')}` : isOnlyPage ? about : 'Sorted within this page';
  const created = card(
    title,
    aside,
    table(
      heads,
      rows.map((row) => columns.map(({ render }) => render(row))),
      empty,
    ),
    more,
    pager.draw(nextCursor),
  );
  created.dataset.type = type;
  return created;
}

function listen(root) {
  const refresh = () => {
    revision++;
    consumers(root).catch(() => {});
  };
  root.onsubmit ??= (event) => event.preventDefault();
  root.oninput ??= ({ target }) => {
    filters[target.name] = target.value.trim();
    for (const { pager } of Object.values(SECTIONS)) pager.reset();
    refresh();
  };
  root.onclick ??= ({ target }) => {
    if (target.dataset.retry !== undefined) return void retryClicked(target, refresh);
    if (toggleList(target)) return refresh();
    const clicked = SECTIONS[target.closest('[data-type]')?.dataset.type];
    const { sort } = target.dataset;
    if (clicked === undefined || (sort === undefined && !clicked.pager.turn(target))) return;
    if (sort !== undefined) {
      const isNumber = clicked.columns.some(({ key, kind }) => key === sort && kind === 'number');
      clicked.isDescending = sort === clicked.sortKey ? !clicked.isDescending : isNumber;
      clicked.sortKey = sort;
    }
    refresh();
  };
}
