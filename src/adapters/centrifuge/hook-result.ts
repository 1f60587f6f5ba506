/** Interprets the result of a script callback as an approval with optional fields, or as a denial with a code. */
import { isUtf8 } from 'node:buffer';
import { parseBigIntJson } from '../../core/util/bigint-json.js';
import { DISCONNECTS, ERRORS, FIRST_END, LAST_END } from './codes.js';
import type { Answer, Headers, Script, Socket } from './deps.js';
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

  constructor(private readonly answer: Answer = null) {}

  /** The callback's return value as a payload. */
  get payload(): Payload | null {
    return payloadOf(this.answer instanceof Map ? null : (this.answer as PlainAnswer));
  }

  /** Returns a field of the table that the callback returned. */
  private field(name: string): PlainAnswer {
    return this.answer instanceof Map ? (this.answer.get(name) ?? null) : null;
  }
  data(name: string): Payload | null {
    return payloadOf(this.field(name));
  }
  text(name: string): string | null {
    const value = this.field(name);
    return value === null ? null : String(value);
  }
  number(name: string): number | null {
    const value = this.field(name);
    return typeof value === 'number' ? value : null;
  }
  flag(name: string): boolean {
    return this.field(name) === true;
  }
  /** Parses a field that holds a nested table. */
  json(name: string): unknown {
    const value = this.field(name);
    return Buffer.isBuffer(value) ? parseBigIntJson(value.toString()) : null;
  }
}

type PlainAnswer = null | boolean | number | Buffer;
export type HookResult = Allow | Deny;

export interface Asked {
  /** The callback's arguments. An object must come last. */
  readonly args: readonly unknown[];
  readonly headers?: Headers;
  /** Treats a returned table as one JSON payload instead of a set of fields. */
  readonly whole?: boolean;
  /** The callback may overlap with other callbacks of the same connection. */
  readonly concurrent?: boolean;
}

export function no({ code }: { readonly code: number }, reason: string | null = null): Deny {
  return { yes: false, code, reason };
}
const DENIED = no(ERRORS.permissionDenied);
const FAILED = no(ERRORS.internal);

/** Calls `done` once, possibly synchronously, with null if the script does not define the callback. */
export function callHook(
  script: Script,
  socket: Socket,
  name: string,
  asked: Asked,
  done: (ruling: HookResult | null) => void,
): void {
  if (!script.defines(name)) return done(null);
  script.ask(socket, { name, ...asked, done: (answers) => done(answers === null ? FAILED : rulingOf(answers)) });
}

/** `false [, code [, reason [, kind]]]` is a refusal. So is nil followed by any value, which is how Lua functions report failure. */
function rulingOf([first = null, ...rest]: readonly Answer[]): HookResult {
  if (first !== false && (first !== null || rest.every((value) => value === null))) return new Allow(first);
  const [code, text, named] = rest;
  if (typeof code !== 'number') return DENIED;
  const reason = Buffer.isBuffer(text) ? text.toString() : null;
  const kind = KINDS.find((name) => name === String(named));
  const isValid = Number.isInteger(code) && code > 0 && code <= MAX_ERROR_CODE;
  if (!disconnects({ code, kind })) return { ...no(isValid ? { code } : DENIED, reason), kind };
  return no(isValid && code >= FIRST_END && code <= LAST_END ? { code } : DISCONNECTS.serverError, reason);
}

const KINDS = ['error', 'temporary', 'disconnect'] as const;
const MAX_ERROR_CODE = 0xffffffff;

/** Whether a refusal closes the connection instead of answering the command with an error. */
export function disconnects({ code, kind }: Pick<Deny, 'code' | 'kind'>): boolean {
  return kind === undefined ? code >= FIRST_END : kind === 'disconnect';
}

function payloadOf(value: PlainAnswer): Payload | null {
  if (value === null) return null;
  return Buffer.isBuffer(value) ? new Payload(value, !isUtf8(value)) : Payload.ofText(String(value));
}
