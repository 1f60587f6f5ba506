/**
 * Warns about the fields of a returned table that have no effect, such as `expires_at` for `expire_at`. They are not
 * errors, because scripts of earlier releases may return them.
 */
import { nearest } from '../../config/errors.js';
import type { ScriptErrors } from '../script-errors.js';
import { LUA_TYPE, type Stack } from '../vm/stack.js';

/** Limits the work for a table that a client may have supplied. */
const MAX_PROBLEMS = 8;
const MAX_NAME_BYTES = 64;

/** The code that reads a field of type `any` either accepts every type or reports a wrong one itself. */
type Field = 'any' | 'number' | 'boolean' | Shape;
/** A table with named fields, or a table with arbitrary keys whose values all have the same shape. */
type Shape = { readonly fields: ReadonlyMap<string, Field> } | { readonly each: Shape };

const table = (fields: Record<string, Field>): Shape => ({ fields: new Map(Object.entries(fields)) });

/** The adapter refuses an override with an unknown name, but not one with a misspelled `value`. */
const OVERRIDE: Shape = { each: table({ value: 'any' }) };
const CHANNEL = table({
  info: 'any',
  b64info: 'any',
  data: 'any',
  b64data: 'any',
  expire_at: 'any',
  exp: 'any',
  override: OVERRIDE,
});
const REFRESH = table({ expire_at: 'number', info: 'any' });

/** The fields that the node reads, by callback. `on_connect` and `on_publish` are those of a Centrifugo listener. */
const RESULT_SHAPES: ReadonlyMap<string, Shape> = new Map([
  ['on_handshake', table({ protocol: 'any' })],
  ['on_sse', table({})],
  ['on_connect', table({ user: 'any', info: 'any', data: 'any', expire_at: 'number', channels: { each: CHANNEL } })],
  ['on_subscribe', table({ info: 'any', data: 'any', expire_at: 'number', override: OVERRIDE })],
  ['on_publish', table({ data: 'any', tags: 'any', skip_history: 'boolean', idempotency_key: 'any' })],
  ['on_refresh', REFRESH],
  ['on_sub_refresh', REFRESH],
  ['deadline', table({ again: 'any' })],
]);

interface IgnoredField {
  /** The enclosing fields, such as `channels.*.`. It omits arbitrary keys, so that one mistake causes one warning. */
  readonly path: string;
  readonly name: string;
  /** The names of the valid fields of the same table. */
  readonly known: readonly string[];
  /** Set if the name is valid, but the type of the value is not. */
  readonly mismatch?: string;
}

/** Returns true if a field of a callback's result is valid and contains no further fields to check. */
export function isPlainField(callback: string, name: string, type: number): boolean {
  const shape = RESULT_SHAPES.get(callback);
  const field = shape !== undefined && 'fields' in shape ? shape.fields.get(name) : undefined;
  return field === 'any' || (typeof field === 'string' && type === LUA_TYPE[field]);
}

/** Checks the value at the absolute index `at`, which `callback` has returned. It runs no metamethods. */
export function warnOfIgnoredFields(
  { stack, L, at }: { readonly stack: Stack; readonly L: number; readonly at: number },
  errors: Pick<ScriptErrors, 'warnOccasionally'>,
  callback: string,
  client: string | undefined,
): void {
  if (stack.type(L, at) !== LUA_TYPE.table) return;
  const shape = RESULT_SHAPES.get(callback);
  if (shape === undefined) return;
  const ignored: IgnoredField[] = [];
  collect(stack, L, at, shape, '', ignored);
  for (const field of ignored) {
    // A deadline's handler often ends with `return mix.map.set(…)` or a similar call, whose result is a table too.
    if (callback === 'deadline' && suggestionFor(field) === null) continue;
    const describe = (): string =>
      `${callback} returned the field ${JSON.stringify(field.path + field.name)}, which is ignored${adviceFor(field)}`;
    errors.warnOccasionally(callback, field.path + field.name, describe, client);
  }
}

function collect(stack: Stack, L: number, at: number, shape: Shape, path: string, ignored: IgnoredField[]): void {
  if (stack.checkStack(L, 5) === 0) return;
  const key = stack.getTop(L) + 1;
  const value = key + 1;
  stack.pushNil(L);
  while (ignored.length < MAX_PROBLEMS && stack.next(L, at) !== 0) {
    const type = stack.type(L, value);
    if ('each' in shape) {
      if (type === LUA_TYPE.table) collect(stack, L, value, shape.each, `${path}*.`, ignored);
    } else if (!isFromBackend(stack, L, at, key)) {
      const name = nameAt(stack, L, key);
      const field = shape.fields.get(name);
      if (field === undefined) ignored.push({ path, name, known: [...shape.fields.keys()] });
      else if (typeof field === 'object') {
        if (type === LUA_TYPE.table) collect(stack, L, value, field, `${path}${name}.`, ignored);
      } else if (field !== 'any' && type !== LUA_TYPE[field] && !isAbsent(stack, L, value))
        ignored.push({ path, name, known: [], mismatch: `it must be a ${field}, not a ${stack.typeName(type)}` });
    }
    stack.setTop(L, key);
  }
  stack.setTop(L, key - 1);
}

/** Returns true if lua/proxies.lua has marked the key of the table at `at` as part of a backend's response. */
function isFromBackend(stack: Stack, L: number, at: number, key: number): boolean {
  const top = stack.getTop(L);
  let isMarked = false;
  if (stack.lua.lua_getmetatable(L, at) !== 0 && stack.rawGetI(L, -1, 1n) === LUA_TYPE.table) {
    stack.lua.lua_pushvalue(L, key);
    isMarked = stack.lua.lua_rawget(L, -2) === LUA_TYPE.boolean;
  }
  stack.setTop(L, top);
  return isMarked;
}

/** `false` counts as absent, because it is the result of an expression such as `is_guest and os.time() + 60`. */
const isAbsent = (stack: Stack, L: number, at: number): boolean => stack.toBoolean(L, at) === 0 || stack.isNull(L, at);

function nameAt(stack: Stack, L: number, at: number): string {
  const type = stack.type(L, at);
  if (type !== LUA_TYPE.string) return `[${stack.typeName(type)}]`;
  return stack.decode(stack.toLString(L, at), Math.min(stack.lastLength(), MAX_NAME_BYTES));
}

/** Also finds a field with the same first word, such as `expire_at` for `expire_time`. */
function suggestionFor({ name, known }: IgnoredField): string | null {
  return nearest(name, known) ?? known.find((field) => name.startsWith(field.split('_')[0])) ?? null;
}

function adviceFor(field: IgnoredField): string {
  if (field.mismatch !== undefined) return ` because ${field.mismatch}`;
  if (field.known.length === 0) return '; return true to accept the client';
  const suggestion = suggestionFor(field);
  return `${suggestion === null ? '.' : `; did you mean "${suggestion}"?`} Known fields: ${field.known.join(', ')}`;
}
