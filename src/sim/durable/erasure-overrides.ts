/** The deliberately wrong variants of erasure, one for each of its safety rules (see world/sim-mesh.ts). */
import { Erasures } from '../../core/history/durable/disk/erasures.js';
import type { Term } from '../../core/history/durable/term.js';
import { encodeMetadata } from '../../core/message/codec.js';
import { isTombstone } from '../../core/message/erasure.js';
import type { ErasureRule } from '../safety-rules.js';
import { override } from '../world/override.js';

/** Changes the arguments with which every replica selects the erasures to apply. */
function overrideDue({ cache }: Term, replace: (takeDue: Erasures['takeDue']) => Erasures['takeDue']): void {
  override(cache, 'get', (get) => (name) => {
    const replica = get(name);
    replica.erasures.takeDue = replace(Erasures.prototype.takeDue.bind(replica.erasures));
    return replica;
  });
}

export const ERASURE_OVERRIDES: Readonly<Record<ErasureRule, (term: Term) => void>> = {
  'durable-erase-committed': (term) =>
    overrideDue(term, (takeDue) => (_committed, isInHole) => takeDue(Infinity, isInHole)),
  'durable-erase-after-crash': ({ leadership }) =>
    override(leadership.planner, 'hasUnfinishedErasure', () => () => false),
  'durable-erase-in-holes': (term) => overrideDue(term, (takeDue) => (committed) => takeDue(committed, () => false)),
  'durable-erase-read-complete': ({ reader }) => override(reader, 'lastMissingEraser', () => () => undefined),
  'durable-erase-keep-targets': (term) =>
    override(
      term,
      'toWire',
      (toWire) => (entries) =>
        toWire(entries).map((entry) =>
          isTombstone(entry) ? { ...entry, headers: encodeMetadata({ erased: true }) } : entry,
        ),
    ),
  'durable-erase-before-confirm': (term) => override(term, 'whenErased', () => (_channel, done) => done(true)),
};
