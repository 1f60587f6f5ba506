/**
 * A node's view of the other workers that share its client and API ports (`--workers`). It is implemented in
 * cli/supervisor/worker-ipc.ts. Workers are ordinary cluster members. This interface only makes them appear as one node
 * to clients of the shared port.
 */

/** Returns the node ID of a machine's worker. `index` counts from 1. */
export const workerId = (machine: string, index: number): string => (index === 1 ? machine : `${machine}.${index}`);

/** Returns the node IDs of all `count` workers of a machine, running or not, given the ID of worker `index`. */
export function workerIds(nodeId: string, index: number, count: number): string[] {
  const machine = index === 1 ? nodeId : nodeId.slice(0, nodeId.lastIndexOf('.'));
  return Array.from({ length: count }, (_, i) => workerId(machine, i + 1));
}

/** Another worker. `key` identifies its process, so a restarted worker has a new key. */
export interface Sibling {
  readonly key: string;
  readonly nodeId: string;
}

/** The state that a worker reports to the others. */
export interface SiblingState {
  /** Reasons why the worker is not ready. Empty if it is ready. */
  readonly reasons: readonly string[];
  /** True if new connections should go to other workers. */
  readonly leaving: boolean;
  /** True if the worker has stopped serving because it is cut off from the cluster. */
  readonly isCutOff: boolean;
}

export interface WorkerGroup {
  /** The machine's name. */
  readonly machine: string;
  /** True if the first worker is another process, and is cut off from the cluster. */
  readonly isFirstWorkerCutOff: boolean;
  /** Returns the node IDs of all running workers, including this one. */
  nodeIds(): readonly string[];
  /** Returns the other running workers. */
  others(): readonly Sibling[];
  /**
   * Returns the primary worker, which handles queries whose result differs between nodes. Returns null if this worker
   * is the primary.
   */
  primary(): Sibling | null;
  /** Returns the reasons why other workers are not ready. */
  reasons(): readonly string[];
  /** Registers a listener that is called when another worker starts or exits. */
  onChange(fn: () => void): void;
  /** Sends a JSON message to another worker, preserving order. The message is lost if that worker has exited. */
  send(key: string, op: string, body: unknown): void;
  onMessage(op: string, fn: (from: string, body: unknown) => void): void;
  /** Sends a request to another worker. Resolves to null if it times out after a few seconds. */
  request(key: string, op: string, body: unknown): Promise<unknown>;
  onRequest(op: string, fn: (body: unknown) => unknown): void;
  /** Starts accepting connections from the shared API port and reporting this worker's state. */
  report(state: () => SiblingState): void;
}
