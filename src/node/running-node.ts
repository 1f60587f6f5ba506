/** The handle, options and errors of a running node. */

import type { LocalCall } from '../api/v2/local.js';
import type { Loaded } from '../config/load.js';
import type { Mesh } from '../core/mesh/mesh.js';
import type { Tuning } from '../core/mesh-options.js';
import type { AuditLog } from '../core/monitoring/audit-log.js';
import type { EventName } from '../core/monitoring/events.js';
import type { Clock, Resolver } from '../core/ports.js';
import type { OccupancyEvent } from '../core/presence/occupancy.js';
import type { Admission } from '../flow-control/admission.js';
import type { NodeLog } from '../observability/log.js';
import type { ContainerMemory } from '../runtime/container-memory.js';
import type { ScriptFakes } from '../scripting/host.js';
import type { ClientRouter } from './clients/client-router.js';
import type { WorkerGroup } from './workers/worker-group.js';

/** A node's ID and its listening addresses as host:port. The API addresses are empty if the API is disabled. */
export interface Addresses {
  readonly id: string;
  readonly peers: string;
  readonly api: string;
  readonly grpc: string;
  readonly redis: string;
  /** One address per client listener, available once the node is ready. */
  readonly clients: readonly string[];
}

/** An operational event, such as a member joining, with the text and fields of its log line. */
export interface NodeEvent {
  readonly event: EventName;
  readonly level: 'info' | 'warn' | 'error';
  readonly text: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface RunningNode {
  readonly log: NodeLog;
  readonly mesh: Mesh;
  readonly admission: Admission;
  readonly router: ClientRouter;
  /**
   * Calls a method of the API, even if its ports are closed.
   * @internal The package omits the declarations of the API.
   */
  readonly call: LocalCall;
  readonly audit: AuditLog;
  /** Undefined without a data directory. `failure` is set if a failed or stalled write has stopped the node. */
  readonly store: { readonly failure: Error | null } | undefined;
  readonly addresses: Addresses;
  /**
   * Resolves when the node is ready and its client listeners are open. If a listener cannot be opened, the node closes
   * and this rejects with a StartError. If the node is closed first, it rejects with a `not_ready` MeshError.
   */
  readonly ready: Promise<void>;
  /** Resolves when the node has closed. */
  readonly closed: Promise<void>;
  /** Returns the reasons why the node is not ready, or an empty list if it is. */
  notReadyReasons(): string[];
  /** Handles an uncaught exception of the process. Calls `exit` if and when the process should exit. */
  crashed(error: unknown, exit: () => void): void;
  /** Applies the reloadable settings and logs changes that need a restart. */
  reload(loaded: Loaded): void;
  /** Leaves the cluster gracefully, closing clients over `drainSeconds`. It is safe to call more than once. */
  close(): Promise<void>;
}

/** The node could not start, for example because a port is in use or a script is missing or invalid. */
export class StartError extends Error {
  override readonly name = 'StartError';
}

export interface NodeOptions {
  /** Shares the client and API ports with other nodes on this machine (SO_REUSEPORT). */
  readonly share?: boolean;
  /** Number of processes that share the memory of this machine or container. It is not set for an embedded node. */
  readonly processes?: number;
  /**
   * Reports the container's memory use. Defaults to the cgroup of the process.
   * @internal Tests use it.
   */
  readonly memory?: ContainerMemory;
  /** The number of this worker, from 1. Undefined without `--workers`. */
  readonly workerIndex?: number;
  /** The other workers that share the ports. Responses on the shared API port cover all of them. */
  readonly siblings?: WorkerGroup;
  /** True in `lumesh demo`, which has few clients and therefore needs no warning about the open-file limit. */
  readonly isDemo?: boolean;
  /** The logger. Defaults to one created from the `logging` settings. */
  readonly log?: NodeLog;
  /** Called for each event that `events.list` reports. */
  readonly onEvent?: (event: NodeEvent) => void;
  /** Called for the occupied and vacated events of the channels that this node leads. */
  readonly onOccupancy?: (event: OccupancyEvent) => unknown;
  /** If false, no API ports are opened. */
  readonly api?: boolean;
  /** Cancels the wait for `cluster.port` in a worker of node:cluster. */
  readonly signal?: AbortSignal;
  /** Resolves the host names of seeds. Defaults to the operating system's resolver. */
  readonly names?: Resolver;
  /** The clock for the node's timeouts. Defaults to the system's monotonic clock. */
  readonly clock?: Clock;
  /** Replaces timeouts and limits of the core that have no settings. Tests use it. */
  readonly tuning?: Partial<Tuning>;
  /**
   * Replaces the clock and the HTTP requests of scripts, for `lumesh test`.
   * @internal The package omits the declarations of scripting.
   */
  readonly scriptFakes?: ScriptFakes;
}
