/** The components of a term that resumable streams use. */

import type { ReadHandler } from '../../leader/read-handler.js';
import type { DurableReplicator } from '../replication/durable-replicator.js';
import type { ReplicaReader } from '../replication/replica-reader.js';
import type { TermScope } from '../replication/term-scope.js';
import type { DurableLeadership } from '../takeover/durable-leadership.js';

export interface TermParts {
  readonly term: TermScope;
  readonly leadership: DurableLeadership;
  readonly replicator: DurableReplicator;
  readonly reader: ReplicaReader;
  readonly readHandler: ReadHandler;
}
