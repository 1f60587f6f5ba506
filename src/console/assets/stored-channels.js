/** The paginated tables of stored channels and streams on the Storage page. */
import { call, withQuery } from './api.js';
import { card, element, table } from './dom.js';
import { age, bytes, count } from './format.js';
import { Pager } from './pager.js';

const PAGE = 50;
const COLUMNS = [
  'Channel',
  ['Messages', 'number'],
  ['Size', 'number'],
  ['Oldest', 'number'],
  ['Newest', 'number'],
  ['Replicas', 'number'],
];
const pager = new Pager();

/** Resolves with the card, or with null if the user has turned the page meanwhile. `redraw` loads the page again. */
export async function storedChannels(root, redraw) {
  const { after } = pager;
  const { channels, next, matching } = await call(withQuery('/v1/storage/channels', { after, limit: PAGE }));
  if (after !== pager.after) return null;
  root.onclick ??= ({ target }) => {
    if (pager.turn(target)) redraw().catch(() => {});
  };
  const silent = Object.keys(matching).filter((node) => matching[node] === null);
  return card(
    'Stored channels',
    silent.length === 0 ? null : `Not included: ${silent.join(', ')}`,
    table(COLUMNS, channels.map(cells), 'No channels are stored.'),
    pager.draw(next),
  );
}

function cells({ channel, messages, bytes: size, oldestSeconds, newestSeconds, replicas }) {
  return [
    element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    count(messages),
    bytes(size),
    ...[oldestSeconds, newestSeconds].map((seconds) => (seconds === null ? '–' : age(seconds))),
    count(replicas),
  ];
}
