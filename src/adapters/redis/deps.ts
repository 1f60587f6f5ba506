/** The subset of a node that the adapter uses. */
import type { AdapterHost } from '../../api/adapter-host.js';
import type { Mesh as WholeMesh } from '../../core/mesh/mesh.js';
import type { Log, Meter } from '../../core/ports.js';

/** What the adapter has of the mesh as everybody has it. */
type OfMesh = 'nodeId' | 'publish' | 'subscribe' | 'unsubscribe' | 'newClientId' | 'subscriberCounts' | 'subscribersOf';

export interface Mesh extends Pick<WholeMesh, OfMesh> {
  readonly version: string;
  /** This node has not found its place in the mesh yet: nobody can subscribe or publish. */
  isJoining(): boolean;
  /** Channels with subscribers on this node. */
  channelCount(): number;
  /** Asks the adapters of all nodes, this one included; `done` is called once. What a node that cannot be reached would say is left out. */
  askAll(question: Uint8Array, done: (error: string | null, answers: readonly Uint8Array[]) => void): void;
  /** Answers the adapters of other nodes, and this one. */
  onQuestion(answer: (question: Uint8Array, reply: (answer: Uint8Array) => void) => void): void;
}

export interface RedisDeps {
  readonly mesh: Mesh;
  readonly entrance: AdapterHost;
  readonly log: Log;
  readonly meter: Meter;
}
