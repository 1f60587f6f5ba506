/** The subset of a node that the adapter uses. */
import type { AdapterHost } from '../../api/adapter-host.js';
import type { Mesh as WholeMesh } from '../../core/mesh/mesh.js';
import type { Log, Meter } from '../../core/ports.js';

/** The Mesh members that the adapter uses unchanged. */
type OfMesh = 'nodeId' | 'publish' | 'subscribe' | 'unsubscribe' | 'newClientId' | 'subscriberCounts' | 'subscribersOf';

export interface Mesh extends Pick<WholeMesh, OfMesh> {
  readonly version: string;
  /** Returns true while the node is joining the cluster and cannot subscribe or publish. */
  isJoining(): boolean;
  /** Returns the number of channels with subscribers on this node. */
  channelCount(): number;
  /** Sends a query to every node, including this one, and calls `done` once. Unreachable nodes are omitted. */
  askAll(question: Uint8Array, done: (error: string | null, answers: readonly Uint8Array[]) => void): void;
  /** Registers the handler for queries from any node. */
  onQuestion(answer: (question: Uint8Array, reply: (answer: Uint8Array) => void) => void): void;
}

export interface RedisDeps {
  readonly mesh: Mesh;
  readonly entrance: AdapterHost;
  readonly log: Log;
  readonly meter: Meter;
}
