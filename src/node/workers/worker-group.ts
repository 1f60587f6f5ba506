/**
 * The other nodes of this machine that share its client and API ports (`--workers`), as a node sees them: a role, filled by the
 * command line (cli/supervisor/worker-ipc.ts). They are ordinary members of the mesh besides; what goes this way is only what a client of the
 * shared port must not notice: that it reached one of several.
 */

/** One of the others. `key` names its process: a node that was replaced comes back under another one. */
export interface Sibling {
  readonly key: string;
  readonly nodeId: string;
}

/** How a node is, for the others. */
export interface SiblingState {
  /** Why it is not ready, in words; empty when it is. */
  readonly reasons: readonly string[];
  /** Others are a better choice for new connections. */
  readonly leaving: boolean;
}

export interface WorkerGroup {
  /** The machine's name. */
  readonly machine: string;
  /** Ids of the machine's nodes that are up, this one included. */
  nodeIds(): readonly string[];
  /** Those that are up, without this one. */
  others(): readonly Sibling[];
  /** The one that speaks for the machine where answers depend on who gives them; null when that is this node. */
  primary(): Sibling | null;
  /** Why the others are not ready, in words; empty when all are. */
  reasons(): readonly string[];
  /** Called whenever one of the others came or went. */
  onChange(fn: () => void): void;
  /** Sends to one of the others, in order; lost when that one is gone. `body` is JSON. */
  tell(key: string, op: string, body: unknown): void;
  onTold(op: string, fn: (from: string, body: unknown) => void): void;
  /** Asks one of the others; null when it did not answer within a few seconds. */
  ask(key: string, op: string, body: unknown): Promise<unknown>;
  onAsked(op: string, fn: (body: unknown) => unknown): void;
  /** From now on connections of the shared API port are taken, and the others are told how this node is. */
  report(state: () => SiblingState): void;
}
