/** The IPC messages between the supervisor and its workers. */
import type { Addresses } from '../../node/running-node.js';
import type { Sibling, SiblingState } from '../../node/workers/worker-group.js';

/** The environment variable that marks a process as a worker. Its value is the number of workers. */
export const SHARING = 'LUMESH_INTERNAL_SHARING';
/** The environment variable with a worker's index, which starts at 1. */
export const WORKER_INDEX = 'LUMESH_INTERNAL_WORKER';
/** The environment variable that marks a process as a node of `lumesh demo`. */
export const DEMO = 'LUMESH_INTERNAL_DEMO';

/** Sent when a node is ready. `lumesh demo` and the tests also wait for it. */
export interface Report {
  readonly kind: 'ready';
  readonly addresses: Addresses;
}

/** A message from a worker to the supervisor. */
export type WorkerMessage =
  | Report
  /**
   * The worker's state. Sent once the worker accepts connections, then on every change and periodically as a heartbeat.
   */
  | ({ readonly kind: 'state' } & SiblingState)
  /** Sent before and after the worker loads its store, during which it sends no heartbeats. */
  | { readonly kind: 'loading'; readonly isLoading: boolean }
  /** A message for another worker. The supervisor forwards it in order, or drops it if that worker has exited. */
  | { readonly kind: 'to'; readonly to: string; readonly op: string; readonly body: unknown };

/** A message from the supervisor to a worker. */
export type SupervisorMessage =
  | {
      readonly kind: 'siblings';
      /** The machine's name, which is the first worker's node ID. */
      readonly machine: string;
      /** The running workers that have become ready, in slot order. Includes the recipient once it is ready. */
      readonly siblings: readonly Sibling[];
      readonly you: string;
      readonly isFirstWorkerCutOff: boolean;
      /** The reasons why other workers are not ready, each with the worker's name. */
      readonly reasons: readonly string[];
    }
  | { readonly kind: 'from'; readonly from: string; readonly op: string; readonly body: unknown };
