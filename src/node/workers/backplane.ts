/**
 * Makes the API respond for the whole machine when several workers share its port (`--workers`). One scrape has the
 * metrics of all workers, member lists and routes come from the primary worker, and the machine is ready only if every
 * worker is.
 */
import type { Backplane, ChannelReport, NodeReport } from '../../api/backplane.js';
import { mergeMetrics } from '../../observability/merge-metrics.js';
import type { Sibling, WorkerGroup } from './worker-group.js';

/** Wraps this worker's backplane so that it responds for all workers. */
export function aggregateWorkers(backplane: Backplane, siblings: WorkerGroup): Backplane {
  const nodes = (gone: boolean) => new Promise<readonly NodeReport[]>((resolve) => backplane.nodes(gone, resolve));
  const channel = (name: string) => new Promise<ChannelReport>((resolve) => backplane.channel(name, resolve));
  siblings.onRequest('metrics', () => backplane.metrics());
  siblings.onRequest('nodes', (gone) => nodes(gone as boolean));
  siblings.onRequest('channel', (name) => channel(name as string));
  // The result is wrapped, because null means that the primary worker did not respond.
  const forget = (nodeId: string) =>
    new Promise<{ problem: string | null }>((resolve) =>
      backplane.forgetStorageNode(nodeId, (problem) => resolve({ problem })),
    );
  siblings.onRequest('forget', (nodeId) => forget(nodeId as string));

  /**
   * Forwards a request to the primary worker. Handles it locally if this is the primary or the primary does not
   * respond.
   */
  const fromPrimary = async <T>(op: string, body: unknown, local: () => Promise<T>): Promise<T> => {
    const primary = siblings.primary();
    return ((primary && (await siblings.request(primary.key, op, body))) as T | null) ?? local();
  };
  return {
    ...backplane,
    machine: () => ({
      name: siblings.machine || backplane.nodeId,
      nodes: siblings.nodeIds(),
      reasons: siblings.reasons(),
    }),
    nodes(gone, done) {
      void fromPrimary('nodes', gone, () => nodes(gone)).then((reports) => {
        const localIds = new Set([backplane.nodeId, ...siblings.nodeIds()]);
        done(reports.map((report) => ({ ...report, self: localIds.has(report.nodeId) })));
      });
    },
    channel: (name, done) => void fromPrimary('channel', name, () => channel(name)).then(done),
    // One worker collects all requests, so that they take effect together.
    forgetStorageNode: (nodeId, done) =>
      void fromPrimary('forget', nodeId, () => forget(nodeId)).then(({ problem }) => done(problem)),
    async metrics() {
      const request = async ({ key, nodeId }: Sibling) =>
        [nodeId, await siblings.request(key, 'metrics', null)] as const;
      const others = await Promise.all(siblings.others().map(request));
      const texts = others.filter((one): one is readonly [string, string] => typeof one[1] === 'string');
      return mergeMetrics([[backplane.nodeId, await backplane.metrics()], ...texts]);
    },
  };
}
