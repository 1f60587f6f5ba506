import t from 'tap';
import type {
  FetchLogResponse,
  HistoryDataFrame,
  ReadAnswer,
  ReplicaState,
  Replicate,
} from '../../../../src/core/frames/history.js';
import { isValidHistoryFrame } from '../../../../src/core/history/replication/validate-frame.js';
import { epoch } from '../kept.js';

const copy = {
  channel: 'c',
  epochHistory: [epoch('a-1'), epoch('a-1', 4)],
  lastOffset: 9,
  firstOffset: 3,
  notifyOffset: 0,
  purgedOffset: 0,
};
const rule = { size: 10, ttlMs: 1000 };
const store: Replicate = { kind: 'replicate', id: 1, epoch: 'a-1', from: 6, base: 5, entries: [], ...copy, ...rule };
const pulled: FetchLogResponse = { kind: 'fetchLogResponse', entries: [], ...copy, ...rule };
const answer: ReadAnswer = { kind: 'readAnswer', id: 1, outcome: 'ok', entries: [], ...copy };
const have: ReplicaState = { kind: 'replicaState', entries: [copy] };

t.test('isValidHistoryFrame: accepts valid frames and rejects frames that would corrupt a log', async (t) => {
  const sound: (ReplicaState | HistoryDataFrame)[] = [
    store,
    { ...store, epochHistory: [], base: 0, from: 1 },
    pulled,
    { ...pulled, epochHistory: [], lastOffset: 0, firstOffset: 1 },
    answer,
    { ...answer, outcome: 'refused', epochHistory: [], lastOffset: 0 },
    have,
    { ...copy, kind: 'streamPosition' },
  ];
  for (const frame of sound) t.ok(isValidHistoryFrame(frame), frame.kind);
  const broken: (ReplicaState | HistoryDataFrame)[] = [
    { ...store, from: 0, base: 0 },
    { ...store, from: 2 ** 53 - 1, base: 0 },
    { ...store, base: 7 },
    { ...store, epochHistory: [epoch('a-1', 0)] },
    { ...store, epochHistory: [epoch('a-1', 4), epoch('a-1')] },
    { ...pulled, firstOffset: 0 },
    { ...pulled, lastOffset: 1e15 },
    { ...answer, epochHistory: [] },
    { ...answer, firstOffset: 0 },
    { ...have, entries: [{ ...copy, epochHistory: [] }] },
    { ...copy, kind: 'streamPosition', epochHistory: [] },
  ];
  for (const frame of broken) t.notOk(isValidHistoryFrame(frame), JSON.stringify(frame));
});
