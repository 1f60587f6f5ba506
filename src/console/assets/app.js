/**
 * The console's entry point. Routes between pages and polls the cluster every two seconds while the tab is visible. If
 * the node stops responding, the page shows a warning, keeps the last data and retries.
 */
import { call } from './api.js';
import { channels } from './channels.js';
import { connections } from './connections.js';
import { consumers } from './consumers.js';
import { byId, draw, element } from './dom.js';
import { events } from './events.js';
import { time } from './format.js';
import { live } from './live.js';
import { lua } from './lua.js';
import { nodes } from './nodes.js';
import { overview } from './overview.js';
import { refusals } from './refusals.js';
import { storage } from './storage.js';
import { mesh, POLL_INTERVAL_MS, poll } from './store.js';
import { trace } from './trace.js';

/**
 * Each function renders its page after every poll. The third argument is true if the user has just navigated to the
 * page.
 */
const PAGES = {
  overview,
  nodes,
  channels,
  connections,
  lua,
  refusals,
  trace,
  events,
  live,
  storage,
  consumers,
};
const NAMES = Object.keys(PAGES);

let node = '';
let lostAt = null;
let timer;
/** True from a navigation until its first render. A page applies the argument of its link only in that render. */
let hasNavigated = true;

/** Splits a hash such as `#channels/user%3A1001` into the page name and its argument. */
function currentRoute() {
  const [name, ...rest] = location.hash.slice(1).split('/');
  return { name: NAMES.includes(name) ? name : 'overview', what: decoded(rest.join('/')) };
}

/** Tolerates an unescaped "%" in a URL that was typed by hand. */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Sets the document title, which identifies the page in tabs, bookmarks and screen readers. */
function updateTitle() {
  const page = document.querySelector('nav [aria-current]').firstChild.data;
  document.title = [page, ...(node === '' ? [] : [node]), 'lumesh'].join(' · ');
}

function selectPage() {
  const { name } = currentRoute();
  for (const page of NAMES) byId(page).hidden = page !== name;
  for (const link of document.querySelectorAll('nav a')) {
    const isHere = link.hash === `#${name}`;
    if (isHere) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
    if (isHere) link.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }
  updateTitle();
}

async function refresh() {
  clearTimeout(timer);
  if (!document.hidden) {
    try {
      // After an outage, the node may be running a different version.
      if (node === '' || lostAt !== null) await loadNodeInfo();
      await poll();
      const { name, what } = currentRoute();
      const isNew = hasNavigated;
      hasNavigated = false;
      await PAGES[name](byId(name), what, isNew);
      clearError();
    } catch (error) {
      showError(error);
      // Stop polling, or the browser would prompt for credentials on every poll.
      if (error.status === 401) return;
    }
  }
  clearTimeout(timer);
  timer = setTimeout(refresh, POLL_INTERVAL_MS);
}

async function loadNodeInfo() {
  const { node: name, nodes = [], version } = await call('version');
  node = name;
  byId('node').textContent = nodes.length > 1 ? `${name} (${nodes.length} nodes)` : name;
  byId('version').textContent = version;
  updateTitle();
}

function clearError() {
  lostAt = null;
  byId('trouble').hidden = true;
  document.body.classList.remove('stale');
}

function showError(error) {
  const box = byId('trouble');
  box.hidden = false;
  if (error.status !== 0)
    return draw(
      box,
      error.status === 401 ? 'Your login is no longer valid. Reload the page to log in again.' : error.message,
    );
  lostAt ??= new Date();
  document.body.classList.add('stale');
  const others = mesh.living.filter(({ self, api }) => !self && api !== '');
  draw(
    box,
    `${node || 'The node'} has not responded since ${time(lostAt)}. The data below is out of date and will refresh when the node is back.`,
    ...others.map(({ node: nodeId, api }) =>
      element('a', { href: `//${api}/${location.hash}` }, `Switch to ${nodeId}`),
    ),
  );
}

/** Handles keyboard shortcuts: the key next to a page's name selects it, and "/" focuses the page's first input. */
function onKeyDown(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input, select, textarea')) {
    if (event.key === 'Escape') event.target.blur();
    return;
  }
  for (const key of document.querySelectorAll('nav kbd')) if (key.textContent === event.key) key.parentElement.click();
  if (event.key !== '/') return;
  event.preventDefault();
  byId(currentRoute().name).querySelector('input')?.focus();
}

addEventListener('hashchange', () => {
  hasNavigated = true;
  selectPage();
  scrollTo(0, 0);
  refresh();
});
addEventListener('keydown', onKeyDown);
document.addEventListener('visibilitychange', () => document.hidden || refresh());
selectPage();
refresh();
