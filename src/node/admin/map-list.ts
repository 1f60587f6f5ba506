/** Lists the maps in memory. Each node returns its own first page, and the pages are merged. */
import type { Admin } from '../../api/methods/table.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { type ChannelPage, type ChannelQuery, listLocalChannels } from './channel-list.js';

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listMaps(mesh: Mesh): Admin['map.list'] {
  const request = mesh.cluster.defineRequest<ChannelQuery, ChannelPage>({ op: 'maps.list' }, (query, reply) =>
    listLocalChannels(mesh.maps.sizes(), query, reply),
  );
  return ({ cursor, ...query }, done) =>
    request.sendToAll({ ...query, after: cursor }, (responses) => {
      const pages = [...responses.values()];
      const sizes = new Map(pages.flatMap((page) => page?.rows ?? []));
      const names = [...sizes.keys()].sort().slice(0, query.limit);
      const hasMore = sizes.size > names.length || pages.some((page) => page?.more);
      done({
        maps: names.map((channel) => ({ channel, bytes: sizes.get(channel)! })),
        nextCursor: hasMore ? names.at(-1)! : null,
        matching: Object.fromEntries([...responses].map(([nodeId, page]) => [nodeId, page?.matching ?? null])),
      });
    });
}
