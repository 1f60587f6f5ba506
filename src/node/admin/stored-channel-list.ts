/** Lists the durable channels of the cluster with pagination. Each node returns its own next page, and the pages are merged. */
import type { Admin, ResultOf } from '../../api/methods/table.js';
import type { StoredChannelInfo } from '../../core/history/durable/model/status.js';
import type { Mesh } from '../../core/mesh/mesh.js';

interface NodePage {
  /** The node's first channels after the cursor. There is one more than the limit if the page is not its last. */
  readonly replicas: readonly StoredChannelInfo[];
  readonly total: number;
}

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listStoredChannels(mesh: Mesh): Admin['storage.channels'] {
  const request = mesh.cluster.defineRequest<{ after: string; limit: number }, NodePage>(
    { op: 'storage.channels' },
    ({ after, limit }, respond) => {
      const status = mesh.storage.status();
      if (status === null) respond({ replicas: [], total: 0 });
      else mesh.storage.listChannels(after, limit + 1, (replicas) => respond({ replicas, total: status.channels }));
    },
  );
  const isMap = (channel: string): boolean => mesh.maps.ruleOf(channel) !== null;
  return ({ cursor, limit }, done) =>
    request.sendToAll({ after: cursor, limit }, (pages) => done(mergePages(pages, limit, isMap)));
}

/** Lists each channel once. A replica can lag or be incomplete, so the one with the most messages describes it. */
function mergePages(
  pages: ReadonlyMap<string, NodePage | null>,
  limit: number,
  isMap: (channel: string) => boolean,
): ResultOf<'storage.channels'> {
  const found = new Map<string, { best: StoredChannelInfo; replicas: number; name: Buffer }>();
  for (const replica of [...pages.values()].flatMap((page) => page?.replicas ?? [])) {
    const known = found.get(replica.channel) ?? { best: replica, replicas: 0, name: Buffer.from(replica.channel) };
    found.set(replica.channel, known);
    known.replicas++;
    if (replica.messages > known.best.messages) known.best = replica;
  }
  const channels = [...found.values()]
    .sort((a, b) => a.name.compare(b.name))
    .slice(0, limit)
    .map(({ best: { channel, messages, bytes, oldestAgeMs, newestAgeMs }, replicas }) => {
      const seconds = (ms: number | null) => (ms === null ? null : Math.floor(ms / 1000));
      return {
        channel,
        ...(isMap(channel) && { map: true }),
        messages,
        bytes,
        oldestAgeSeconds: seconds(oldestAgeMs),
        newestAgeSeconds: seconds(newestAgeMs),
        replicas,
      };
    });
  return {
    channels,
    nextCursor: found.size > limit ? channels[limit - 1].channel : null,
    matching: Object.fromEntries([...pages].map(([node, page]) => [node, page?.total ?? null])),
  };
}
