/**
 * What the API answers where several nodes of this machine share its port (`--workers`): whoever is asked, the answer is the
 * machine's. Figures of all nodes in one scrape; members and routes as one and the same node sees them; not ready while one is not.
 */
import type { Backplane, ChannelReport, NodeReport } from '../../api/backplane.js';
import { mergeMetrics } from '../../observability/merge-metrics.js';
import type { Sibling, WorkerGroup } from './worker-group.js';

/** A backplane of the machine, made of this node's own. */
export function aggregateWorkers(own: Backplane, siblings: WorkerGroup): Backplane {
  const nodes = (gone: boolean) => new Promise<readonly NodeReport[]>((resolve) => own.nodes(gone, resolve));
  const channel = (name: string) => new Promise<ChannelReport>((resolve) => own.channel(name, resolve));
  siblings.onAsked('metrics', () => own.metrics());
  siblings.onAsked('nodes', (gone) => nodes(gone as boolean));
  siblings.onAsked('channel', (name) => channel(name as string));

  /** Asks the one that speaks for the machine; this node answers for itself where that one does not. */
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
