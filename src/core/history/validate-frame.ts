/**
 * Checks the invariants of history frames from peers: offsets start at 1 and epochs are in order. Storing a frame that
 * violates them would corrupt the packed log and crash the node later.
 */
import type { LogSegment, ReplicaSummary } from '../frames/durable.js';
import type { HistoryDataFrame, ReplicaState } from '../frames/history.js';
import type { EpochHistory } from './log/position.js';

/** The offset of a position has at most 15 digits (position.ts). */
const LAST_OFFSET = 1e15 - 1;

const isOffset = (offset: number): boolean => offset > 0 && offset <= LAST_OFFSET;

function isEpochHistory(epochHistory: EpochHistory): boolean {
  return epochHistory.every(({ from }, i) => isOffset(from) && (i === 0 || epochHistory[i - 1].from <= from));
}

const isLogRange = ({
  epochHistory,
  lastOffset,
}: {
  readonly epochHistory: EpochHistory;
  readonly lastOffset: number;
}): boolean => isEpochHistory(epochHistory) && lastOffset <= LAST_OFFSET;

function isSegment({ action, from, firstOffset, epochHistory }: LogSegment): boolean {
  if (action !== 'replace') return true;
  return (
    isOffset(firstOffset) &&
    isOffset(from) &&
    firstOffset <= from &&
    epochHistory.length > 0 &&
    isEpochHistory(epochHistory)
  );
}

function isSummary(summary: ReplicaSummary): boolean {
  const { epochHistory, firstOffset, lastOffset } = summary;
  return epochHistory.length > 0 && isOffset(firstOffset) && firstOffset <= lastOffset + 1 && isLogRange(summary);
}

export function isValidHistoryFrame(frame: ReplicaState | HistoryDataFrame): boolean {
  switch (frame.kind) {
    case 'replicaState':
      return frame.entries.every((report) => report.epochHistory.length > 0 && isLogRange(report));
    case 'replicate':
      // Only the first frame of a full sync has an epoch history and a `base`.
      return (
        isOffset(frame.from) &&
        isEpochHistory(frame.epochHistory) &&
        (frame.epochHistory.length === 0 || frame.base === 0 || frame.from === frame.base + 1)
      );
    case 'fetchLogResponse':
      return isOffset(frame.firstOffset) && isLogRange(frame);
    case 'readAnswer':
      return (
        frame.outcome === 'refused' ||
        (frame.epochHistory.length > 0 && isOffset(frame.firstOffset) && isLogRange(frame))
      );
    case 'streamPosition':
      return frame.epochHistory.length > 0 && isLogRange(frame);
    case 'durableBatch':
      return (
        frame.segments.every(isSegment) &&
        frame.reports.every(isSummary) &&
        frame.answers.every((answer) => answer.term === 0 || isSummary(answer))
      );
    default:
      return true;
  }
}
