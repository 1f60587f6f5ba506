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

const copy = { channel: 'c', lineage: [epoch('a-1'), epoch('a-1', 4)], top: 9, first: 3, due: 0, removed: 0 };
const rule = { size: 10, ttlMs: 1000 };
const store: Replicate = { kind: 'store', id: 1, epoch: 'a-1', from: 6, base: 5, entries: [], ...copy, ...rule };
const pulled: FetchLogResponse = { kind: 'pulled', entries: [], ...copy, ...rule };
const answer: ReadAnswer = { kind: 'readAnswer', id: 1, outcome: 'ok', entries: [], ...copy };
const have: ReplicaState = { kind: 'have', entries: [copy] };

t.test('what a node says of a stream is sound, and what would spoil a copy is not', async (t) => {
  const sound: (ReplicaState | HistoryDataFrame)[] = [
    store,
    { ...store, lineage: [], base: 0, from: 1 },
    pulled,
    { ...pulled, lineage: [], top: 0, first: 1 },
    answer,
    { ...answer, outcome: 'refused', lineage: [], top: 0 },
    have,
    { ...copy, kind: 'head' },
  ];
  for (const frame of sound) t.ok(isValidHistoryFrame(frame), frame.kind);
  const broken: (ReplicaState | HistoryDataFrame)[] = [
    { ...store, from: 0, base: 0 },
    { ...store, from: 2 ** 53 - 1, base: 0 },
    { ...store, base: 7 },
    { ...store, lineage: [epoch('a-1', 0)] },
    { ...store, lineage: [epoch('a-1', 4), epoch('a-1')] },
    { ...pulled, first: 0 },
    { ...pulled, top: 1e15 },
    { ...answer, lineage: [] },
    { ...answer, first: 0 },
    { ...have, entries: [{ ...copy, lineage: [] }] },
    { ...copy, kind: 'head', lineage: [] },
  ];
  for (const frame of broken) t.notOk(isValidHistoryFrame(frame), JSON.stringify(frame));
});
