/** What the door asks of the node. node/ provides it. */
import type { Socket } from 'node:net';
import type { Mesh as WholeMesh } from '../../core/mesh/mesh.js';
import type { Log, Meter } from '../../core/ports.js';
import type { MeshError } from '../../errors.js';
import type { InboundSource } from '../../flow-control/inbound-budget.js';
import type { SharedBudget } from '../../flow-control/outbound-budget.js';
import type { Endpoint } from '../../net/address.js';

/** Who is logged in: `name` is empty where no users are configured. What else it holds belongs to whoever gave it. */
export interface Caller {
  readonly name: string;
}

export type Role = 'read' | 'write';

/** What the door has of the mesh as everybody has it. */
type OfMesh = 'nodeId' | 'publish' | 'subscribe' | 'unsubscribe' | 'newClientId' | 'subscriberCounts' | 'subscribersOf';

export interface Mesh extends Pick<WholeMesh, OfMesh> {
  readonly version: string;
  /** This node has not found its place in the mesh yet: nobody can subscribe or publish. */
  isJoining(): boolean;
  /** Channels with subscribers on this node. */
  channelCount(): number;
  /** Asks the doors of all nodes, this one included; `done` is called once. What a node that cannot be reached would say is left out. */
  askAll(question: Uint8Array, done: (error: string | null, answers: readonly Uint8Array[]) => void): void;
  /** Answers the doors of other nodes, and this one. */
  onQuestion(answer: (question: Uint8Array, reply: (answer: Uint8Array) => void) => void): void;
}

/** A connection that has bytes to handle. */
export interface Busy {
  /** Handles a bounded piece of them; true when there is more to do now. */
  runSlice(): boolean;
  /** Its share of this turn is over. */
  endSlice(): void;
}

/** Shares the event loop among all connections of the API. */
export interface Shares {
  /** Lets it work, at once or when its turn comes. */
  wake(busy: Busy): void;
  /** It has so many bytes of a request that is not whole. */
  keeps(sender: InboundSource, bytes: number): void;
  forget(busy: Busy): void;
}

export interface Entrance {
  readonly shares: Shares;
  /** The node-wide limit of send buffers. */
  readonly outbound: SharedBudget;
  /** Calls `taken` when an accepted connection is a client's: behind a trusted proxy's word, and TLS. It may be paused then. */
  accept(raw: Socket, taken: (socket: Socket, client: Endpoint) => void): void;
  /** Nobody has to log in: there are no users. */
  readonly open: boolean;
  /** `done` is called once, perhaps at once. */
  login(name: string, password: string, address: string, done: (error: MeshError | null, caller: Caller) => void): void;
  /** Counts a call, and says why it may not run; null when it may. */
  refusal(caller: Caller, address: string, role: Role): MeshError | null;
  /** Whether a login still counts, and has that role where one is named: users may have changed. */
  isValid(caller: Caller, role?: Role): boolean;
  /** Counts an error that a client was answered with. */
  failed(error: MeshError): void;
}

export interface DoorDeps {
  readonly mesh: Mesh;
  readonly entrance: Entrance;
  readonly log: Log;
  readonly meter: Meter;
}
