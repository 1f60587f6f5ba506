/** The library's public types for maps. */

/** Reads, writes and subscribes to maps. The options and results are those of the API. See docs/maps.md. */
export interface Maps {
  /** Sets the value of a key. Rejects with `map_full` if the map would exceed a limit. */
  set(channel: string, key: string, value: string | Uint8Array, options?: MapSetOptions): Promise<MapWriteResult>;
  /** Removes a key. */
  remove(channel: string, key: string, options?: MapKeyOptions): Promise<MapWriteResult>;
  /** Removes all keys. */
  clear(channel: string, options?: MapWriteOptions): Promise<MapWriteResult>;
  /** Reads the whole map, or only `key`. */
  get(channel: string, options?: { readonly key?: string }): Promise<MapState>;
  /** Calls `onState` with the whole map before it resolves, and then `onChange` for each later change. */
  subscribe(channel: string, listener: MapListener): Promise<MapSubscription>;
}

/** Options of every write. */
export interface MapWriteOptions {
  /** A retry with the same idempotency key is not applied again. */
  readonly idempotencyKey?: string;
}

/** Options of a write to one key. */
export interface MapKeyOptions extends MapWriteOptions {
  /** Writes only if the key exists and has not been written after this position, which a read, write or change reported. */
  readonly ifUnchangedSince?: string;
}

/** Options of {@link Maps.set}. */
export interface MapSetOptions extends MapKeyOptions {
  /** Writes only if the key is new, or only if it exists. */
  readonly only?: 'new' | 'exists';
  /** Writes only if this is higher than the key's version. Pass a decimal string if it is 2^53 or more. */
  readonly version?: number | string;
  /** If this differs from the epoch of the key's version, any `version` is accepted. */
  readonly versionEpoch?: string;
}

/** The result of a write. */
export interface MapWriteResult {
  /** False if the write changed nothing. */
  readonly applied: boolean;
  /** Why the write changed nothing: `key_exists`, `key_not_found`, `key_changed` or `version`. */
  readonly reason?: string;
  /** True if an earlier call with this idempotency key has applied the write. */
  readonly duplicate: boolean;
  /** The position of the change, or that of the map if nothing changed. */
  readonly position: string;
}

/** The value of a key. */
export interface MapValue {
  /** The payload. Readers share this buffer, so copy it before you modify it. */
  readonly data: Bytes;
  /** True for a binary value and false for text. */
  readonly binary: boolean;
  /** Decodes the payload as UTF-8. */
  text(): string;
}

/** A map at one position. */
export interface MapState {
  /** The position of the map. */
  readonly position: string;
  /** The values by key, least recently written first. The caller owns this object and may apply changes to it. */
  readonly entries: Map<string, MapValue>;
}

/** A change to one key. */
export interface MapChange {
  /** The key. */
  readonly key: string;
  /** The new value, or null if the key was removed. */
  readonly value: MapValue | null;
  /** The position of the change. */
  readonly position: string;
}

/** The callbacks of {@link Maps.subscribe}. */
export interface MapListener {
  /** Replaces your copy of the map. It is called again after the map was cleared or changes were lost. */
  readonly onState: (state: MapState) => void;
  /** Called for each change after the last state, once and in order. */
  readonly onChange: (change: MapChange) => void;
  /** Called if the subscription ends because the channel is no longer a map. */
  readonly onEnd?: (error: Error) => void;
}

/** An active subscription to a map. */
export interface MapSubscription {
  /** Unsubscribes. No callback runs after this call. */
  close(): void;
}

/** `Uint8Array<ArrayBuffer>`, which web APIs require, in a form that TypeScript before 5.7 also accepts. */
export type Bytes = ReturnType<Uint8Array['slice']>;
