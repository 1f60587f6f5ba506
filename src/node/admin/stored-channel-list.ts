/** Lists the durable channels of the cluster with pagination. Each node returns its own next page, and the pages are merged. */
import type { Admin } from '../../api/admin/methods.js';
import type { StoredChannelList } from '../../api/admin/storage.js';
import { STORAGE_ADMIN } from '../../core/features.js';
import type { StoredChannelInfo } from '../../core/history/durable/status.js';
import type { Mesh } from '../../core/mesh/mesh.js';
import { requestAll } from '../../core/mesh/scatter-gather.js';
import { readAnswer } from '../../core/peers/json-requests.js';

const REQUEST = 'storage.channels';

interface NodePage {
  /** The node's first channels after the cursor. There is one more than the limit if the page is not its last. */
  readonly replicas: readonly StoredChannelInfo[];
  readonly total: number;
}

/** Registers this node's request handler and returns a function that queries all nodes. */
export function listStoredChannels(mesh: Mesh): Admin['storage.channels'] {
  mesh.handle(REQUEST, (body, reply) => {
    const { after, limit } = JSON.parse(Buffer.from(body).toString());
    const send = (page: NodePage): void => reply(true, Buffer.from(JSON.stringify(page)));
    const status = mesh.storageStatus();
    if (status === null) send({ replicas: [], total: 0 });
    else mesh.listStoredChannels(after, limit + 1, (replicas) => send({ replicas, total: status.channels }));
  });
  return (query, done) => {
    const nodes = [mesh.nodeId, ...mesh.members().map(({ nodeId }) => nodeId)].sort();
    const outdated = mesh.membersLacking(STORAGE_ADMIN);
    const queried = nodes.filter((node) => node === mesh.nodeId || !outdated.includes(node));
    requestAll(
      mesh,
      REQUEST,
      Buffer.from(JSON.stringify(query)),
      (outcomes) => {
        const pageOf = (node: string) =>
          outcomes.has(node) ? (readAnswer(outcomes.get(node)!) as NodePage | null) : null;
        done(mergePages(new Map(nodes.map((node) => [node, pageOf(node)])), query.limit));
      },
      queried,
    );
  };
}

/** Lists each channel once. A replica can lag or be incomplete, so the one with the most messages describes it. */
function mergePages(pages: ReadonlyMap<string, NodePage | null>, limit: number): StoredChannelList {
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
        messages,
        bytes,
        oldestSeconds: seconds(oldestAgeMs),
        newestSeconds: seconds(newestAgeMs),
        replicas,
      };
    });
  return {
    channels,
    next: found.size > limit ? channels[limit - 1].channel : null,
    matching: Object.fromEntries([...pages].map(([node, page]) => [node, page?.total ?? null])),
  };
}
