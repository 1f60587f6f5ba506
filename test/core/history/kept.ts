/** What a node keeps of channels, for tests of each part that has to do with it. */

import type { Epoch, StoredEntry } from '../../../src/core/frames/history.js';
import { StreamStore } from '../../../src/core/history/storage/stream-store.js';
import { DEFAULTS } from '../../../src/core/mesh-options.js';
import type { Clock } from '../../../src/core/ports.js';

export const epoch = (name: string, from = 1, loose = false): Epoch => ({ epoch: name, from, loose });

export const entry = (more: Partial<StoredEntry> = {}): StoredEntry => ({
  key: '',
  by: 1,
  seq: 1,
  binary: false,
  data: new Uint8Array(1),
  ageMs: 0,
  headers: '',
  ...more,
});

const STILL: Clock = { now: () => 0, after: () => () => {}, defer: () => {} };

/** Streams without bounds and rules, none of which falls asleep: no turn ends. */
export function awakeStreams(clock = STILL): StreamStore {
  const limits = { ...DEFAULTS, historyBytes: 1e9, historyMetaTtlMs: 1e9, historyAwakeMs: 1e9, historyRecent: 0 };
  const deps = { selfId: 'me', digest: () => '', keepers: () => ['me'], isHeard: () => false };
  return new StreamStore(clock, { count: () => {}, observe: () => {} }, limits, () => null, deps);
}
