/** What a node's owner holds it by: its addresses, whether it is ready, and how to reload and close it. */
import type { Loaded } from '../config/load.js';
import type { EventName } from '../core/events.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Resolver } from '../core/ports.js';
import type { NodeLog } from '../observability/log.js';
import type { ClientRouter } from './client-router.js';
import type { WorkerGroup } from './workers/worker-group.js';

/** Without an API, its addresses are empty. */
export interface Addresses {
  readonly id: string;
  readonly peers: string;
  readonly api: string;
  readonly grpc: string;
  readonly redis: string;
  /** One per configured server, once the node is ready. */
  readonly clients: readonly string[];
}

/** Something that happened, with what the log says of it (who, why). */
export interface NodeEvent {
  readonly event: EventName;
  readonly level: 'info' | 'warn' | 'error';
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface RunningNode {
  readonly log: NodeLog;
  readonly mesh: Mesh;
  readonly reach: ClientRouter;
  readonly addresses: Addresses;
  /**
   * Fulfilled when the node is ready and its clients' ports are open. Rejected with StartError, and the node closed, when they cannot
   * be opened; with MeshError `not_ready` when the node was closed before.
   */
  readonly ready: Promise<void>;
  /** Fulfilled when the node has been closed. */
  readonly closed: Promise<void>;
  /** Takes over the live settings; the log names those that changed and need a restart. */
  reload(loaded: Loaded): void;
  /** Leaves the mesh politely, closing clients over drainSeconds. Safe to call twice. */
  close(): Promise<void>;
}

/** A node that cannot start where it is: a port that is taken, a script that is missing or does not parse. */
export class StartError extends Error {
  override readonly name = 'StartError';
}

export interface NodeOptions {
  /** Share the client and API ports with other nodes on this machine (SO_REUSEPORT). */
  readonly share?: boolean;
  /** How many processes share the memory of this machine or container. */
  readonly processes?: number;
  /** The other nodes that share the ports: an answer of the shared API port is for all of them. */
  readonly siblings?: WorkerGroup;
  /** Where log lines go; the configuration's `logging` when left out. */
  readonly log?: NodeLog;
  /** Told of what happens to the node and its mesh, as `/v1/events` has it. */
  readonly onEvent?: (event: NodeEvent) => void;
  /** False: no port for back ends is opened. */
  readonly api?: boolean;
  /** What seeds' names stand for; the operating system says when left out. */
  readonly names?: Resolver;
}
