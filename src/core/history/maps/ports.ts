/** What maps need from the rest of history. */
import type { ClientParts } from '../client/parts.js';
import type { ClusterRules } from '../log/cluster-rules.js';

/** `History` implements this interface. */
export interface MapHost extends ClientParts {
  readonly policies: ClusterRules;
  /** The memory of this node's in-memory maps as a share of their limit, and the same for those that clients may write. */
  readonly mapMemory: { readonly share: number; readonly clientShare: number };
}
