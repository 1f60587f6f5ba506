/** The types of maps. A map is a channel that keeps the latest value of each key. See docs/internals/maps.md. */
import { utf8Length } from '../channels/channel-name.js';
import type { Position, PublishOptions } from './message.js';
import type { WriterMetadata } from './metadata.js';
import type { GroupLimited } from './publish-refusal.js';

/** The `map` part of a history rule. */
export interface MapRule {
  /** The number of changes that are kept for subscribers that reconnect. */
  readonly changes: number;
  /** The time after its last write at which a key is removed, or 0 if keys do not expire. */
  readonly keyTtlMs: number;
  readonly maxKeys: number;
  readonly maxBytes: number;
  /** The writes that subscribers may make. */
  readonly clients: readonly ('set' | 'remove')[];
  /** Replaces the key of a subscriber's writes with its client ID or user ID. */
  readonly clientKey?: 'client' | 'user';
  /** Removes the key that equals a subscriber's client ID when its subscription ends. */
  readonly removeOnLeave: boolean;
}

interface KeyWrite {
  readonly key: string;
  /** Writes only if the key exists and has not been written after this position of the map. */
  readonly ifUnchangedSince?: string;
  /** Suppresses the write with `key_changed` if the key has a value that does not contain this text. */
  readonly ifContains?: string;
  /** Stores nothing, because a later write has superseded this one, but records the idempotency key with this position. */
  readonly supersededAt?: Position;
  readonly idempotencyKey?: string;
  /** Set in an ordered batch. For `haltsIfFull`, a map counts as full if the write would exceed one of its limits. */
  readonly sending?: Pick<PublishOptions, 'cancellation' | 'haltsIfFull'>;
}

export interface MapSet extends KeyWrite {
  readonly op: 'set';
  readonly data: Uint8Array;
  readonly binary: boolean;
  readonly metadata?: WriterMetadata;
  /** Writes only if the key is absent (`new`) or present (`exists`). */
  readonly only?: 'new' | 'exists';
  /** Writes only if this exceeds the key's version, or if `versionEpoch` is set and differs from the key's. */
  readonly version?: bigint;
  readonly versionEpoch?: string;
}

export type KeyedMapWrite = MapSet | (KeyWrite & { readonly op: 'remove' });
export type MapWrite = KeyedMapWrite | { readonly op: 'clear'; readonly idempotencyKey?: string };

type Conditions = { readonly [Name in 'only' | 'version' | 'ifUnchangedSince' | 'ifContains']?: unknown };

/** Returns true if the current value of its key can suppress the write. */
export const mayBeSuppressed = (op: KeyedMapWrite['op'], conditions: Conditions): boolean =>
  op === 'remove' ||
  (conditions.only ?? conditions.version ?? conditions.ifUnchangedSince ?? conditions.ifContains) != null;

const SUPPRESSIONS = ['key_exists', 'key_not_found', 'key_changed', 'version'] as const;
/** Why a write changed nothing. `duplicate` means that an earlier write had the same idempotency key. */
export type MapSuppression = (typeof SUPPRESSIONS)[number] | 'duplicate';

/** The last three are the memory limits of all maps, all clients and one client. */
const LIMITS = ['too_many_keys', 'map_too_large', 'maps_full', 'client_maps_full', 'client_limit'] as const;
export type MapLimit = (typeof LIMITS)[number];

/** Why a leader did not store a write. */
export type MapVerdict = Exclude<MapSuppression, 'duplicate'> | MapLimit;

/** Why a map's leader suppressed a write, and where the map ended at that time. */
export interface SuppressedWrite {
  readonly verdict: Exclude<MapSuppression, 'duplicate'>;
  readonly position: Position;
}

export const isSuppression = (outcome: string): outcome is SuppressedWrite['verdict'] =>
  SUPPRESSIONS.some((verdict) => verdict === outcome);

export const isMapLimit = (verdict: string): verdict is MapLimit => LIMITS.includes(verdict as MapLimit);

