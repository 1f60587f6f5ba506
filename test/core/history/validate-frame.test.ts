import t from 'tap';
import type {
  FetchLogResponse,
  HistoryDataFrame,
  ReadAnswer,
  ReplicaState,
  Replicate,
} from '../../../src/core/frames/history.js';
import { isValidHistoryFrame } from '../../../src/core/history/validate-frame.js';
import { epoch } from './fixtures.js';

const log = {
  channel: 'c',
  epochHistory: [epoch('a-1'), epoch('a-1', 4)],
  lastOffset: 9,
  firstOffset: 3,
  notifyOffset: 0,
  purgedOffset: 0,
};
const rule = { size: 10, ttlMs: 1000 };
const replicate: Replicate = { kind: 'replicate', id: 1, epoch: 'a-1', from: 6, base: 5, entries: [], ...log, ...rule };
const fetched: FetchLogResponse = { kind: 'fetchLogResponse', entries: [], ...log, ...rule };
const response: ReadAnswer = { kind: 'readAnswer', id: 1, outcome: 'ok', entries: [], ...log };
const state: ReplicaState = { kind: 'replicaState', entries: [log] };

t.test('isValidHistoryFrame: accepts valid frames and rejects frames that would corrupt a log', async (t) => {
  const valid: (ReplicaState | HistoryDataFrame)[] = [
    replicate,
    { ...replicate, epochHistory: [], base: 0, from: 1 },
    { ...replicate, epochHistory: [], from: 9 },
    fetched,
    { ...fetched, epochHistory: [], lastOffset: 0, firstOffset: 1 },
    response,
    { ...response, outcome: 'refused', epochHistory: [], lastOffset: 0 },
    state,
    { ...log, kind: 'streamPosition' },
  ];
  for (const frame of valid) t.ok(isValidHistoryFrame(frame), frame.kind);
  const invalid: (ReplicaState | HistoryDataFrame)[] = [
    { ...replicate, from: 0, base: 0 },
    { ...replicate, from: 2 ** 53 - 1, base: 0 },
    { ...replicate, base: 7 },
    { ...replicate, epochHistory: [epoch('a-1', 0)] },
    { ...replicate, epochHistory: [epoch('a-1', 4), epoch('a-1')] },
    { ...fetched, firstOffset: 0 },
    { ...fetched, lastOffset: 1e15 },
    { ...response, epochHistory: [] },
    { ...response, firstOffset: 0 },
    { ...state, entries: [{ ...log, epochHistory: [] }] },
    { ...log, kind: 'streamPosition', epochHistory: [] },
  ];
  for (const frame of invalid) t.notOk(isValidHistoryFrame(frame), JSON.stringify(frame));
});
