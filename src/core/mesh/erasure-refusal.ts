/** Decides whether the cluster can erase earlier messages with a publish. */
import { ERASE } from '../features.js';
import type { PeerTable } from '../peers/peer-table.js';
import { notReady, type PublishRefusal } from '../publish-refusal.js';

export function erasureRefusal(channel: string, isStored: boolean, peers: PeerTable): PublishRefusal | null {
  if (!isStored)
    return {
      reason: 'invalid_argument',
      text: `erases needs a channel with history, but ${channel} has none; add it to the history setting`,
    };
  // An older replica would keep the messages.
  const older = peers.lacking(ERASE).map(({ nodeId }) => nodeId);
  return older.length === 0 ? null : notReady(`erases needs release 0.8.0 on all nodes, including ${older.join(', ')}`);
}
