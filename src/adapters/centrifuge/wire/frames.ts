/**
 * The format-independent messages of the client protocol (client.proto in https://github.com/centrifugal/protocol).
 * Unsupported messages are omitted.
 */
import type { Payload } from './payload.js';

export interface ConnectRequest {
  readonly token: string;
  readonly data: Payload | null;
  readonly name: string;
  readonly version: string;
  /** Emulated headers, for browsers, which cannot set real ones. */
  readonly headers: Readonly<Record<string, string>>;
  /** Earlier server-side subscriptions to recover, or the channels that a unidirectional client requests. */
  readonly subs: Readonly<Record<string, SubscribeRequest>>;
}

export interface SubscribeRequest {
  readonly channel: string;
  readonly token: string;
  readonly data: Payload | null;
  readonly recover: boolean;
  readonly epoch: string;
  readonly offset: number;
  readonly positioned: boolean;
  readonly recoverable: boolean;
  readonly join_leave: boolean;
  /** The delta encoding that the client accepts: `fossil`, or empty for none. */
  readonly delta: string;
  /** The tags filter, not yet validated. */
  readonly tf: object | null;
  /** A bit set. See REJECT_UNRECOVERED. */
  readonly flag: number;
  /** The subscription type. Only 0 (stream) and MAP_TYPE are supported. */
  readonly type: number;
  /** The paging state of a map subscription. Its page size is not read, because the server may return any number of entries. */
  readonly phase: number;
  readonly cursor: string;
  readonly asc: boolean;
}

export interface PublishRequest {
  readonly channel: string;
  readonly data: Payload | null;
  /** 0 for a publish, or MAP_TYPE for a write to a map. */
  readonly type: number;
  readonly key: string;
  readonly removed: boolean;
}

export const MAP_TYPE = 1;
/** The `phase` in which a map subscription reads the map's entries, and the one in which it reads missed changes. */
export const STATE_PHASE = 2;
export const STREAM_PHASE = 1;

/** The subscribe flag that requests an error if missed messages cannot be recovered. */
export const REJECT_UNRECOVERED = 2;

export interface Requests {
  readonly connect: ConnectRequest;
  readonly subscribe: SubscribeRequest;
  readonly unsubscribe: { readonly channel: string };
  readonly publish: PublishRequest;
  readonly presence: { readonly channel: string };
  readonly presence_stats: { readonly channel: string };
  readonly history: {
    readonly channel: string;
    readonly limit: number;
    readonly since: { readonly offset: number; readonly epoch: string } | null;
    readonly reverse: boolean;
  };
  readonly ping: object;
  readonly send: { readonly data: Payload | null };
  readonly rpc: { readonly method: string; readonly data: Payload | null };
  readonly refresh: { readonly token: string };
  readonly sub_refresh: { readonly channel: string; readonly token: string; readonly type: number };
}

export type Method = keyof Requests;

/** A client command. `id` is 0 only for `send`. A command without a method is a pong. */
export interface Command<M extends Method = Method> {
  readonly id: number;
  readonly method: M | null;
  readonly request: Requests[M];
}

/** A protocol violation. The text is addressed to the client's developer. */
export class Malformed {
  constructor(readonly text: string) {}
}

/** An emulation request: a client frame and the session that it belongs to. */
export interface EmulationRequest {
  readonly session: string;
  readonly data: Uint8Array;
}

/**
 * The type of a request field. `list` is a string array, `texts` a string map, `subs` a map of subscribe requests, and
 * `position` an offset with an epoch. `uint64` is read as a bigint.
 */
export type Kind =
  'text' | 'number' | 'count' | 'uint64' | 'flag' | 'payload' | 'list' | 'texts' | 'subs' | 'position' | 'object';
export type Shape = Readonly<Record<string, Kind>>;

const SUBSCRIBE: Shape = {
  channel: 'text',
  token: 'text',
  data: 'payload',
  recover: 'flag',
  epoch: 'text',
  offset: 'count',
  positioned: 'flag',
  recoverable: 'flag',
  join_leave: 'flag',
  delta: 'text',
  tf: 'object',
  flag: 'number',
  type: 'number',
  phase: 'number',
  cursor: 'text',
  asc: 'flag',
};

/** The fields of each method. If a command contains several methods, the first in this order is used. */
export const SHAPES: Readonly<Record<Method, Shape>> = {
  connect: { token: 'text', data: 'payload', name: 'text', version: 'text', headers: 'texts', subs: 'subs' },
  subscribe: SUBSCRIBE,
  unsubscribe: { channel: 'text' },
  publish: { channel: 'text', data: 'payload', type: 'number', key: 'text', removed: 'flag' },
  presence: { channel: 'text' },
  presence_stats: { channel: 'text' },
  history: { channel: 'text', limit: 'number', since: 'position', reverse: 'flag' },
  ping: {},
  send: { data: 'payload' },
  rpc: { method: 'text', data: 'payload' },
  refresh: { token: 'text' },
  sub_refresh: { channel: 'text', token: 'text', type: 'number' },
};

/** Fields of map and shared-poll subscriptions, which are invalid in a request without a type. */
const KEYED_FIELDS: Partial<Record<Method, readonly string[]>> = {
  subscribe: ['phase', 'cursor', 'limit', 'asc'],
  publish: ['key', 'removed'],
  sub_refresh: ['track', 'untrack'],
};

/** Throws Malformed if a decoded request asks for something that its shape cannot express. */
export function checkRequest(method: Method, raw: Readonly<Record<string, unknown>>): void {
  if (method === 'subscribe' && raw.delta && raw.delta !== 'fossil')
    throw new Malformed('subscribe.delta must be "fossil" or empty');
  if (raw.type) return;
  for (const name of KEYED_FIELDS[method] ?? []) {
    const value = raw[name];
    if (Array.isArray(value) ? value.length > 0 : value)
      throw new Malformed(`${method}.${name} is for map and shared-poll subscriptions, so it requires a type`);
  }
}

export const METHODS = Object.keys(SHAPES) as readonly Method[];

/** A list of messages that many frames contain. It is encoded on first use in each format. */
export class EncodedList {
  private text: string | null = null;
  private items: readonly Uint8Array[] | null = null;

  constructor(
    private readonly toJson: () => string,
    private readonly toProtobuf: () => readonly Uint8Array[],
  ) {}

  get json(): string {
    this.text ??= this.toJson();
    return this.text;
  }
  get protobuf(): readonly Uint8Array[] {
    this.items ??= this.toProtobuf();
    return this.items;
  }
}

/** A field of an outgoing frame. Byte fields are Payload objects. */
export type Value = string | number | boolean | Payload | EncodedList | undefined | readonly Value[] | Fields;
export interface Fields {
  readonly [name: string]: Value;
}

/** Returns the method of a reply if many clients may get the same result. */
export const sharedMethodOf = ({ presence, history }: Fields): Method | undefined =>
  presence !== undefined ? 'presence' : history !== undefined ? 'history' : undefined;

export const PONG: Command = { id: 0, method: null, request: {} as Requests[Method] };
