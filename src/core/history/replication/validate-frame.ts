/**
 * Whether what a peer says of a stream can be: offsets from 1 on, epochs in order. The copies count on it. One that does not hold would be
 * written in a way in which nobody can read it any more, and the node would fall over it later.
 */
import type { HistoryDataFrame, ReplicaState } from '../../frames/history.js';
import type { EpochHistory } from '../position.js';

/** Positions have 15 digits (position.ts). */
const LAST_OFFSET = 1e15 - 1;

const isOffset = (offset: number): boolean => offset > 0 && offset <= LAST_OFFSET;

function isLineage(lineage: EpochHistory): boolean {
  return lineage.every(({ from }, i) => isOffset(from) && (i === 0 || lineage[i - 1].from <= from));
}

const isCopy = ({ lineage, top }: { readonly lineage: EpochHistory; readonly top: number }): boolean =>
  isLineage(lineage) && top <= LAST_OFFSET;

export function isValidHistoryFrame(frame: ReplicaState | HistoryDataFrame): boolean {
  switch (frame.kind) {
    case 'have':
      return frame.entries.every((have) => have.lineage.length > 0 && isCopy(have));
    case 'store':
      return isOffset(frame.from) && isLineage(frame.lineage) && (frame.base === 0 || frame.from === frame.base + 1);
    case 'pulled':
      return isOffset(frame.first) && isCopy(frame);
    case 'readAnswer':
      return frame.outcome === 'refused' || (frame.lineage.length > 0 && isOffset(frame.first) && isCopy(frame));
    case 'head':
      return frame.lineage.length > 0 && isCopy(frame);
    default:
      return true;
  }
}
