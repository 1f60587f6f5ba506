/** Fails the run if a node receives an invalid frame. The node itself only reconnects, which would hide the sender's bug. */
import { before } from '../world/override.js';
import type { SimNode } from '../world/sim-node.js';

export function reportInvalidFrames(node: SimNode, report: (invariant: string, text: string) => void): void {
  before(node.mesh.components.sessions, 'close', (peer, reason, end) => {
    // Relay frames do not name their link, so a relayed session can receive the frames of its predecessor.
    if (end === 'reset' && peer.session?.relayedBy === null)
      report('frames are valid', `${node.name} reset its session with ${peer.nodeId}: ${reason}`);
  });
}
