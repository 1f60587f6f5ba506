/** What the processes of a machine say to each other over the channel that fork makes: a node to the one that started it, and back. */
import type { Addresses } from '../../node/running-node.js';
import type { Sibling, SiblingState } from '../../node/workers/worker-group.js';

/** Set in the environment of a node that shares its ports: how many do. */
export const SHARING = 'LUMESH_INTERNAL_SHARING';

/** A node is ready. Also what `lumesh demo` and tests wait for. */
export interface Report {
  readonly kind: 'ready';
  readonly addresses: Addresses;
}

/** What a node says to the supervisor of its machine. */
export type WorkerMessage =
  | Report
  /** How the node is: said from when it takes connections, at each change, and now and then as a sign of life. */
  | ({ readonly kind: 'state' } & SiblingState)
  /** For one of the others: passed on as it is, in order; dropped when that one is gone. */
  | { readonly kind: 'to'; readonly to: string; readonly op: string; readonly body: unknown };

/** What the supervisor says to a node. */
export type SupervisorMessage =
  | {
      readonly kind: 'siblings';
      /** The machine's name: that of its first node. */
      readonly machine: string;
      /** Those that live and are ready or were, in their order; `you` is among them once it is ready. */
      readonly siblings: readonly Sibling[];
      readonly you: string;
      /** Why the others are not ready, each with its name. */
      readonly reasons: readonly string[];
    }
  | { readonly kind: 'from'; readonly from: string; readonly op: string; readonly body: unknown };
