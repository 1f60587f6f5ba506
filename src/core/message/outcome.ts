/** The outcome of a write. Each entry point switches on `kind`, so a forgotten case does not compile. */
import type { MapVerdict } from './map.js';
import type { Position } from './message.js';
import type { GroupLimited, PublishRefusal } from './publish-refusal.js';

/** See rule 13 in docs/internals/routing.md. */
export interface DeliveryCounts {
  /** The number of subscribers that the message was delivered to. It is a lower bound unless `unconfirmed` is empty. */
  readonly success: number;
  /** The number of failed deliveries. Each unconfirmed node adds its last known subscriber count, or at least 1. */
  readonly fail: number;
  /** The IDs of the recipient nodes that did not acknowledge in time. If it is empty, the counts are exact. */
  readonly unconfirmed: readonly string[];
}

/** The message was routed, and stored if the channel has history. */
interface Accepted extends DeliveryCounts {
  readonly kind: 'accepted';
  readonly position?: Position;
}

/** An earlier write had the same idempotency key, so this one was dropped. `position` is that of the original. */
interface Duplicate extends DeliveryCounts {
  readonly kind: 'duplicate';
  readonly position?: Position;
}

/**
 * - `conflict`: the channel did not end at `ifPosition`.
 * - `channel_full`: the channel has `whenFull: refuse`, and no room.
 * - `timeout`: the leader's response did not arrive.
 */
export type FailureReason = PublishRefusal['reason'] | 'conflict' | 'channel_full' | 'timeout';

interface Failure extends DeliveryCounts {
  readonly reason: FailureReason;
  /** The message for the writer. */
  readonly problem: string;
  readonly limited?: GroupLimited;
  /** Why a map's leader did not store the write, and where the map ended. `reason` is then `conflict`. */
  readonly map?: { readonly verdict: MapVerdict; readonly position: Position };
}

/** The write has had no effect and will have none. */
interface Refused extends Failure {
  readonly kind: 'refused';
}

/** The write may have been stored and delivered, or may be later. `reason` describes only its last attempt. */
interface Unknown extends Failure {
  readonly kind: 'unknown';
}

export type WriteSuccess = Accepted | Duplicate;
export type WriteFailure = Refused | Unknown;
export type PublishResult = WriteSuccess | WriteFailure;

/** The result of a publish that does not wait for its counts. */
export const NO_COUNTS: WriteSuccess = { kind: 'accepted', success: 0, fail: 0, unconfirmed: [] };

export function refusedResult({ reason, text, limited }: PublishRefusal): WriteFailure {
  return { kind: 'refused', success: 0, fail: 0, unconfirmed: [], reason, problem: text, ...(limited && { limited }) };
}

export const isSuccess = (result: PublishResult): result is WriteSuccess =>
  result.kind === 'accepted' || result.kind === 'duplicate';

/**
 * When this node delivered a message to its own subscribers:
 * - `none`: the message reached no local subscriber.
 * - `afterForwarding`: the message was already queued for the other nodes.
 * - `beforeForwarding`: the message was still waiting for a lookup of the other nodes.
 */
export type DeliveredLocally = 'none' | 'afterForwarding' | 'beforeForwarding';
