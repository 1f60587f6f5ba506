/** The components of a term that resumable streams use. */

import type { ReadHandler } from '../../leader/read-handler.js';
import type { DurableLeadership } from '../durable-leadership.js';
import type { DurableReplicator } from '../durable-replicator.js';
import type { ReplicaReader } from '../replica-reader.js';
import type { TermScope } from '../term-scope.js';

export interface TermParts {
  readonly term: TermScope;
  readonly leadership: DurableLeadership;
  readonly replicator: DurableReplicator;
  readonly reader: ReplicaReader;
  readonly readHandler: ReadHandler;
}
