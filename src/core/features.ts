/**
 * Optional extensions of the peer protocol. Each node lists the features that it supports in HELLO and ACCEPT, and a node sends a
 * frame, field, enum value or request that belongs to a feature only to peers that listed it. The names travel between nodes and
 * must never change.
 */

/** A node lists this name if it has a data directory. */
export const DURABLE = 'durable';

/** A node counts reads in its channel traffic, and reports its usage by channel group. */
export const GROUP_USAGE = 'group-usage';
/** A leader honors `Append.haltsIfFull`. */
export const HALTING_APPEND = 'halting-append';
/** Reports and full syncs of a log in memory carry `droppedOrigin`. */
export const LOG_ORIGINS = 'log-origins';
/** The requests by which a node tells another on which channels it may have missed publishes. */
export const LOSS_REPORTS = 'loss-reports';
/** A `Read` that purges can name the last position to remove. */
export const PARTIAL_PURGE = 'partial-purge';
/** The request that lists the channels and streams of which a node retains data. */
export const RETAINED_LIST = 'retained-list';
/** A node enforces the revocations by claim. An older one only stores and copies them. */
export const CLAIM_REVOCATIONS = 'claim-revocations';

/** The features that a node of the previous release lacks. */
export const FEATURES: readonly string[] = [
  HALTING_APPEND,
  LOG_ORIGINS,
  LOSS_REPORTS,
  PARTIAL_PURGE,
  RETAINED_LIST,
  CLAIM_REVOCATIONS,
  GROUP_USAGE,
];
