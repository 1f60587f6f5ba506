/**
 * Lists the channels of the cluster with pagination. Each node returns its own first page, and the pages are merged.
 */

import type { Admin, ResultOf } from '../../api/methods/table.js';
import { isPatternName, patternName, patternOf } from '../../core/channels/pattern.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import type { RetainedList } from './retained-list.js';
import { TopK } from './top-k.js';

type Row = readonly [channel: string, subscribers: number];

export interface ChannelQuery {
  readonly prefix: string;
  readonly match: string;
  readonly after: string;
  readonly limit: number;
}

export interface ChannelPage {
  readonly rows: readonly Row[];
  /** Number of channels on this node that match the query, across all pages. */
  readonly matching: number;
  readonly more: boolean;
}

const byName = ([a]: Row, [b]: Row): number => (a < b ? -1 : a > b ? 1 : 0);

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listChannels(mesh: Mesh, listRetained: RetainedList): Admin['channels.list'] {
  const listSubscribed = listSubscribedChannels(mesh);
  return ({ withRetained, cursor, ...filter }, done) => {
    const query = { ...filter, after: cursor };
    if (!withRetained) return listSubscribed(query, done);
    listRetained({ ...query, of: 'channels' }, ({ items, ...page }) => {
      const channels = items.map(({ name, ...item }) => ({
        channel: name,
        kind: mesh.rules.kindOf(name),
        ...item,
        forwardsTo: mesh.rules.historyRule(name)?.forward?.map(({ to }) => to),
      }));
      done({ channels, ...page });
    });
  };
}

function listSubscribedChannels(
  mesh: Mesh,
): (query: ChannelQuery, done: (page: ResultOf<'channels.list'>) => void) => void {
  const request = mesh.cluster.defineRequest<ChannelQuery, ChannelPage>({ op: 'channels' }, (query, reply) =>
    listLocalChannels(mesh.subscriptions.subscriberCounts(), query, reply),
  );
  return (query, done) =>
    request.sendToAll(query, (responses) => {
      const page = new TopK<Row>(query.limit, byName);
      const nodesOf = new Map<string, number>();
      const sums = new Map<string, number>();
      for (const response of responses.values()) {
        for (const [channel, subscribers] of response?.rows ?? []) {
          nodesOf.set(channel, (nodesOf.get(channel) ?? 0) + 1);
          sums.set(channel, (sums.get(channel) ?? 0) + subscribers);
        }
      }
      for (const row of sums) page.offer(row);
      const channels = page.items().map(([channel, subscribers]) => ({
        channel,
        subscribers,
        nodes: nodesOf.get(channel) as number,
        kind: mesh.rules.kindOf(channel),
      }));
      const more = page.truncated || [...responses.values()].some((response) => response?.more);
      done({
        channels,
        nextCursor: more ? (channels.at(-1)?.channel ?? null) : null,
        matching: Object.fromEntries([...responses].map(([nodeId, response]) => [nodeId, response?.matching ?? null])),
      });
    });
}

/** Computes one node's page of matching channels after the query's cursor. */
export function listLocalChannels(
  subscriberCounts: Iterable<Row>,
  { prefix, match, after, limit }: ChannelQuery,
  reply: (response: ChannelPage) => void,
): void {
  const pattern = match === '' ? null : patternOf(patternName(match));
  const page = new TopK<Row>(limit, byName);
  let matching = 0;
  const visit = (row: Row): void => {
    const [name, subscribers] = row;
    if (subscribers === 0 || isPatternName(name) || !name.startsWith(prefix)) return;
    if (pattern !== null && !pattern.matches(name)) return;
    matching++;
    if (name > after) page.offer(row);
  };
  forEachBatched(subscriberCounts, visit, () => reply({ rows: page.items(), matching, more: page.truncated }));
}
