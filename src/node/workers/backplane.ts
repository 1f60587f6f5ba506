/**
 * Makes the API respond for the whole machine when several workers share its port (`--workers`). One scrape has the
 * metrics of all workers, member lists and routes come from the primary worker, and the machine is ready only if every
 * worker is.
 */
import type { Backplane, ChannelReport, NodeReport } from '../../api/backplane.js';
import { mergeMetrics } from '../../observability/merge-metrics.js';
import type { Sibling, WorkerGroup } from './worker-group.js';

/** Wraps this worker's backplane so that it responds for all workers. */
export function aggregateWorkers(own: Backplane, siblings: WorkerGroup): Backplane {
  const nodes = (gone: boolean) => new Promise<readonly NodeReport[]>((resolve) => own.nodes(gone, resolve));
  const channel = (name: string) => new Promise<ChannelReport>((resolve) => own.channel(name, resolve));
  siblings.onAsked('metrics', () => own.metrics());
  siblings.onAsked('nodes', (gone) => nodes(gone as boolean));
  siblings.onAsked('channel', (name) => channel(name as string));

  /**
   * Forwards a request to the primary worker. Handles it locally if this is the primary or the primary does not
   * respond.
   */
  const spoken = async <T>(op: string, body: unknown, answer: () => Promise<T>): Promise<T> => {
    const speaker = siblings.primary();
    return ((speaker && (await siblings.ask(speaker.key, op, body))) as T | null) ?? answer();
  };
  return {
    ...own,
    machine: () => ({
      name: siblings.machine || own.nodeId,
      nodes: siblings.nodeIds(),
      reasons: siblings.reasons(),
    }),
    nodes(gone, done) {
      void spoken('nodes', gone, () => nodes(gone)).then((reports) => {
        const here = new Set([own.nodeId, ...siblings.nodeIds()]);
        done(reports.map((report) => ({ ...report, self: here.has(report.nodeId) })));
      });
    },
    channel: (name, done) => void spoken('channel', name, () => channel(name)).then(done),
    async metrics() {
      const ask = async ({ key, nodeId }: Sibling) => [nodeId, await siblings.ask(key, 'metrics', null)] as const;
      const others = await Promise.all(siblings.others().map(ask));
      const texts = others.filter((one): one is readonly [string, string] => typeof one[1] === 'string');
      return mergeMetrics([[own.nodeId, await own.metrics()], ...texts]);
    },
  };
}
