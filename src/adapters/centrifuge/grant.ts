/** The properties that a token or a callback grants to a subscription or a connection. */
import { stringifyBigIntJson } from '../../core/util/bigint-json.js';
import { type Override, readOverride } from './override.js';
import { isObject } from './wire/json.js';
import { Payload } from './wire/payload.js';

export interface Grant {
  /** Visible to other clients. */
  readonly info: Payload | null;
  /** Sent only to the client itself. */
  readonly data: Payload | null;
  /** Unix seconds. Zero means no expiry. */
  readonly expireAt: number;
  readonly override?: Override;
}

export type Claims = Readonly<Record<string, unknown>>;

/** A grant serialized for another node. */
export interface SerializedGrant {
  /** The original JSON text, or the empty string if absent. */
  readonly info: string;
  readonly data: string;
  readonly b64info: string;
  readonly b64data: string;
  readonly expire_at: number;
  readonly override?: Override;
}

/** A grant with no info, data or expiry. */
export const PLAIN: Grant = { info: null, data: null, expireAt: 0 };

/**
 * Reads a grant from token claims. `expire_at` takes precedence over `exp`, and `b64info` and `b64data` carry binary
 * values.
 */
export function grantOf(claims: Claims): Grant {
  const until = typeof claims.expire_at === 'number' ? claims.expire_at : claims.exp;
  return {
    info: payloadOf(textOf(claims.info), claims.b64info),
    data: payloadOf(textOf(claims.data), claims.b64data),
    expireAt: typeof until === 'number' ? Math.max(0, until) : 0,
    override: readOverride(claims.override),
  };
}

export function readGrant({ info, b64info, data, b64data, expire_at: expireAt, override }: SerializedGrant): Grant {
  return { info: payloadOf(info, b64info), data: payloadOf(data, b64data), expireAt, override };
}

/** Reads a list of channel names, or an object that maps names to subscription options. */
export function grantsOf(channels: unknown): ReadonlyMap<string, Grant> {
  if (Array.isArray(channels))
    return new Map(channels.map((name) => [typeof name === 'string' ? name : stringifyBigIntJson(name), PLAIN]));
  if (!isObject(channels)) return new Map();
  return new Map(
    Object.entries(channels).map(([channel, options]) => [channel, isObject(options) ? grantOf(options) : PLAIN]),
  );
}

/** The `meta` claim as JSON text, because a Lua table would lose nulls and the digits of large integers. */
export const metaOf = (claims: Claims | undefined): string | undefined => textOf(claims?.meta) || undefined;

/** Whether an expiry time has passed. Zero means no expiry. */
export const hasExpired = (expireAt: number, now: number): boolean => expireAt > 0 && expireAt <= now;

const textOf = (value: unknown): string => (value === undefined || value === null ? '' : stringifyBigIntJson(value));

function payloadOf(json: string, base64: unknown): Payload | null {
  if (typeof base64 === 'string' && base64 !== '') return Payload.ofBase64(base64);
  return json === '' || json === 'null' ? null : Payload.ofText(json);
}
