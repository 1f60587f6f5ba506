/**
 * The console's beginning: which page is shown, and a look at the mesh every two seconds, as long as somebody looks. When the node
 * does not answer, the page says since when, keeps what it has, and goes on by itself.
 */
import { call } from './api.js';
import { channels } from './channels.js';
import { connections } from './connections.js';
import { byId, draw, element } from './dom.js';
import { drops } from './drops.js';
import { events } from './events.js';
import { time } from './format.js';
import { live } from './live.js';
import { lua } from './lua.js';
import { nodes } from './nodes.js';
import { overview } from './overview.js';
import { queues } from './queues.js';
import { EVERY_MS, look, mesh } from './store.js';

/** Each fills its own part of the page at every look; the third argument is true when somebody has just come to it. */
const PAGES = { overview, nodes, channels, connections, queues, lua, drops, events, live };
const NAMES = Object.keys(PAGES);

let node = '';
let lostAt = null;
let timer;
/** The address whose page was shown last: coming back to a page is not staying there. */
let shown = null;

/** `#channels/user%3A1001` → the page, and what of it. */
function place() {
  const [name, ...rest] = location.hash.slice(1).split('/');
  return { name: NAMES.includes(name) ? name : 'overview', what: decoded(rest.join('/')) };
}

/** Who types an address by hand may write a "%" as it is. */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Tabs, bookmarks and screen readers tell pages by it. */
function entitle() {
  const page = document.querySelector('nav [aria-current]').firstChild.data;
  document.title = [page, ...(node === '' ? [] : [node]), 'lumesh'].join(' · ');
}

function turn() {
  const { name } = place();
  for (const page of NAMES) byId(page).hidden = page !== name;
  for (const link of document.querySelectorAll('nav a')) {
    const isHere = link.hash === `#${name}`;
    if (isHere) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
    if (isHere) link.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  }
  entitle();
}

async function show() {
  clearTimeout(timer);
  if (!document.hidden) {
    try {
      // After a while it may be back as a newer version.
      if (node === '' || lostAt !== null) await introduce();
      await look();
      const { hash } = location;
      const { name, what } = place();
      await PAGES[name](byId(name), what, hash !== shown);
      if (hash === location.hash) shown = hash;
      found();
    } catch (error) {
      lost(error);
      // At each further look the browser would ask for a login.
      if (error.status === 401) return;
    }
  }
  clearTimeout(timer);
  timer = setTimeout(show, EVERY_MS);
}

async function introduce() {
  const { node: name, nodes = [], version } = await call('/v1/version');
  node = name;
  byId('node').textContent = nodes.length > 1 ? `${name} (${nodes.length} nodes)` : name;
  byId('version').textContent = version;
  entitle();
}

function found() {
  lostAt = null;
  byId('trouble').hidden = true;
  document.body.classList.remove('stale');
}

function lost(error) {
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
    `${node || 'The node'} does not answer since ${time(lostAt)}. What you see is from before; it goes on by itself when the node is back.`,
    ...others.map(({ nodeId, api }) => element('a', { href: `//${api}/${location.hash}` }, `look from ${nodeId}`)),
  );
}

/** Digits turn to a page, the slash to the first field of it. */
function pressed(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input, textarea')) {
    if (event.key === 'Escape') event.target.blur();
    return;
  }
  document.querySelectorAll('nav a')[Number(event.key) - 1]?.click();
  if (event.key !== '/') return;
  event.preventDefault();
  byId(place().name).querySelector('input')?.focus();
}

addEventListener('hashchange', () => {
  turn();
  scrollTo(0, 0);
  show();
});
addEventListener('keydown', pressed);
document.addEventListener('visibilitychange', () => document.hidden || show());
turn();
show();
