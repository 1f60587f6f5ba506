/** The calls that read and write maps. */

import { type BatchOptions, sendBatch } from './batch.js';
import type * as api from './generated/api.js';
import { type KeyOption, toParams, withKey } from './params.js';
import { type Payload, withPayload } from './payload.js';
import type { CallOptions, Transport } from './transport.js';

export type MapWriteOptions = KeyOption & CallOptions;
export type MapRemoveOptions = Pick<api.MapRemoveParams, 'ifUnchangedSince'> & MapWriteOptions;
export type MapSetOptions = Pick<api.MapSetParams, 'asString' | 'only' | 'version' | 'versionEpoch'> & MapRemoveOptions;
export type MapGetOptions = Omit<api.MapGetParams, 'channel'> & CallOptions;

/** Sets the key to `data`, or removes it. */
export type MapBatchItem = { channel: string; key: string } & (
  | ({ data: unknown; remove?: false | undefined } & Omit<MapSetOptions, keyof CallOptions>)
  | ({ remove: true } & Omit<MapRemoveOptions, keyof CallOptions>)
);

export interface MapBatchResult {
  results: (api.MapWriteSuccess | api.PublishFailure)[];
}

export interface MapContents extends api.MapGetResult {
  entries: (api.MapEntry & Payload)[];
}

interface Caller {
  call<Method extends keyof api.Methods>(
    method: Method,
    params: api.Methods[Method]['params'],
    options: CallOptions,
  ): Promise<api.Methods[Method]['result']>;
}

/** A map is a channel that keeps the latest value of each key. */
export class Maps {
  constructor(
    private readonly client: Caller,
    private readonly transport: Transport,
  ) {}

  /** Sets a key to a string as text, a `Uint8Array` as binary data, or any other value as JSON. */
  async set(channel: string, key: string, data: unknown, options: MapSetOptions = {}): Promise<api.MapSetResult> {
    const { signal, timeoutSeconds, ...params } = options;
    return this.client.call('map.set', toParams({ ...params, channel, key, data }), { signal, timeoutSeconds });
  }

  /** Removes a key. */
  async remove(channel: string, key: string, options: MapRemoveOptions = {}): Promise<api.MapRemoveResult> {
    const { signal, timeoutSeconds, ...params } = options;
    return this.client.call('map.remove', withKey({ ...params, channel, key }), { signal, timeoutSeconds });
  }

  /**
   * Sets and removes several keys in one request. Returns a result or an error for each write, in the same order. With
   * `ordered`, a write is applied only after the earlier ones of its map, also if it is retried.
   */
  async batch(writes: readonly MapBatchItem[], options: BatchOptions = {}): Promise<MapBatchResult> {
    const items = writes.map(({ remove, ...params }) =>
      remove ? { remove: withKey(params) } : { set: toParams(params as typeof params & { data: unknown }) },
    );
    const isRepeatable = writes.every(({ idempotencyKey }) => idempotencyKey !== null);
    return sendBatch(this.transport, 'mapWrites', items, isRepeatable, options);
  }

  /** Removes all keys. */
  async clear(channel: string, options: MapWriteOptions = {}): Promise<api.MapClearResult> {
    const { signal, timeoutSeconds, ...params } = options;
    return this.client.call('map.clear', withKey({ ...params, channel }), { signal, timeoutSeconds });
  }

  /** Reads the whole map, or only `key`. */
  async get(channel: string, options: MapGetOptions = {}): Promise<MapContents> {
    const { signal, timeoutSeconds, ...params } = options;
    const result = await this.client.call('map.get', { ...params, channel }, { signal, timeoutSeconds });
    return { ...result, entries: result.entries.map(withPayload) };
  }
}
