/** Interprets the result of a script callback as an approval with optional fields, or as a denial with a code. */

import { isUtf8 } from 'node:buffer';
import { CALLBACKS_WITH_CLAIMS, isIncomplete } from '../../access/claims.js';
import type { Refusal } from '../../core/clients/client-refusal.js';
import { parseBigIntJson } from '../../core/util/bigint-json.js';
import { InvalidJson, parseJsonInput } from '../../wire/json-input.js';
import { DISCONNECTS, disconnectOf, ERRORS, errorOf, MAX_DISCONNECT_CODE, MIN_DISCONNECT_CODE } from './codes.js';
import type { Headers, HookValue, Script, Socket } from './deps.js';
import { type Grant, grantsOf, type Warn } from './grant.js';
import { Payload } from './wire/payload.js';

export interface Deny {
  readonly yes: false;
  /** An error code below 3000, or a disconnect code. */
  readonly code: number;
  readonly reason: string | null;
  /** Set if the script named the kind of refusal. It takes precedence over the range of the code. */
  readonly kind?: 'error' | 'temporary' | 'disconnect';
}

export class Allow {
  readonly yes = true;

  constructor(
    private readonly value: HookValue = null,
    private readonly clockErrorMs = 0,
  ) {}

  /** The field `expire_at`, by the node's clock. */
  get expireAt(): number | undefined {
    const value = this.field('expire_at');
    return typeof value === 'number' ? this.toNodeTime(value) : undefined;
  }

  /** The subscriptions in the field `channels`. */
  grants(warn: Warn): [string, Grant][] {
    const grants = [...grantsOf('channels', this.json('channels'), warn)];
    return grants.map(([channel, grant]) => [channel, { ...grant, expireAt: this.toNodeTime(grant.expireAt) }]);
  }

  /** Zero means no expiry, so no other time may become zero. */
  private toNodeTime(expireAt: number): number {
    return expireAt > 0 ? Math.max(1, expireAt + Math.round(this.clockErrorMs / 1000)) : expireAt;
  }

  /** The callback's return value as a payload. */
  get payload(): Payload | null {
    return payloadOf(this.value instanceof Map ? null : (this.value as ScalarValue));
  }

  /** Returns a field of the table that the callback returned. */
  private field(name: string): ScalarValue {
    return this.value instanceof Map ? (this.value.get(name) ?? null) : null;
  }
  data(name: string): Payload | null {
    return payloadOf(this.field(name));
  }
  /** `false` counts as absent, because it is the result of an expression such as `is_valid and name`. */
  text(name: string): string | null {
    const value = this.field(name);
    return value === null || value === false ? null : String(value);
  }
  flag(name: string): boolean {
    return this.field(name) === true;
  }
  /** Parses a field that holds a nested table. Any other text is returned unchanged. */
  json(name: string): unknown {
    const value = this.field(name);
    if (!Buffer.isBuffer(value)) return null;
    const parsed = parseJsonInput(value.toString(), parseBigIntJson);
    return parsed instanceof InvalidJson ? value.toString() : parsed;
  }
}

type ScalarValue = null | boolean | number | Buffer;
export type HookResult = Allow | Deny;

export interface HookCall {
  /** The callback's arguments. An object must come last. */
  readonly args: readonly unknown[];
  readonly headers?: Headers;
  /** Treats a returned table as one JSON payload instead of a set of fields. */
  readonly rawResult?: boolean;
  /** The callback may overlap with other callbacks of the same connection. */
  readonly concurrent?: boolean;
  /** The request that the callback decides. If it is given, a denial is reported as a refusal. */
  readonly decides?: Pick<Refusal, 'action' | 'channel'> & { readonly hint?: string };
}

export function deny({ code }: { readonly code: number }, reason: string | null = null): Deny {
  return { yes: false, code, reason };
}
const DENIED = deny(ERRORS.permissionDenied);
const FAILED = deny(ERRORS.internal);

/** Calls `done` once, possibly synchronously, with null if the script does not define the callback. */
export function callHook(
  script: Script,
  socket: Socket,
  name: string,
  call: HookCall,
  done: (decision: HookResult | null) => void,
): void {
  if (!script.defines(name)) return done(null);
  const claims = script.readsClaims && CALLBACKS_WITH_CLAIMS.includes(name) ? socket.claims : undefined;
  // The client connected before a reload added the callback or changed the default script. A missing claim could grant access, so it must send its token again.
  if (claims !== undefined && isIncomplete(claims)) return done(deny(DISCONNECTS.forceReconnect));
  const args = claims === undefined ? call.args : [{ ...(call.args[0] as object), claims }];
  const decided = (results: readonly HookValue[] | null): void => {
    const decision = results === null ? FAILED : parseHookResult(results, script.clockErrorMs);
    if (!decision.yes && call.decides !== undefined) {
      const { code, reason } = decision;
      const message = disconnects(decision) ? disconnectOf(code, reason).reason : errorOf(code, reason).message;
      const text = results === null ? `${name} failed with a Lua error` : `${name} returned ${code} ${message}`;
      const { action, channel, hint } = call.decides;
      socket.refused({ action, channel, reason: 'script', text: hint === undefined ? text : `${text}; ${hint}` });
    }
    done(decision);
  };
  script.ask(socket, { name, ...call, args, done: decided });
}

/** `false [, code [, reason [, kind]]]` is a refusal. So is nil followed by a code. */
function parseHookResult([first = null, ...rest]: readonly HookValue[], clockErrorMs?: number): HookResult {
  if (first !== false && (first !== null || rest.every((value) => value === null)))
    return new Allow(first, clockErrorMs);
  const [code, text, named] = rest;
  if (typeof code !== 'number') return DENIED;
  const reason = Buffer.isBuffer(text) ? text.toString() : null;
  const kind = KINDS.find((name) => name === String(named));
  const isValid = Number.isInteger(code) && code > 0 && code <= MAX_ERROR_CODE;
  if (!disconnects({ code, kind })) return { ...deny(isValid ? { code } : DENIED, reason), kind };
  return deny(
    isValid && code >= MIN_DISCONNECT_CODE && code <= MAX_DISCONNECT_CODE ? { code } : DISCONNECTS.serverError,
    reason,
  );
}

const KINDS = ['error', 'temporary', 'disconnect'] as const;
const MAX_ERROR_CODE = 0xffffffff;

/** Whether a refusal closes the connection instead of answering the command with an error. */
export function disconnects({ code, kind }: Pick<Deny, 'code' | 'kind'>): boolean {
  return kind === undefined ? code >= MIN_DISCONNECT_CODE : kind === 'disconnect';
}

function payloadOf(value: ScalarValue): Payload | null {
  if (value === null) return null;
  return Buffer.isBuffer(value) ? new Payload(value, !isUtf8(value)) : Payload.ofText(String(value));
}
