// @ts-check
/** Merges the channels that have subscribers with the stored channels and the maps in memory, as one paginated list. */
import { call } from './api.js';
import { pageSize } from './pager.js';

/**
 * @typedef {{ channel: string, kind: string, subscribers: number, nodes: number, messages?: number }} Row
 * @typedef {{ channel: string, messages: number, map?: boolean }} StoredChannel
 */

const PAGE = 100;
/** The API cannot filter stored channels, so a search by pattern examines this many for each page. */
const SCANNED = 1000;
const LAST_CHARACTER = '\u{10ffff}';
/** A resumable stream is stored under a name with this prefix. The Storage page lists the streams. */
const STREAM_PREFIX = 'stream ';

/**
 * @param {string} search A prefix, or a pattern with `*`.
 * @param {string} after The cursor of the page.
 * @returns {Promise<{ rows: Row[], nextCursor: string | null, matching: Record<string, number | null> }>}
 */
export async function listChannels(search, after) {
  const filter = search.includes('*') ? { match: search } : { prefix: search };
  const [subscribed, inMemory, stored] = await Promise.all([
    call('channels.list', { ...filter, cursor: after, limit: PAGE }),
    call('map.list', { ...filter, cursor: after, limit: PAGE }),
    listStored(filter.match ?? `${search}*`, after),
  ]);
  /** @type {Map<string, Row>} */
  const byName = new Map();
  for (const { channel, map, messages } of stored.channels)
    byName.set(channel, {
      channel,
      subscribers: 0,
      nodes: 0,
      ...(map ? { kind: 'map' } : { kind: 'durable', messages }),
    });
  for (const { channel } of inMemory.maps) byName.set(channel, { channel, kind: 'map', subscribers: 0, nodes: 0 });
  for (const row of subscribed.channels) byName.set(row.channel, { ...byName.get(row.channel), ...row });
  // The merged list is complete only up to the earliest of the cursors.
  const [nextCursor = null] = [subscribed, inMemory, stored].flatMap((page) => page.nextCursor ?? []).sort();
  const rows = [...byName.values()]
    .filter(({ channel }) => nextCursor === null || channel <= nextCursor)
    .sort((a, b) => (a.channel < b.channel ? -1 : 1));
  const size = pageSize(PAGE);
  return {
    rows: rows.slice(0, size),
    nextCursor: rows.length > size ? rows[size - 1].channel : nextCursor,
    matching: subscribed.matching,
  };
}

/**
 * @param {string} pattern
 * @param {string} after
 */
async function listStored(pattern, after) {
  const parts = pattern.split('*');
  const [prefix] = parts;
  const limit = pattern === `${prefix}*` ? PAGE : SCANNED;
  /** @type {{ channels: StoredChannel[], nextCursor: string | null }} */
  const page = await call('storage.channels', { cursor: after || cursorBefore(prefix), limit });
  const expression = new RegExp(`^${parts.map((part) => part.replace(/\W/g, '\\$&')).join('.*')}$`);
  const next = page.nextCursor?.startsWith(STREAM_PREFIX) ? STREAM_PREFIX + LAST_CHARACTER : page.nextCursor;
  return {
    channels: page.channels.filter(({ channel }) => !channel.startsWith(STREAM_PREFIX) && expression.test(channel)),
    nextCursor: next?.startsWith(prefix) ? next : null,
  };
}

/**
 * Returns a cursor that directly precedes the prefix. The prefix itself would skip a channel with exactly that name.
 * @param {string} prefix
 */
function cursorBefore(prefix) {
  const characters = [...prefix];
  const last = characters.pop()?.codePointAt(0);
  return last ? characters.join('') + String.fromCodePoint(last - 1) + LAST_CHARACTER : '';
}
