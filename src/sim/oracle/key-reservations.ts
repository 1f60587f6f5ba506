/** Records which replicas took part in a node's reservations of idempotency keys. */
import type { Claim } from '../../core/idempotency/key-replicas.js';
import type { PeerRequest } from '../../core/peers/request.js';
import type { Cluster } from '../world/cluster.js';
import { override } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';

export interface Reservation {
  readonly startedMs: number;
  /** The replicas of the key in the node's view at that time. */
  readonly replicas: readonly SimNode[];
  /** For the ID of each node that was asked, whether it responded before the decision. */
  readonly responded: ReadonlyMap<string, boolean>;
}

/**
 * Returns a function that describes the reservation of the message that the node is currently sending. If that message
 * needed no reservation, `responded` is empty.
 */
export function observeReservations(node: SimNode, cluster: Cluster): (channel: string) => Reservation {
  const { keyReplicas } = node.mesh.components;
  const { reserveRequest } = keyReplicas as unknown as { reserveRequest: PeerRequest<Claim, unknown> };
  const undecided = new Map<Claim, Map<string, boolean>>();
  let decided: Reservation | null = null;
  const begin = (channel: string, responded: Map<string, boolean>): Reservation => {
    const replicas = keyReplicas.instanceIdsOf(keyReplicas.of(channel)).map((boot) => cluster.ofBoot(boot)!);
    return { startedMs: cluster.world.time.now, replicas, responded };
  };
  override(reserveRequest, 'send', (send) => (nodeId, claim, done) => {
    undecided.get(claim)?.set(nodeId, false);
    send(nodeId, claim, (response) => {
      undecided.get(claim)?.set(nodeId, response !== null);
      done(response);
    });
  });
  override(keyReplicas, 'reserve', (reserve) => (quorum, claim, done) => {
    const responded = new Map<string, boolean>();
    const reservation = begin(claim.channel, responded);
    undecided.set(claim, responded);
    reserve(quorum, claim, (results) => {
      undecided.delete(claim);
      decided = reservation;
      done(results);
      decided = null;
    });
  });
  return (channel) => decided ?? begin(channel, new Map());
}
