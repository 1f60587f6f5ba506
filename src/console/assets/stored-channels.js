/** The paginated tables of stored channels and streams on the Storage page. */
import { call } from './api.js';
import { card, element, table } from './dom.js';
import { age, bytes, count, plural } from './format.js';
import { Pager, pageSize } from './pager.js';

const PAGE = 50;
const COLUMNS = [
  'Channel',
  ['Messages', 'number'],
  ['Size', 'number'],
  ['Oldest', 'number'],
  ['Newest', 'number'],
  ['Replicas', 'number'],
];
const STREAM_COLUMNS = [
  'Stream',
  ['Writes', 'number'],
  ['Size', 'number'],
  ['Created', 'number'],
  ['Last write', 'number'],
  ['Replicas', 'number'],
];
/** A stream is stored as a channel whose name has this prefix. All such names sort before `AFTER_STREAMS`. */
const STREAM_PREFIX = 'stream ';
const AFTER_STREAMS = 'stream \u{10ffff}';
const pager = new Pager();
const streamPager = new Pager();

const isStream = (name) => name?.startsWith(STREAM_PREFIX) ?? false;
const list = (after) => call('storage.channels', { cursor: after, limit: pageSize(PAGE) });

/** Resolves with the cards, or with null if the user has turned a page meanwhile. `redraw` loads the page again. */
export async function storedChannels(root, redraw) {
  const [after, streamsAfter] = [pager.after, streamPager.after];
  const [{ channels, nextCursor: next, matching }, streamPage] = await Promise.all([
    list(after),
    list(streamsAfter || STREAM_PREFIX),
  ]);
  if (after !== pager.after || streamsAfter !== streamPager.after) return null;
  root.onclick ??= ({ target }) => {
    if ((target.closest('.streams') ? streamPager : pager).turn(target)) redraw().catch(() => {});
  };
  const silent = Object.keys(matching).filter((node) => matching[node] === null);
  const rows = channels.filter(({ channel }) => !isStream(channel)).map(cells);
  return [
    card(
      'Stored channels',
      silent.length === 0 ? null : `Not included: ${silent.join(', ')}`,
      table(COLUMNS, rows, next === null ? 'No channels are stored.' : 'No channels on this page.'),
      pager.draw(isStream(next) ? AFTER_STREAMS : next),
    ),
    streamsCard(streamPage),
  ];
}

/** Returns null if there are no streams. A deleted stream leaves an empty channel for a while, which is not shown. */
function streamsCard({ channels, nextCursor: next }) {
  const rows = channels.filter(({ channel, messages }) => isStream(channel) && messages > 0).map(cells);
  const pages = streamPager.draw(isStream(next) ? next : null);
  if (rows.length === 0 && pages === null) return null;
  const streams = card('Streams', null, table(STREAM_COLUMNS, rows, 'No streams on this page.'), pages);
  streams.classList.add('streams');
  return streams;
}

function cells({ channel, map, messages, bytes: size, oldestAgeSeconds, newestAgeSeconds, replicas }) {
  return [
    isStream(channel)
      ? element('span', { class: 'mono' }, channel.slice(STREAM_PREFIX.length))
      : element('a', { href: `#channels/${encodeURIComponent(channel)}`, class: 'mono' }, channel),
    map
      ? element('span', {}, 'Map', element('small', {}, plural(messages, 'log entry', 'log entries')))
      : count(messages),
    bytes(size),
    ...[oldestAgeSeconds, newestAgeSeconds].map((seconds) => (seconds === null ? '–' : age(seconds))),
    count(replicas),
  ];
}
