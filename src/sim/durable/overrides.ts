/** The deliberately wrong variants of durable history, one for each of its safety rules (see world/sim-mesh.ts). */

import type { DurableGroup } from '../../core/history/durable/durable-group.js';
import type { Store } from '../../core/history/durable/store.js';
import type { Term } from '../../core/history/durable/term.js';
import { segmentOf } from '../../core/history/durable/term-link.js';
import type { MeshComponents } from '../../core/mesh/components.js';
import type { DurableRule } from '../safety-rules.js';
import { override } from '../world/override.js';

/** Applies `change` to each term before it is activated. */
function inEachTerm(durable: DurableGroup, change: (term: Term) => void): void {
  override(durable, 'createTerm', (createTerm) => (definition) => {
    const term = createTerm(definition);
    change(term);
    return term;
  });
}

/** Syncs the messages that follow the last stream record of a batch separately, after the rest of the batch. */
function splitBatches(store: Store): void {
  override(store, 'write', (write) => (batch, synced) => {
    const at = batch.added.findLastIndex(({ record }) => record.kind !== 'entry') + 1;
    if (at === 0 || at === batch.added.length) return write(batch, synced);
    const isLate = (id: number): boolean => id >= batch.added[at].id;
    const rest = { added: batch.added.slice(at), removed: batch.removed.filter(isLate), setAside: [] };
    const first = { ...batch, added: batch.added.slice(0, at), removed: batch.removed.filter((id) => !isLate(id)) };
    write(first, () => write(rest, synced));
  });
}

export const DURABLE_OVERRIDES: Readonly<Record<DurableRule, (durable: DurableGroup, node: MeshComponents) => void>> = {
  'durable-sync-first': (durable, { context }) =>
    inEachTerm(durable, (term) => {
      Object.assign(term, { journal: { afterSync: (done: () => void) => context.clock.defer(done) } });
    }),
  'durable-majority': (durable) => {
    override(durable.agent.coordinator.planner, 'hasMajority', () => () => true);
    inEachTerm(durable, ({ witnesses }) => override(witnesses, 'mayHaveContinued', () => () => false));
  },
  'durable-witness': (durable) =>
    inEachTerm(durable, ({ witnesses }) => Object.assign(witnesses, { isComplete: true })),
  'durable-term': (durable) =>
    inEachTerm(durable, ({ leadership, witnesses }) => {
      leadership.newestOf = (reports) => [...reports].sort(([, a], [, b]) => b.lastOffset - a.lastOffset)[0]?.[0];
      witnesses.judge = () => 'current';
    }),
  'durable-copy-before-drop': (durable) =>
    inEachTerm(durable, (term) =>
      override(term.leadership, 'copyThenDrop', (copyThenDrop) => (stream, leaderState, reports, done) => {
        const replicas = term.replicasOf(stream.name);
        for (const nodeId of reports.keys())
          if (!replicas.includes(nodeId)) term.links.get(nodeId)!.send(segmentOf('drop', stream.name));
        copyThenDrop(stream, leaderState, reports, done);
      }),
    ),
  'durable-atomic-replace': ({ streams }, { ports }) => {
    splitBatches(ports.store!);
    override(streams, 'replace', (replace) => (stream, term, contents) => {
      replace(stream, term, { ...contents, entries: [] });
      for (const entry of contents.entries) streams.append(stream, entry);
    });
  },
  'durable-disk-identity': ({ identity }, { context }) => {
    override(identity, 'load', (load) => (id, record) => load(id, { ...record, diskId: context.selfId }));
    override(identity, 'renew', (renew) => (replacesDamaged) => {
      renew(replacesDamaged);
      identity.diskId = context.selfId;
    });
  },
};