export interface MapFailure {
  readonly ok: false;
  /**
   * - `not_a_map`: the channel has no map rule.
   * - `invalid`: the key or another field is invalid.
   * - `forbidden`: the rule does not allow this write by a client.
   * - `limit`: the write would exceed a limit of the map or of its leader.
   * - `unavailable`: the request can be retried.
   */
  readonly reason: 'not_a_map' | 'invalid' | 'forbidden' | 'limit' | 'unavailable';
  readonly problem: string;
  readonly limited?: GroupLimited;
}

/** As with a publish, a `refused` write has had no effect, and an `unknown` one may have taken effect or may later. */
export type MapWriteFailure = (MapFailure & { readonly kind: 'refused' }) | (MapFailure & { readonly kind: 'unknown' });

export type MapWriteOutcome =
  | {
      readonly ok: true;
      /** The position of the change. A suppressed write has the map's position, and a duplicate that of the original. */
      readonly position: Position;
      readonly suppressed: MapSuppression | null;
    }
  | MapWriteFailure;

/** The current value of one key. */
export interface MapEntry {
  readonly key: string;
  readonly data: Uint8Array;
  readonly binary: boolean;
  /** See `Message.headers`. */
  readonly headers: string;
  /** The offset of the change that wrote the value, and the time since then. A subscribe may report an earlier age. */
  readonly offset: number;
  readonly ageMs: number;
  /** A decimal number, or an empty string if the key has no version. */
  readonly version: string;
  readonly versionEpoch: string;
}

/** A map at one position. Concurrent readers may receive the same object. */
export interface MapState {
  readonly position: Position;
  /** The number of keys and the size of the whole map, even if the query selected fewer entries. */
  readonly keys: number;
  readonly bytes: number;
  /** Least recently written first. */
  readonly entries: readonly MapEntry[];
}

/** Selects one key, or no entries at all. An empty query selects all entries. */
export interface MapQuery {
  readonly key?: string;
  readonly countOnly?: boolean;
  /** The position at which the reader has the whole map. The state may then omit the entries written up to there. */
  readonly known?: Position;
}

export type MapReadOutcome =
  | {
      readonly ok: true;
      readonly state: MapState;
      /** The offsets of the entries that `state` omits because of `known`, in ascending order. */
      readonly keptOffsets?: readonly number[];
    }
  | MapFailure;

/** The key that a message on a map changes. A removal has no payload, and has the headers of the removed value. */
export interface MapChange {
  readonly key: string;
  readonly isRemoval: boolean;
}

/** Subscribes to a map. The outcome has the whole map, unless the subscriber recovers from `since`. */
export interface MapSubscribeOptions {
  /** Fails with `unrecoverable` instead of returning the whole map if recovery from `since` is not possible. */
  readonly recoverOnly?: boolean;
}

const MAX_KEY_BYTES = 255;

/** Returns an error message if the value cannot be a key. `name` is the caller's name for the field. */
export function validateMapKey(key: unknown, name = 'key'): string | null {
  if (typeof key !== 'string') return `${name} must be a string, not ${key === null ? 'null' : typeof key}`;
  const bytes = utf8Length(key);
  if (bytes < 1 || bytes > MAX_KEY_BYTES) return `${name} must have 1 to ${MAX_KEY_BYTES} bytes, not ${bytes}`;
  return /[\p{Cc}\p{Cs}]/u.test(key) ? `${name} must not contain control characters or half of a surrogate pair` : null;
}

export const notAMap = (channel: string): MapFailure => ({
  ok: false,
  reason: 'not_a_map',
  problem: `${channel} is not a map; add it to a history rule that has the map setting`,
});

export const notAPattern = (channel: string, action: 'cleared' | 'compacted'): MapFailure => ({
  ok: false,
  reason: 'invalid',
  problem: `nothing was ${action}, because patterns are not supported and no map named ${channel} has keys; name each map separately`,
});

/** Returns the error message for an operation that only ordinary channels support. */
export const isAMap = (channel: string, instead: string): string => `${channel} is a map; ${instead}`;
