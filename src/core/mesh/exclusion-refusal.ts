/** Decides whether the cluster can exclude a connection from a publish (exclusion.ts). */
import { bootOfClientId } from '../client-id.js';
import { EXCLUDE } from '../features.js';
import type { PeerTable } from '../peers/peer-table.js';

/** Returns an error message if a member could deliver the message to the excluded connection. */
export function exclusionRefusal(clientId: string, peers: PeerTable): string | null {
  const boot = bootOfClientId(clientId);
  const peer = peers.lacking(EXCLUDE)[0] ?? peers.inView.find((one) => one.record.boot === boot && !one.features);
  if (peer === undefined) return null;
  const why = peer.features === null ? 'has not connected yet' : 'does not support it; upgrade all nodes first';
  return `cannot exclude a connection: node ${peer.nodeId} ${why}`;
}
