/**
 * Remembers the idempotency keys of the previous leader's latest entries before a purge deletes them, because their
 * publishers may still retry. The keys are only on disk, so a takeover does not read them in advance.
 */

import { CHUNK_BYTES } from '../../log/wire-entries.js';
import type { ChannelReplica } from '../disk/channel-replica.js';
import { stateOf } from './durable-leader-state.js';
import type { ReplicaReader } from './replica-reader.js';
import type { TermScope } from './term-scope.js';

/** A leader remembers only this many recent keys ("Duplicates" in docs/guarantees.md). */
const MAX_KEYS = 4096;

/**
 * Reads backward in steps that double, until an entry is too old. `done` receives false if this node has stopped leading.
 * It is called synchronously if the channel is quiet or has no inherited entries.
 */
export function readInheritedKeys(
  term: TermScope,
  reader: ReplicaReader,
  replica: ChannelReplica,
  done: (isLeader: boolean) => void,
): void {
  const state = stateOf(replica)!;
  const { leaderKeys } = term.owner.host;
  let keys = 0;
  const readBefore = (end: number, count: number): void => {
    const first = Math.max(replica.firstOffset, end - count);
    if (first >= end || keys >= MAX_KEYS) return done(true);
    let isLastStep = false;
    const readFrom = (from: number): void =>
      reader.read(replica, { from, to: end - 1 }, CHUNK_BYTES, (page) => {
        if (term.hasEnded || replica.leaderState !== state) return done(false);
        // A purge must succeed even if no present node holds the entries.
        if (page === null || page.length === 0) return done(true);
        for (const [i, { key, ageMs }] of page.entries()) {
          if (ageMs >= leaderKeys.recentMs) isLastStep = true;
          else if (key !== '') {
            keys++;
            term.leader.inheritKey(replica, key, from + i);
            // Send the key at once, so that older keys cannot push it out of the list of recent keys.
            leaderKeys.removing(replica.name, state.committed);
          }
        }
        if (from + page.length < end) readFrom(from + page.length);
        else if (isLastStep) done(true);
        else readBefore(first, 2 * count);
      });
    readFrom(first);
  };
  if (term.retention.ageOf(replica.lastTime) >= leaderKeys.recentMs) done(true);
  else readBefore(state.begin + 1, 1);
}
